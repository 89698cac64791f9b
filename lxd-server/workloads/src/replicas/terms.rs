//! The terms of leases, which follow from `cluster.failover_time`, `cluster.healing_threshold` and a suspension.

use base::timers::scaled;
use jiff::Timestamp;
use lxd_member::db::Tx;
use lxd_member::db::tables::{config, leases};
use lxd_member::error::Result;
use replicated_sqlite::leases::{Timing, with_margin};
use shared_api::config::{Effective, setting};
use std::time::Duration;

/// The settings that are in effect. A member that is cut off keeps the lease of earlier terms.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    pub timing: Timing,
    suspension: Option<Timestamp>,
}

impl Terms {
    pub fn read(tx: &mut Tx<'_>) -> Result<Self> {
        let keys = config::all(tx)?;
        let seconds = |key| scaled(Duration::from_secs(Effective::server(&keys).parsed(key)));

        let mut timing =
            Timing::new(seconds(setting::server::CLUSTER_FAILOVER_TIME).max(Timing::MIN));

        let threshold = seconds(setting::server::CLUSTER_HEALING_THRESHOLD)
            .saturating_sub(with_margin(timing.lease));
        timing.silence = timing.silence.max(threshold);
        Ok(Self { timing, suspension: leases::suspension(tx)? })
    }

    /// Returns the end of the suspension, unless it has passed.
    pub fn suspended_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.suspension.filter(|until| *until > now)
    }

    /// Returns the length of a lease that begins now. A wrong clock is safe, because the length is recorded.
    pub fn lease(&self, now: Timestamp) -> Duration {
        let rest = self.suspended_until(now).unwrap_or(now).duration_since(now).unsigned_abs();
        self.timing.lease_after(rest.min(base::limits::SUSPENSION_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lxd_member::db::{Database, testing};
    use shared_api::config::Map;

    async fn set(db: &Database, key: &str, value: &str) -> Terms {
        let keys = Map::from([(key.to_owned(), value.to_owned())]);
        db.write_idempotent(|tx| config::set(tx, &keys)).await.unwrap();
        db.read(Terms::read).await.unwrap()
    }

    #[tokio::test]
    async fn the_healing_threshold_only_delays_the_fence() {
        let db = testing::database().await;
        let timing = set(&db, setting::server::CLUSTER_HEALING_THRESHOLD.name, "60").await.timing;
        assert_eq!([timing.silence, timing.lease], [49, 10].map(Duration::from_secs));

        let timing = set(&db, setting::server::CLUSTER_FAILOVER_TIME.name, "300").await.timing;
        assert_eq!([timing.silence, timing.lease], [3, 270].map(Duration::from_secs));
    }
}
