//! Applies configuration and devices to running containers: when an instance or one of its profiles changes, and when the
//! daemon starts, because it may have been killed during a change.

use super::shared;
use super::{addresses, available_pool, create, health, neighbours, parents, ports, tenancy};
use crate::replicas::mirror;
use crate::volumes::{self, NamedVolume, attach};
use base::id::InstanceId;
use host::network::{self, InstanceRules};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::{Error, Result};
use lxd_member::tasks::Task;
use lxd_resources::model::edit::Edit;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_resources::model::projects;
use lxd_resources::model::root_disk::{self, RootDisk};
use lxd_resources::networks::{boundary, changed};
use shared_api::config::{nic, usable};
use shared_api::volumes::{Volume, VolumePut};
use std::collections::BTreeSet;

/// Applies the size of the root disk in the database, and the configuration and devices to the container, if it is
/// running. The caller has locked the instance. `former` is the instance before a change, if that is known.
pub(super) async fn apply(ctx: &Context, id: InstanceId, former: Option<&Expanded>) -> Result<()> {
    apply_changed(ctx, id, former, Vec::new()).await
}

/// Like [`apply`]. `changed` has the names of devices that are known to have changed, apart from `former`.
pub(super) async fn apply_changed(
    ctx: &Context,
    id: InstanceId,
    former: Option<&Expanded>,
    mut changed: Vec<String>,
) -> Result<()> {
    let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
    if found.row.node != ctx.node.id() {
        // The instance has moved to another member, which applies the changes.
        return Ok(());
    }
    if former.is_none_or(|former| RootDisk::of(former) != RootDisk::of(&found)) {
        let pool = available_pool(ctx, &found).await?;
        Box::pin(root_disk::apply(ctx, &pool, &found)).await?;
    }
    if !ctx.runtime().is_running(id) {
        return Ok(());
    }
    health::follow(ctx, &found);

    if let Some(former) = former {
        changed.extend(usable::changed(&former.devices, &found.devices).into_keys());
    }
    let found = addresses::refresh(ctx, found).await?;
    let found = parents::resolve(ctx, found, &changed).await?;
    let (found, _volumes) = attach(ctx, found).await?;
    let on_host = tenancy::limited(ctx, &found).await?;
    // These are in place before a new interface is used.
    prepare_networks(ctx, &on_host, &changed).await?;
    Box::pin(mirror::before_change(ctx, id)).await?;
    ports::change_container(ctx, &on_host).await?;
    let remaining = on_host.bridge_ports().map_err(host_error)?;
    boundary::detach(ctx, id, &remaining).await;
    ctx.runtime().release_interfaces(id).await;
    Ok(())
}

/// Changes a volume of this member, or restores one of its snapshots, and lets a running guest see its new size.
/// `unchanged` fails if the client has seen another version.
pub async fn update_volume(
    ctx: &Context,
    subject: NamedVolume<'_>,
    unchanged: impl Fn(&Volume) -> Result<()> + Sync,
    edit: Edit<VolumePut, volumes::Patch>,
) -> Result<()> {
    let Some(id) = volumes::update(ctx, subject, unchanged, edit).await? else { return Ok(()) };
    for user in volumes::local_users(ctx, id, "resize").await? {
        let _locked = ctx.jobs.lock([instance_lock(user)]).await;
        let applied = Box::pin(apply(ctx, user, None)).await;
        applied.map_err(|error| {
            error.prefix("The volume has grown, but its guest needs a restart to see that")
        })?;
    }
    Ok(())
}

/// Enlarges the disk of a starting machine whose member has missed a change of the size. A failure, as without a quorum,
/// does not prevent the start.
pub(super) async fn grow_disk(ctx: &Context, found: &Expanded) {
    if !RootDisk::of(found).has_to_grow() {
        return;
    }

    let grown = async { root_disk::apply(ctx, &available_pool(ctx, found).await?, found).await };
    if let Err(error) = Box::pin(grown).await {
        let instance = &found.row.name;
        tracing::warn!(instance, "Could not apply the size of a root disk: {}", error.chain());
    }
}

/// Reserves the names of the interfaces of an instance, announces its names and fixed addresses in its networks, and
/// sets its firewall rules and logical ports. `changed` has the names of the devices that are new or different.
pub(super) async fn prepare_networks(
    ctx: &Context,
    instance: &host::instance::Instance,
    changed: &[String],
) -> Result<()> {
    ctx.runtime().reserve_interfaces(instance).map_err(host_error)?;
    let mut leases = instance.leases().map_err(host_error)?;
    for lease in &mut leases {
        let found = ctx.db.read_local(|tx| NETWORKS.by_name(tx, lease.network.as_str())).await?;
        let Some(found) = found else { continue };
        if network::has_dynamic_names(&found.config) {
            lease.name = None;
        }
        let row = ctx.db.read_local(|tx| instances::by_id(tx, instance.id)).await?;
        let project = row.map(|row| row.project).filter(|project| project != projects::DEFAULT);
        lease.search = project.and_then(|project| network::Search::of(&found.config, &project));

        let device = &instance.devices[&lease.device];
        if nic::has_vlans(device) && network::capabilities(&found.kind).has_interface {
            let config = found.config_on(ctx.node.id());
            let ids = nic::all_vlans(device);
            let carried = network::carry_vlans(&found.name, &config, &ids).await;
            carried.map_err(host_error)?;
        }
    }
    network::set_leases(&ctx.dir, instance.id, &leases).map_err(host_error)?;
    let mut rules = instance.rules().map_err(host_error)?;
    Box::pin(neighbours::separate(ctx, instance, &mut rules)).await?;
    let set = shared::state(ctx).firewall.set(&ctx.dir, instance.id, rules).await;
    set.map_err(host_error)?;
    Box::pin(boundary::attach(ctx, instance)).await?;
    ports::connect(ctx, instance, changed).await
}

/// Removes the firewall rules and ports of a stopped instance, and releases the names of its interfaces.
pub(super) async fn remove_rules(ctx: &Context, id: InstanceId) -> Result<()> {
    // The rules stay for as long as any process has the network namespace.
    Box::pin(super::provider::end_dependents(ctx, id)).await?;
    ports::disconnect(ctx, id).await;
    boundary::detach(ctx, id, &BTreeSet::new()).await;
    let removed = shared::state(ctx).firewall.set(&ctx.dir, id, InstanceRules::default()).await;
    removed.map_err(host_error)?;
    ctx.runtime().release_interfaces(id).await;
    Ok(())
}

/// The task that applies changed networks to the instances of this member. The networks wake it.
pub struct NetworkUsers;

impl Task<Context> for NetworkUsers {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        while let Some(name) = changed::next(ctx) {
            apply_network(ctx, &name).await;
        }
        Ok(())
    }
}

/// Applies a changed network to the running instances of this member that use it: they need other addresses if its subnet
/// has changed. Their programs notice that when their leases expire. Failures are logged.
async fn apply_network(ctx: &Context, name: &str) {
    let used = ctx.db.read_local(|tx| {
        let mut rows = instances::on_member(tx, ctx.node.id())?;
        rows.retain(|row| row.state == State::Ready);
        expand::expand_all(tx, rows)
    });
    let found = used.await.unwrap_or_default();
    let is_on = |found: &Expanded| {
        found.devices.values().any(|nic| found.scope.network_of(nic).as_deref() == Some(name))
    };
    for Expanded { row, .. } in found.into_iter().filter(is_on) {
        let _locked = ctx.jobs.lock([instance_lock(row.id)]).await;
        if let Err(error) = apply(ctx, row.id, None).await {
            let instance = row.name;
            let reason = error.chain();
            tracing::warn!(
                instance,
                network = name,
                "Could not apply a changed network to an instance: {reason}"
            );
        }
    }
}

/// Checks a changed instance, whose root disk must stay in its pool.
pub(super) fn check(tx: &mut Tx<'_>, who: &Caller, changed: &Expanded) -> Result<()> {
    require_same_pool(&changed.row, &create::check_change(tx, who, changed)?)
}

/// Returns an error unless an instance is stored in the pool that its root disk names.
pub(super) fn require_same_pool(row: &Instance, pool: &str) -> Result<()> {
    if pool != row.pool {
        let text = "The pool of the root disk can only be changed by moving the instance";
        return Err(Error::invalid(text));
    }
    Ok(())
}
