//! Rows for a standby behind a slow link.

use super::{
    Line, Row,
    Unit::{Megabytes, Seconds},
    When::Growth,
    line,
};

/// The numbers of places at which a file changes.
const PLACES: &[u32] = &[10, 100];

pub(super) const LINES: &[Line] = &[
    line(Row::SecondSiteAge, Growth, Seconds, "greatest age of the standby, 200 kB/s written")
        .limit(15.0),
    line(Row::SecondSiteBytes, Growth, Megabytes, "data of a round, 10 MB of 1 GB in {} places")
        .sizes(PLACES)
        .plain("rsync over SSH")
        .limit(15.0),
    line(Row::SecondSiteBytesBack, Growth, Megabytes, "data on the way back, {} places")
        .sizes(PLACES)
        .limit(15.0),
    line(Row::SecondSiteRound, Growth, Seconds, "time of the round, {} places")
        .sizes(PLACES)
        .plain("rsync over SSH")
        .within(0.5),
    line(Row::SecondSiteRoundLink, Growth, Seconds, "the same beside the link's limit, {} places")
        .sizes(PLACES)
        .plain("10 MB at 20 Mbit/s")
        .within(1.15),
    line(Row::SecondSiteOutage, Growth, Seconds, "outage of a stack in a switchover").limit(10.0),
];
