//! Remote pools, whose instances can fail over without replicas.

use lxd_member::db::Tx;
use lxd_member::db::tables::objects::POOLS;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::db::tables::{config, members};
use lxd_member::error::Result;
use shared_api::config::pool::capabilities;
use shared_api::config::{Effective, setting};

/// The pools in which a member can take over the volumes of another.
#[derive(Default)]
pub(super) struct RemotePools {
    names: Vec<String>,
    /// Whether their instances should fail over automatically.
    pub heals: bool,
}

impl RemotePools {
    /// Reads the pools. There are none on a standalone server.
    pub(super) fn read(tx: &mut Tx<'_>) -> Result<Self> {
        let mut pools = POOLS.list(tx)?;
        pools.retain(|pool| capabilities(&pool.kind).clones_across_members);
        if pools.is_empty() || members::schemas(tx)?.len() < 2 {
            return Ok(Self::default());
        }

        let heals = Effective::server(&config::all(tx)?)
            .parsed(setting::server::CLUSTER_HEALING_THRESHOLD)
            != 0;
        Ok(Self { names: pools.into_iter().map(|pool| pool.name).collect(), heals })
    }

    /// Returns whether all of these volumes are in remote pools.
    pub(super) fn contain(&self, volumes: &[Replicated]) -> bool {
        volumes.iter().all(|volume| self.names.contains(&volume.pool))
    }
}
