//! Rows for the bootstrap, joins and the removal of a member.

use super::{
    DAEMONS, Line, Row,
    Unit::Ms,
    When::{Always, Growth},
    line,
};

pub(super) const LINES: &[Line] = &[
    line(Row::Bootstrap, Always, Ms, "`lxd init --preseed`, first member with pool and bridge")
        .lxd(6.6),
    line(Row::Token, Always, Ms, "`lxc cluster add`, whole process").lxd(3.1),
    line(Row::JoinSecond, Always, Ms, "join with a token, second member").lxd(3.6),
    line(Row::JoinThird, Always, Ms, "join with a token, third member").lxd(18.0),
    line(Row::JoinPassword, Always, Ms, "join with the trust password, second member").lxd(3.5),
    line(Row::Remove, Always, Ms, "`lxc cluster remove` of the second member, whole process")
        .lxd(1.1),
    line(Row::ProfilesJoin, Growth, Ms, "join with {} profiles in the database")
        .sizes(&[1000])
        .lxd(8.6),
    line(Row::ProfilesJoin, Growth, Ms, "join with {} profiles").sizes(&[5000]),
    line(Row::ProfilesJoin, Growth, Ms, "join with {} profiles").sizes(&[20_000]).growth(1.5),
    line(Row::DaemonsJoin, Growth, Ms, "19 joins at once, until the last one returns")
        .sizes(&[DAEMONS]),
];
