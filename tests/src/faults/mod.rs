//! The fault matrix: faults injected into clusters under load, and the guarantees that must hold.

mod cell;
pub mod delay;
mod growth;
mod host;
mod matrix;
mod pressure;
mod stage;
mod times;
mod verdict;

use std::{collections::BTreeSet, time::Duration};

pub use cell::{Cell, Length, Row};
pub use matrix::matrix;
pub use pressure::{Resource, raise_oom_score};
pub use stage::Stage;
pub use times::{TIME_LIMITS, TimeLimit};

/// A member by its role when the fault begins. Followers are counted from the leader's index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Other,
}

/// A fault that ends after some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL; the daemon is started again at the end.
    Kill(Role),
    /// SIGSTOP; SIGCONT at the end.
    Pause(Role),
    /// The links from the member to all others are cut.
    Isolate(Role),
    /// Like `Isolate`, but for longer than the timeout of requests.
    LongIsolate(Role),
    /// A firewall blocks the member's port. It still reaches the others.
    BlockPort(Role),
    /// The link between two members is cut.
    Pair(Role, Role),
    /// Packets from the first member do not reach the second.
    OneWay(Role, Role),
    /// The other members are split into halves that only this member can reach.
    Bridge(Role),
    /// Percentage of lost packets between members.
    Loss(u8),
    /// Added latency between members, in milliseconds.
    Delay(u64),
    /// The disk of the databases is full.
    FullDisk(Role),
    /// The disk of the databases is read-only.
    ReadOnlyDisk(Role),
    /// Each fsync takes this number of milliseconds.
    SlowDisk(Role, u32),
    /// The clock jumps one hour ahead, and back at the end.
    Clock(Role),
    /// All members are stopped at once and started again.
    RestartAll,
    /// A container on each member uses up a resource.
    Pressure(Resource),
}

/// The members and links that faults disable.
#[derive(Clone, Debug, Default)]
pub struct Impact {
    /// Members that are stopped or cannot write.
    pub down: BTreeSet<usize>,
    /// Pairs of members without a connection, the smaller index first.
    pub cuts: BTreeSet<(usize, usize)>,
}

impl Fault {
    /// Returns the duration of the fault.
    #[must_use]
    pub fn duration(self) -> Duration {
        match self {
            Self::Pause(_) => Duration::from_secs(30),
            Self::LongIsolate(_) => Duration::from_secs(40),
            Self::RestartAll => Duration::ZERO,
            _ => Duration::from_secs(10),
        }
    }

    /// Adds the members and links that the fault disables in a cluster of `count` members.
    pub fn add_to(self, impact: &mut Impact, leader: usize, count: usize) {
        let index = |role: Role| role.index(leader, count);
        match self {
            Self::Kill(role)
            | Self::Pause(role)
            | Self::FullDisk(role)
            | Self::ReadOnlyDisk(role) => {
                impact.down.insert(index(role));
            }
            Self::Isolate(role) | Self::LongIsolate(role) | Self::BlockPort(role) => {
                let one = index(role);
                impact.cuts.extend((0..count).filter(|i| *i != one).map(|i| pair(i, one)));
            }
            Self::Pair(one, other) | Self::OneWay(one, other) => {
                impact.cuts.insert(pair(index(one), index(other)));
            }
            Self::Bridge(role) => impact.cuts.extend(halves(index(role), count)),
            Self::Loss(_)
            | Self::Delay(_)
            | Self::SlowDisk(..)
            | Self::Clock(_)
            | Self::Pressure(_) => {}
            Self::RestartAll => impact.down.extend(0..count),
        }
    }
}

impl Role {
    /// Returns the member's index in a cluster of `count` members.
    #[must_use]
    pub fn index(self, leader: usize, count: usize) -> usize {
        let after = match self {
            Self::Leader => 0,
            Self::Follower => 1,
            Self::Other => 2,
        };
        (leader + after) % count
    }
}

impl Impact {
    /// Returns the members that belong to a majority: more than half of all members that work and can reach
    /// each other.
    #[must_use]
    pub fn majority(&self, count: usize) -> BTreeSet<usize> {
        let groups = (0_u32..1 << count)
            .map(|bits| (0..count).filter(|i| bits >> i & 1 == 1).collect::<BTreeSet<_>>());
        let works = |group: &BTreeSet<usize>| {
            group.is_disjoint(&self.down)
                && !self.cuts.iter().any(|(a, b)| group.contains(a) && group.contains(b))
        };
        groups.filter(|group| 2 * group.len() > count && works(group)).flatten().collect()
    }
}

/// Returns the pairs between the two halves that only `bridge` connects.
fn halves(bridge: usize, count: usize) -> Vec<(usize, usize)> {
    let rest: Vec<_> = (1..count).map(|after| (bridge + after) % count).collect();
    let (left, right) = rest.split_at(rest.len() / 2);
    left.iter().flat_map(|a| right.iter().map(|b| pair(*a, *b))).collect()
}

fn pair(a: usize, b: usize) -> (usize, usize) {
    (a.min(b), a.max(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares the majority members with `expected` while member 0 leads.
    fn check(faults: &[Fault], count: usize, expected: &[usize]) {
        let mut impact = Impact::default();
        faults.iter().for_each(|fault| fault.add_to(&mut impact, 0, count));
        assert_eq!(impact.majority(count), expected.iter().copied().collect(), "{faults:?}");
    }

    #[test]
    fn majority_members_work_and_reach_each_other() {
        use Fault::*;
        use Role::*;
        check(&[Loss(30)], 3, &[0, 1, 2]);
        check(&[Kill(Leader)], 3, &[1, 2]);
        check(&[Isolate(Follower)], 3, &[0, 2]);
        check(&[Pair(Leader, Follower)], 3, &[0, 1, 2]);
        check(&[Bridge(Leader)], 5, &[0, 1, 2, 3, 4]);
        check(&[Bridge(Leader), Kill(Follower)], 5, &[0, 3, 4]);
        check(&[Kill(Leader), Pause(Follower)], 3, &[]);
        check(&[Kill(Leader), OneWay(Follower, Other)], 3, &[]);
        check(&[Kill(Leader), Pause(Follower)], 5, &[2, 3, 4]);
        check(&[RestartAll], 3, &[]);
    }
}
