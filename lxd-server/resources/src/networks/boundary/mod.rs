//! The boundary around restricted projects, and between the LAN and bridges with NAT, as this host enforces it.
//!
//! A task follows the database. Changes of networks and starts of restricted instances do not wait for the task, but
//! apply the same model themselves.

mod hosts;
mod layout;
mod presence;

pub use hosts::OwnAddresses;
pub(crate) use presence::{gateways, is_for_instances};

use super::shared;
use crate::model::cache;
use crate::model::errors::host_error;
use crate::model::instance_view::{InstanceView, Selection};
use base::id::InstanceId;
use futures::FutureExt;
use host::instance::{BridgePort, Instance, interface_index};
use host::network::boundary::{Boundary, Dropped, Layout, Nic, OwnerInterfaces, Port};
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_member::tasks::{LastRun, Task};
use presence::{Presence, Tenant};
use shared_api::config::device;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{MappedMutexGuard, MutexGuard};

/// The task that applies changes of the database, and restores rules that another program has deleted.
pub struct Follower(Changes);

/// The rules of this host, and their inputs.
pub(super) struct Enforcer {
    boundary: Boundary,
    /// `None` without restricted projects, so that other clusters do not pay for it.
    instances: Option<InstanceView<Presence>>,
    /// The ports of running instances. They outlast the devices in the database, and precede them in a live move.
    attached: BTreeMap<InstanceId, BTreeSet<BridgePort>>,
    /// The instances whose rules may be outdated.
    changed: BTreeSet<InstanceId>,
    /// `None` if all rules may be outdated.
    applied: Option<(Layout, Arc<Vec<Nic>>)>,
    /// Whether the host has been shut down.
    is_removed: bool,
}

impl Follower {
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for Follower {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let mut enforcer = lock(ctx).await;
        if !enforcer.boundary.is_intact() {
            enforcer.applied = None;
        }

        let applied = self.0.follow(enforcer.apply(ctx).boxed()).await;
        let inspected = enforcer.boundary.inspect_all().await.map_err(host_error);
        applied.and(inspected).inspect_err(|error| {
            tracing::warn!("The rules between projects may be outdated: {}", error.chain());
        })
    }

    async fn wake_up(&mut self, _: &Context, last: LastRun) {
        // Leaves the lock to starts during many changes.
        tokio::time::sleep(last.duration).await;
        self.0.next().await;
    }
}

/// Encloses the interfaces of an instance in a restricted project, before they are created.
pub async fn attach(ctx: &Context, instance: &Instance) -> Result<()> {
    let zones = cache::list(ctx, layout::zones).await?;
    if zones.is_empty() {
        return Ok(());
    }
    let row = ctx.db.read_local(|tx| instances::by_id(tx, instance.id)).await?;
    if row.is_none_or(|row| zones.iter().all(|zone| zone.name != row.project)) {
        return Ok(());
    }

    // The start reports a missing bridge.
    let mut ports = instance.bridge_ports().map_err(host_error)?;
    ports.retain(|port| !matches!(interface_index(&port.bridge), Ok(None)));
    if ports.is_empty() {
        return Ok(());
    }

    let mut enforcer = lock(ctx).await;
    enforcer.attached.entry(instance.id).or_default().extend(ports.iter().cloned());
    enforcer.note_ports(instance.id, &ports);
    enforcer.apply(ctx).boxed().await?;

    for port in &ports {
        if enforcer
            .tenant(instance.id)
            .is_some_and(|tenant| tenant.impostors.contains(&port.device))
        {
            let reason = "The MAC address belongs to a gateway; choose another one";
            return Err(Error::conflict(device::failed(&port.device, reason)));
        }
        enforcer.inspect(&port.bridge).await?;
    }
    Ok(())
}

/// Forgets the ports that an instance no longer has. The task removes their rules.
pub async fn detach(ctx: &Context, id: InstanceId, remaining: &BTreeSet<BridgePort>) {
    let mut enforcer = lock(ctx).await;
    let Some(attached) = enforcer.attached.remove(&id) else { return };

    enforcer.note_ports(id, &(&attached - remaining));
    if !remaining.is_empty() {
        enforcer.attached.insert(id, remaining.clone());
    }
}

/// Returns the connections that this host has dropped recently.
pub async fn dropped(ctx: &Context) -> Vec<Dropped> {
    lock(ctx).await.boundary.dropped()
}

/// Deletes the rules for good, after the instances have been stopped. A failure is logged.
pub async fn remove(ctx: &Context) {
    let mut enforcer = lock(ctx).await;
    enforcer.is_removed = true;
    if let Err(error) = enforcer.boundary.remove().await {
        tracing::warn!(
            "Could not delete the rules between projects: {}",
            host_error(&error).chain()
        );
    }
}

/// Applies the present model after a network has been created, started, changed or deleted.
pub(super) async fn follow_network(ctx: &Context, name: &str) -> Result<()> {
    let mut enforcer = lock(ctx).await;
    enforcer.apply(ctx).boxed().await?;
    enforcer.inspect(name).await
}

async fn lock(ctx: &Context) -> MappedMutexGuard<'_, Enforcer> {
    MutexGuard::map(shared::state(ctx).boundary.lock().await, |enforcer| {
        enforcer.get_or_insert_with(|| Enforcer {
            boundary: Boundary::new(&ctx.dir),
            instances: None,
            attached: BTreeMap::new(),
            changed: BTreeSet::new(),
            applied: None,
            is_removed: false,
        })
    })
}

impl Enforcer {
    /// Brings the rules up to date with this member's copy of the database.
    async fn apply(&mut self, ctx: &Context) -> Result<()> {
        if self.is_removed {
            return Ok(());
        }

        let mut layout = layout::read(ctx).await?;
        let mut routers = Arc::default();
        if layout.zones.is_empty() || layout.bridges.is_empty() {
            self.instances = None;
        } else {
            let new = || InstanceView::new(Selection::All, presence::derive);
            let view = self.instances.get_or_insert_with(new);
            self.changed.extend(view.update(&ctx.db).await?.iter().map(|change| change.id));
            hosts::add_to(ctx, &mut layout, view.values()).await?;
            routers = cache::list(ctx, layout::routers).await?;
        }

        let wanted = (layout, routers);
        if self.applied.as_ref() != Some(&wanted) {
            self.changed.extend(self.boundary.instances());
            self.changed.extend(self.instances.iter().flat_map(|view| view.values().keys()));
        } else if self.changed.is_empty() {
            return Ok(());
        }

        self.applied = None;
        self.write(&wanted.0, &wanted.1).await?;
        self.applied = Some(wanted);
        Ok(())
    }

    async fn write(&mut self, layout: &Layout, routers: &[Nic]) -> Result<()> {
        let routers = routers.iter().filter(|nic| layout.zones.contains(&nic.zone));
        self.boundary
            .set(None, OwnerInterfaces { nics: routers.cloned().collect(), ports: Vec::new() });
        for id in mem::take(&mut self.changed) {
            self.boundary.set(Some(id), self.part(id, layout).unwrap_or_default());
        }

        self.boundary.apply(layout).await.map_err(host_error)
    }

    fn part(&self, id: InstanceId, layout: &Layout) -> Option<OwnerInterfaces> {
        // The project can have gained its restrictions since the layout was read.
        let tenant = self.tenant(id).filter(|tenant| layout.zones.contains(&tenant.zone))?;

        let attached = self.attached.get(&id).into_iter().flatten();
        let all = BTreeSet::from_iter(tenant.ports.iter().chain(attached)).into_iter();
        let enclosed =
            all.filter(|port| layout.bridges.iter().any(|bridge| bridge.name == port.bridge));
        Some(OwnerInterfaces {
            nics: tenant.nics.values().cloned().collect(),
            ports: enclosed.map(|port| port_of(tenant, port)).collect(),
        })
    }

    /// Marks the rules as outdated if an instance gains or loses ports that do not follow from the database.
    fn note_ports(&mut self, id: InstanceId, ports: &BTreeSet<BridgePort>) {
        if self.tenant(id).is_none_or(|tenant| !ports.is_subset(&tenant.ports)) {
            self.changed.insert(id);
        }
    }

    fn tenant(&self, id: InstanceId) -> Option<&Tenant> {
        self.instances.as_ref()?.values().get(&id)?.tenant.as_ref()
    }

    async fn inspect(&self, bridge: &str) -> Result<()> {
        self.boundary.inspect(bridge).await.map_err(host_error)
    }
}

fn port_of(tenant: &Tenant, port: &BridgePort) -> Port {
    Port {
        name: port.name.clone(),
        zone: tenant.zone,
        is_filtered: tenant.is_filtered,
        nic: tenant.nics.get(&port.device).cloned(),
    }
}
