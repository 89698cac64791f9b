//! Creating virtual machines from uploaded disks. The file is stored first, because `qemu-img` does not read it in order.

use super::create::{Draft, Origin, build};
use super::plan::Planner;
use super::task;
use crate::data::stored::Arriving;
use base::limits;
use host::facts;
use host::image::Disk;
use lxd_member::context::Context;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Notes;
use lxd_resources::model::allowances::Bound;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::projects::Place;
use lxd_resources::networks::name_clashes;
use shared_api::config::{Map, device};
use shared_api::exports::Overrides;
use shared_api::instances::{InstanceKind, InstancePut, InstanceSource, InstancesPost};
use shared_api::name::InstanceName;
use shared_api::operations::Operation;

const BOUND: Bound = Bound { bytes: limits::IMAGE_DISK_BYTES_MAX, name: "the limit for disks" };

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
    let stored = body.store(ctx, place.project, "disk", BOUND).await?;

    let mut task = task("Creating instance", &draft.project, &draft.name);
    task.may_cancel = true;
    let own = ctx.clone();
    ctx.operations.spawn(task, move |progress| async move {
        let disk = Box::pin(Disk::open(&stored.path)).await.map_err(|error| host_error(&error))?;
        build(&own, &draft, &Origin::Disk(disk)).await?;
        drop(stored);
        name_clashes::report(&own, &draft.who, &Notes::new(&progress), &draft.project, &draft.name)
            .await;

        let source = instance_url(&draft.project, &draft.name);
        own.events.lifecycle_in(&draft.project, "instance-created", source, &draft.who, None);
        Ok(())
    })
}

impl Import {
    /// Returns the request for an empty machine with these settings and the architecture of this member.
    pub async fn machine(&self, ctx: &Context, place: &Place<'_>) -> Result<InstancesPost> {
        let instance = InstancePut {
            architecture: facts::architecture_name(facts::architecture_id()).to_owned(),
            profiles: self.overrides.profiles.clone(),
            ..InstancePut::default()
        };
        let request = InstancesPost {
            instance,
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
            request.instance.devices.insert(root.to_owned(), root_disk(&self.pool));
        }
        self.overrides.apply(&mut request.instance, &inherited);
        Ok(request)
    }
}

/// Reports mistakes before the upload, which can take hours. The creation repeats these checks.
async fn check(ctx: &Context, draft: &Draft) -> Result<()> {
    let Draft { project, name, .. } = draft;
    name.parse::<InstanceName>().map_err(Error::invalid)?;
    if ctx.db.read(|tx| instances::owner(tx, project, name)).await?.is_some() {
        return Err(Error::conflict(format_args!("Instance \"{name}\" already exists")));
    }

    let planner = Planner { draft, origin: &Origin::Empty, node: ctx.node.id() };
    planner.admit(ctx).await.map(drop)
}

fn root_disk(pool: &str) -> Map {
    let options = [("type", "disk"), ("path", "/"), ("pool", pool)];
    Map::from(options.map(|(key, value)| (key.to_owned(), value.to_owned())))
}
