//! Detects joins that have timed out. The leader measures the time with its own monotonic clock, because the clocks of
//! hosts differ.

use crate::cluster::membership::accept;
use base::limits;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::tables::tokens::{self, Join};
use lxd_member::error::Result;
use std::collections::HashMap;
use std::time::Instant;

/// The latest keepalive of each joiner, by certificate fingerprint, and when the leader noticed it. A new leader starts
/// with an empty map, which gives every joiner the full timeout.
#[derive(Default)]
pub(super) struct Joiners(HashMap<String, (Timestamp, Instant)>);

impl Joiners {
    /// Returns whether no join was in progress at the last check.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records keepalives. Returns a join whose joiner has been silent for [`limits::JOIN_TIMEOUT`].
    fn timed_out<'j>(&mut self, joins: &'j [Join], now: Instant) -> Option<&'j Join> {
        self.0.retain(|fingerprint, _| joins.iter().any(|join| join.fingerprint == *fingerprint));
        let mut timed_out = None;
        for join in joins {
            let fresh = (join.expires_at, now);
            let heard = self.0.entry(join.fingerprint.clone()).or_insert(fresh);
            if heard.0 != join.expires_at {
                *heard = fresh;
            }
            if now.duration_since(heard.1) >= limits::JOIN_TIMEOUT {
                timed_out = Some(join);
            }
        }
        timed_out
    }

    /// Cancels a join that has timed out. Returns whether there was one.
    pub(super) async fn cancel_timed_out(&mut self, ctx: &Context, joins: &[Join]) -> Result<bool> {
        let Some(join) = self.timed_out(joins, Instant::now()) else { return Ok(false) };
        tracing::info!(name = join.name, "Cancelling a join that has timed out");
        let write = ctx.db.write_idempotent(|tx| {
            // The joiner may have become a member or sent a keepalive since the read.
            let current = tokens::join_of(tx, &join.fingerprint)?;
            let current = current.filter(|current| current.expires_at == join.expires_at);
            current.map_or(Ok(()), |current| accept::delete_join(tx, &current))
        });
        write.await.map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn joins_time_out_by_the_leaders_monotonic_clock() {
        let join = |heard: i64| Join {
            fingerprint: "f".to_owned(),
            certificate: String::new(),
            name: "node2".to_owned(),
            token: None,
            node: None,
            // The joiner's clock is decades behind.
            expires_at: Timestamp::from_second(heard).unwrap(),
        };
        let mut joiners = Joiners::default();
        let start = Instant::now();
        let mut is_silent = |heard, seconds| {
            joiners.timed_out(&[join(heard)], start + Duration::from_secs(seconds)).is_some()
        };
        assert!(!is_silent(1, 0));
        assert!(!is_silent(1, 59));
        assert!(!is_silent(2, 60));
        assert!(!is_silent(2, 119));
        assert!(is_silent(2, 120));
        assert!(!is_silent(3, 121));
    }
}
