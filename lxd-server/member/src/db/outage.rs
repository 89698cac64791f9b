//! Error messages for users when the cluster database is unavailable: the reason, the members concerned and a remedy.

use super::tables::members;
use crate::error::{Error, Kind};
use base::clock;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use replicated_sqlite::{Db, NodeId, Reason, Status};
use std::collections::BTreeMap;
use std::error::Error as _;

/// The kind of access that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// A linearizable read.
    Read,
    /// A write.
    Write,
}

/// Returns whether an error means that the database is unavailable, as opposed to an error of a closure.
pub(super) fn is_outage(error: &Error) -> bool {
    error.kind == Kind::Unavailable && cause(error).is_some()
}

/// Replaces the message of an error by one for users, if the error comes from the database and not from a closure.
pub(super) async fn explain(db: &Db, error: Error, action: Action) -> Error {
    use replicated_sqlite::Error as Cause;
    let status = db.status();
    let text = match cause(&error) {
        Some(Cause::Unavailable { .. }) if status.is_removed() => removed(status),
        Some(Cause::Unavailable { reason, may_take_effect }) => {
            let reason = *reason;
            let unconfirmed = *may_take_effect;
            let text = unavailable(db, reason, action).await;
            if unconfirmed && action == Action::Write {
                format!("{text} {UNCONFIRMED}")
            } else {
                text
            }
        }
        Some(Cause::NotLeader { .. }) => MOVED.to_owned(),
        Some(Cause::Contended) => CONTENDED.to_owned(),
        Some(Cause::Stopped) => stopped(&status),
        Some(Cause::Refused(reason)) => format!("The database rejected the change: {reason}"),
        Some(Cause::Lost(_) | Cause::Sql(_) | Cause::Io(_)) | None => return error,
    };
    Error::new(error.kind, text)
}

/// Like [`explain`], for local reads. They only fail on the empty replica that temporarily replaces a lost one.
pub(super) fn explain_local(db: &Db, error: Error) -> Error {
    let status = db.status();
    match status.problem.filter(|_| error.kind == Kind::Internal && status.voters.is_empty()) {
        Some(problem) => Error::unavailable(describe_problem(&problem)),
        None => error,
    }
}

fn removed(status: Status) -> String {
    status.problem.map_or_else(|| REMOVED.to_owned(), |problem| describe_problem(&problem))
}

fn describe_problem(problem: &str) -> String {
    format!("This server cannot process the request: {problem}. Other members may be able to.")
}

const REMOVED: &str = "This server has been removed from its cluster.";
const UNCONFIRMED: &str = "The change was not confirmed and may still take effect.";
const MOVED: &str = "Another member has just become the database leader. Try again.";
const CONTENDED: &str = "Other requests changed the same data at the same time. Try again.";
const LEADERLESS: &str = "The cluster members are reachable, but did not elect a database leader in time. Try again. If this error persists, check the log of lxd.";
const BEHIND: &str = "This member lags behind the cluster. Use another member, or try again later.";
const LATE: &str = "The cluster did not complete the request in time. Try again.";
const HUNG: &str = "The change took too long and was cancelled. Try again.";
const NOT_A_MEMBER: &str = "This server is not a member of its cluster yet.";

async fn unavailable(db: &Db, reason: Reason, action: Action) -> String {
    let text = match reason {
        Reason::NoMajority => return no_majority(db, action).await,
        Reason::NoLeader => LEADERLESS,
        Reason::NoGroup => {
            let problem = db.status().problem;
            return problem
                .map_or_else(|| NOT_A_MEMBER.to_owned(), |problem| describe_problem(&problem));
        }
        Reason::Behind => BEHIND,
        Reason::Late => LATE,
        Reason::ClosureTimeout => HUNG,
        Reason::Stopped => return stopped(&db.status()),
    };
    text.to_owned()
}

fn stopped(status: &Status) -> String {
    match &status.problem {
        Some(problem) => format!(
            "The database on this member has stopped: {problem}. Other members may still work."
        ),
        None => "The database on this member has stopped. Its log contains the reason. Restart lxd here (systemctl restart lxd), or use another member.".to_owned(),
    }
}

async fn no_majority(db: &Db, action: Action) -> String {
    // The names may be outdated, but addresses alone would be less helpful.
    let members = db.read_local(members::list).await.unwrap_or_default();
    let names = members.into_iter().map(|member| (member.id.get(), member.name)).collect();
    describe_outage(&db.status(), &names, action, clock::now())
}

/// Returns the message for a missing majority, with the unreachable members and instructions to restore the majority.
fn describe_outage(
    status: &Status,
    names: &BTreeMap<NodeId, String>,
    action: Action,
    now: Timestamp,
) -> String {
    if status.is_unreachable() {
        return describe_blocked_port(status);
    }
    let unreachable = |id: &&NodeId| status.peers.get(id).is_some_and(|peer| !peer.connected);
    let unreachable: Vec<NodeId> = status.voters.iter().filter(unreachable).copied().collect();
    let effect = match action {
        Action::Read => "so current data cannot be read",
        Action::Write => "so nothing can be changed",
    };
    if unreachable.is_empty() {
        return "The cluster had no majority for a moment. Try again.".to_owned();
    }
    let described: Vec<String> =
        unreachable.iter().map(|id| describe_member(status, names, *id, now)).collect();
    let verb = if unreachable.len() == 1 { "does" } else { "do" };
    let missing =
        (status.voters.len() / 2 + 1).saturating_sub(status.voters.len() - unreachable.len());
    let start = match (missing, unreachable.len()) {
        (_, 1) => "it".to_owned(),
        (missing, all) if missing >= all => "them".to_owned(),
        (0 | 1, _) => "one of them".to_owned(),
        (missing, _) => format!("{missing} of them"),
    };
    let cut_off = match unreachable.len() + 1 == status.voters.len() {
        true => " If they are running, this member is cut off from them.",
        false => "",
    };
    format!(
        "The cluster has no majority, {effect}: {} {verb} not respond. Start lxd on {start} (systemctl start lxd), or read the last known state with \"lxc cluster list\".{cut_off} If too many members are lost for good, run \"lxd cluster recover-from-quorum-loss\".",
        list(&described),
    )
}

/// Explains that the other members cannot reach this one.
fn describe_blocked_port(status: &Status) -> String {
    let address = status.addresses.get(&status.node).map_or("", String::as_str);
    format!(
        "The other members cannot reach this one at {address}. Check that the port is open, and that the address still belongs to this host. Other members serve requests as usual."
    )
}

/// Returns a text such as `node2 (10.0.0.2:8443, unreachable since 2026-11-22 14:03:11 UTC)`.
fn describe_member(
    status: &Status,
    names: &BTreeMap<NodeId, String>,
    id: NodeId,
    now: Timestamp,
) -> String {
    let peer = status.peers.get(&id);
    let address = status.addresses.get(&id).map_or("", String::as_str);
    let state = match peer.and_then(|peer| peer.problem.as_ref()) {
        Some(problem) => problem.clone(),
        None => match peer.and_then(|peer| peer.last_ack) {
            Some(last) => format!("unreachable since {}", date(now, last.elapsed())),
            None => "unreachable since lxd was started here".to_owned(),
        },
    };
    match names.get(&id) {
        Some(name) => format!("{name} ({address}, {state})"),
        None => format!("{address} ({state})"),
    }
}

fn date(now: Timestamp, elapsed: std::time::Duration) -> String {
    let elapsed = SignedDuration::try_from(elapsed).unwrap_or(SignedDuration::ZERO);
    let then = now.saturating_sub(elapsed).unwrap_or(now);
    then.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Joins names: `a`, `a and b`, `a, b and c`.
fn list(names: &[String]) -> String {
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Returns the error of the replicated database that caused an error.
fn cause(error: &Error) -> Option<&replicated_sqlite::Error> {
    error.source()?.downcast_ref()
}

#[cfg(test)]
mod tests {
    use super::*;
    use replicated_sqlite::PeerStatus;

    fn status(voters: u64, unreachable: &[u64]) -> Status {
        let peer = |id: u64| {
            let connected = !unreachable.contains(&id);
            (id, PeerStatus { connected, calls: connected, ..PeerStatus::default() })
        };
        Status {
            node: 1,
            voters: (1..=voters).collect(),
            peers: (2..=voters).map(peer).collect(),
            addresses: (1..=voters).map(|id| (id, format!("10.0.0.{id}:8443"))).collect(),
            ..Status::default()
        }
    }

    fn text(status: &Status, action: Action) -> String {
        let names = [(2, "node2".to_owned()), (3, "node3".to_owned())].into();
        describe_outage(status, &names, action, Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn unreachable_members_are_named() {
        let mut three = status(3, &[2, 3]);
        let last_contact = std::time::Instant::now();
        three.peers.get_mut(&2).unwrap().last_ack = Some(last_contact);
        let text = text(&three, Action::Write);
        let expected = "The cluster has no majority, so nothing can be changed: \
            node2 (10.0.0.2:8443, unreachable since 19";
        assert!(text.starts_with(expected), "{text}");
        let expected = " UTC) and node3 (10.0.0.3:8443, unreachable since lxd was started here) \
            do not respond. Start lxd on one of them (systemctl start lxd), or read the last known \
            state with \"lxc cluster list\". If they are running, this member is cut off from them. \
            If too many members are lost for good, run \"lxd cluster recover-from-quorum-loss\".";
        assert!(text.ends_with(expected), "{text}");
    }

    #[test]
    fn message_asks_to_start_only_as_many_members_as_needed() {
        for (voters, unreachable, who) in [
            (2, &[2][..], "it ("),
            (3, &[2, 3], "one of them ("),
            (4, &[2, 3], "one of them ("),
            (4, &[2, 3, 4], "2 of them ("),
            (5, &[2, 3, 4], "one of them ("),
        ] {
            let text = text(&status(voters, unreachable), Action::Read);
            assert!(
                text.contains(&format!("Start lxd on {who}")),
                "{voters} {unreachable:?}: {text}"
            );
        }
        let text = text(&status(3, &[]), Action::Read);
        assert_eq!(text, "The cluster had no majority for a moment. Try again.");
    }

    #[test]
    fn a_member_that_the_others_cannot_reach_says_so() {
        let mut three = status(3, &[]);
        three.peers.values_mut().for_each(|peer| peer.calls = false);
        let unreachable = "The other members cannot reach this one at 10.0.0.1:8443.";
        assert!(text(&three, Action::Write).starts_with(unreachable));
        three.peers.get_mut(&2).unwrap().calls = true;
        assert!(!text(&three, Action::Write).starts_with(unreachable));
    }

    #[test]
    fn reported_problem_of_a_member_is_shown() {
        let mut two = status(2, &[2]);
        two.peers.get_mut(&2).unwrap().problem = Some("no space left on device".to_owned());
        let text = text(&two, Action::Write);
        assert!(
            text.contains(": node2 (10.0.0.2:8443, no space left on device) does not respond.")
        );
    }
}
