//! The checks of a start that change nothing: before a restart stops an instance, and on the members that would take it over.

use super::{addresses, exports, identities, on_host, parents, ports, require_root_disk, resume};
use crate::replicas::lease;
use crate::volumes;
use host::instance::{Address, Listener, listeners};
use host::storage::Pool;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::ingresses;
use lxd_member::error::{Error, Result};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::networks::ovn;
use lxd_resources::pools::{mounted_pool, no_pool};
use shared_api::config::instance::PARTLY_RESTORED;
use shared_api::config::usable::Changes;
use shared_api::config::{Map, device, host_paths, machine, start_protection};
use shared_api::instances::identity::is_own_key;
use std::collections::HashMap;
use std::net::SocketAddr;

/// The keys whose values can name files and features of a host, and are only used by a real start.
const RAW_KEYS: [&str; 3] = ["raw.apparmor", "raw.lxc", machine::RAW_QEMU];

/// The checks of any number of instances on this host. Facts that they share are only determined once.
pub struct Rehearsal<'a> {
    ctx: &'a Context,
    pools: HashMap<String, Result<Pool, String>>,
    ovn: Option<Result<(), String>>,
    /// The proxies of the running instances.
    listeners: Option<Vec<Listener>>,
}

impl<'a> Rehearsal<'a> {
    pub fn new(ctx: &'a Context) -> Self {
        Self { ctx, pools: HashMap::new(), ovn: None, listeners: None }
    }

    /// Returns the error with which an instance would fail to start on this member, if it had its volumes here.
    pub async fn check(&mut self, found: &Expanded) -> Result<()> {
        let ctx = self.ctx;
        for (_, pool) in Vec::from_iter(device::pools(&found.devices)) {
            self.pool(pool).await?;
        }
        start_protection::check(&found.config).map_err(Error::invalid)?;
        exports::from_backup::require_complete(&found.row)?;
        ctx.db.read_local(|tx| addresses::require_free(tx, found)).await?;
        identities::check_start(ctx, found).await?;
        self.check_proxies(found).await?;
        require_no_ingress(ctx, found).await?;
        if needs_ovn(ctx, found).await? {
            self.check_ovn().await?;
        }

        let all = Changes::of(&found.config, &found.devices);
        let config = machine::applicable(found.row.kind, &found.config);
        ctx.runtime().check(&config, &found.devices, &all).await.map_err(Error::invalid)?;

        let resolved = parents::resolve(ctx, found.clone(), &all.devices).await?;
        ctx.runtime().rehearse(&on_host(ctx, &resolved)?).map_err(host_error)
    }

    /// Names the settings of an instance that can prevent its start although [`Self::check`] has passed.
    pub fn unchecked(found: &Expanded) -> Vec<String> {
        let config = machine::applicable(found.row.kind, &found.config);
        let keys = RAW_KEYS.iter().filter(|key| device::get(&config, key).is_some());
        keys.map(|key| format!("Only a start shows whether \"{key}\" works on another member"))
            .collect()
    }

    /// Returns a pool if it works on this member.
    pub async fn pool(&mut self, name: &str) -> Result<Pool> {
        if !self.pools.contains_key(name) {
            let pool = mounted_pool(self.ctx, name).await.and_then(|pool| pool.ok_or_else(no_pool));
            self.pools.insert(name.to_owned(), pool.map_err(|error| error.chain()));
        }
        self.pools[name].clone().map_err(Error::invalid)
    }

    async fn check_ovn(&mut self) -> Result<()> {
        let outcome = match self.ovn.take() {
            Some(known) => known,
            None => ovn::probe(self.ctx).await.map_err(|error| error.chain()),
        };
        self.ovn.insert(outcome).clone().map_err(Error::invalid)
    }

    /// Compares the proxies with those of other instances, because the kernel does not reserve the ports of NAT.
    async fn check_proxies(&mut self, found: &Expanded) -> Result<()> {
        let wanted = listeners(&found.devices);
        if wanted.is_empty() || self.ctx.runtime().is_running(found.row.id) {
            return Ok(());
        }

        if self.listeners.is_none() {
            let mut others = resume::stored(self.ctx).await;
            others.retain(|other| self.ctx.runtime().is_running(other.row.id));
            self.listeners =
                Some(others.iter().flat_map(|instance| listeners(&instance.devices)).collect());
        }

        let is_taken = |listener: &&Listener| {
            self.listeners.iter().flatten().any(|other| other.overlaps(listener))
        };
        match wanted.iter().find(is_taken) {
            Some(Listener { device, address, .. }) => Err(Error::conflict(format_args!(
                "Device \"{device}\" listens on {address}, which another instance uses"
            ))),
            None => Ok(()),
        }
    }
}

/// Returns an error unless the shared host paths of an instance are mounted on this member.
pub async fn require_shared_paths(ctx: &Context, found: &Expanded) -> Result<()> {
    let disks = host_paths::shared(&found.devices);
    if disks.is_empty() {
        return Ok(());
    }

    let keys = Map::new();
    ctx.runtime().check(&keys, &disks, &Changes::of(&keys, &disks)).await.map_err(Error::invalid)
}

/// Returns an error if a proxy device of an instance needs a port of an ingress that this member serves.
pub(super) async fn require_no_ingress(ctx: &Context, found: &Expanded) -> Result<()> {
    let wanted = listeners(&found.devices);
    if wanted.is_empty() {
        return Ok(());
    }

    let check = |tx: &mut Tx<'_>| {
        for ingress in ingresses::list(tx)? {
            let ports = ingress.settings().ports();
            let is_taken = |own: &&Listener| {
                let sockets =
                    ports.map(|port| Address::Tcp(SocketAddr::new(ingress.address, port)));
                sockets
                    .into_iter()
                    .any(|address| own.overlaps(&Listener { address, ..(*own).clone() }))
            };

            if let Some(Listener { device, address, .. }) = wanted.iter().find(is_taken)
                && ingresses::location(tx, &ingress)? == Some(ctx.node.id())
            {
                return Err(Error::conflict(format_args!(
                    "Device \"{device}\" listens on {address}, which the ingress \"{}\" uses; add a route instead, or choose another port",
                    ingress.name
                )));
            }
        }
        Ok(())
    };
    ctx.db.read_local(check).await
}

/// Returns whether an instance has an interface on a logical network.
pub async fn needs_ovn(ctx: &Context, found: &Expanded) -> Result<bool> {
    ctx.db.read_local(|tx| ports::are_needed(tx, &found.scope, &found.devices)).await
}

/// Returns an error if a running instance would not start again.
pub(super) async fn before_restart(ctx: &Context, found: &Expanded) -> Result<()> {
    let checked = async {
        lease::admit(ctx, found.row.id).await?;
        require_root_disk(ctx, found).await?;
        volumes::require_data(ctx, found).await?;
        Rehearsal::new(ctx).check(found).await
    };
    checked.await.map_err(|error| {
        error.prefix("The instance keeps running, because it would not start again")
    })
}

/// Returns an error if a running instance would not start with the configuration of a snapshot.
pub(super) async fn before_restore(ctx: &Context, restored: &Expanded) -> Result<()> {
    let checked = async {
        lease::admit(ctx, restored.row.id).await?;
        let completed = ctx.db.read_local(|tx| {
            let mut own = expand::by_id(tx, restored.row.id)?.row.config;
            own.retain(|key, _| is_own_key(key));

            let mut row = restored.row.clone();
            row.config.remove(PARTLY_RESTORED);
            row.config.extend(own);
            let holder = addresses::Recipient::of(restored);
            addresses::add(tx, &holder, &mut row.config, &restored.devices)?;
            Ok(expand::expand_all(tx, vec![row])?.remove(0))
        });
        let completed = completed.await?;
        Rehearsal::new(ctx).check(&completed).await
    };
    checked.await.map_err(|error| {
        error.prefix(format_args!(
            "Instance \"{}\" would not start again; stop it to restore it nevertheless",
            restored.row.name
        ))
    })
}
