//! Rows for a standby behind a slow link.

use super::{
    Line, Row,
    Unit::{Megabytes, Seconds},
    When::Growth,
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::SiteAge, Growth, Seconds, "greatest age of the standby, 200 kB/s written")
        .limit(15.0),
    line(Row::SiteBytes, Growth, Megabytes, "data of a round with 10 MB of 1 GB changed")
        .plain("rsync over SSH")
        .limit(15.0),
    line(Row::SiteBytesBack, Growth, Megabytes, "the same on the way back").limit(15.0),
    line(Row::SiteRound, Growth, Seconds, "time of that round").plain("rsync over SSH").within(0.5),
    line(Row::SiteRoundLink, Growth, Seconds, "the same beside the link's limit")
        .plain("10 MB at 20 Mbit/s")
        .within(1.15),
    line(Row::SiteOutage, Growth, Seconds, "outage of a stack in a switchover").limit(10.0),
];
