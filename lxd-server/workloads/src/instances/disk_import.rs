//! Creating virtual machines from uploaded disks.

use super::create::{Draft, Origin, build};
use super::plan::Planner;
use super::task;
use crate::data::stored::Arriving;
use host::facts;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_resources::model::errors::host_error;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::projects::Place;
use shared_api::config::{Map, device};
use shared_api::exports::Overrides;
use shared_api::instances::{InstanceKind, InstancePut, InstanceSource, InstancesPost};
use shared_api::name::InstanceName;
use shared_api::operations::Operation;

/// The settings of an instance that is created from an upload.
pub struct Import {
    pub name: String,
    /// The pool of the root disk, or nothing for the default.
    pub pool: String,
    pub overrides: Overrides,
}

/// Creates a stopped machine on this member from the body of a request.
pub async fn import_disk(
    ctx: &Context,
    place: Place<'_>,
    import: &Import,
    body: Arriving,
) -> Result<Operation> {
    let draft = Draft::new(&place, import.machine(ctx, &place).await?);
    Box::pin(check(ctx, &draft)).await?;
    let mut contents = Box::pin(body.store_disk(ctx, place.project)).await?;

    let mut task = task("Creating instance", &draft.project, &draft.name);
    task.may_cancel = true;
    let own = ctx.clone();
    ctx.operations.spawn(task, move |_| async move {
        let disk = Box::pin(contents.single_disk()).await.map_err(host_error)?;
        build(&own, &draft, &Origin::Disk(disk)).await?;
        drop(contents);

        announce(&own, &draft);
        Ok(())
    })
}

impl Import {
    /// Returns the request for an empty machine with these settings and the architecture of this member.
    pub async fn machine(&self, ctx: &Context, place: &Place<'_>) -> Result<InstancesPost> {
        let architecture = facts::architecture_name(facts::architecture_id()).to_owned();
        self.request(ctx, place, InstancePut { architecture, ..InstancePut::default() }).await
    }

    /// Returns the request for a machine in which these settings replace those of `instance`.
    pub(super) async fn request(
        &self,
        ctx: &Context,
        place: &Place<'_>,
        instance: InstancePut,
    ) -> Result<InstancesPost> {
        let request = InstancesPost {
            instance: InstancePut { profiles: self.overrides.profiles.clone(), ..instance },
            name: self.name.clone(),
            source: InstanceSource { kind: "none".to_owned(), ..InstanceSource::default() },
            kind: InstanceKind::VirtualMachine.to_string(),
            ..InstancesPost::default()
        };

        let draft = Draft::new(place, request);
        let inherited = ctx.db.read(|tx| draft.devices(tx)).await?;

        let mut request = draft.request;
        if !self.pool.is_empty() {
            let root = device::root(&inherited).map_or("root", |(name, _)| name);
            request
                .instance
                .devices
                .entry(root.to_owned())
                .or_default()
                .extend(root_disk(&self.pool));
        }
        self.overrides.apply(&mut request.instance, &inherited);
        Ok(request)
    }
}

/// Reports mistakes before the upload, which can take hours. The creation repeats these checks.
pub(super) async fn check(ctx: &Context, draft: &Draft) -> Result<()> {
    let Draft { project, name, .. } = draft;
    name.parse::<InstanceName>().map_err(Error::invalid)?;
    if ctx.db.read(|tx| instances::owner(tx, project, name)).await?.is_some() {
        return Err(Error::conflict(format_args!("Instance \"{name}\" already exists")));
    }

    let planner = Planner { draft, origin: &Origin::Empty, node: ctx.node.id() };
    planner.admit(ctx).await.map(drop)
}

/// Publishes the creation of an imported machine and of its volumes.
pub(super) fn announce(ctx: &Context, draft: &Draft) {
    let Draft { who, project, name, disks, .. } = draft;
    disks.iter().for_each(|disk| disk.announce(ctx, who));
    ctx.events.lifecycle_in(project, "instance-created", instance_url(project, name), who, None);
}

fn root_disk(pool: &str) -> Map {
    let options = [("type", "disk"), ("path", "/"), ("pool", pool)];
    Map::from(options.map(|(key, value)| (key.to_owned(), value.to_owned())))
}
