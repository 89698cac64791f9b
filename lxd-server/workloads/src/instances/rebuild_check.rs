//! The check of rebuilds while their instances still run, so that an update fails before it stops a service.
//!
//! The room that a rebuild needs depends on the driver, on reflinks and on quotas. The check therefore creates the new
//! files, and deletes them again.

use super::origin::RequestedOrigin;
use super::{admission, change, lock_all_named, rebuild, task};
use futures::FutureExt;
use host::instance::{Listener, listeners};
use lxd_member::access::{Action, Caller, Object, authorize};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::Job;
use lxd_member::operations::Progress;
use lxd_resources::model::delete_protection;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::data_lock;
use lxd_resources::model::placement::Together;
use lxd_resources::model::projects::Place;
use shared_api::config::start_protection;
use shared_api::config::usable::{self, Changes};
use shared_api::instances::{InstanceRebuildCheckPost, PlannedRebuild};
use shared_api::operations::Operation;
use std::collections::BTreeSet;

/// A rebuild whose change of the configuration has passed its checks in the database.
struct Step {
    present: Expanded,
    changed: Expanded,
    origin: RequestedOrigin,
}

/// Checks rebuilds on the member of the instance `name`, and the changes that follow them. Their images are unpacked.
pub async fn check_rebuilds(
    ctx: &Context,
    place: Place<'_>,
    name: &str,
    request: &InstanceRebuildCheckPost,
) -> Result<Operation> {
    let steps = ctx.db.read(|tx| plan(ctx, tx, place, name, &request.rebuilds)).await?;

    let task = task("Checking rebuilds", place.project, name);
    let who = place.who.clone();
    let own = ctx.clone();
    let skips_files = request.skip_files;
    ctx.operations.spawn(task, move |progress| async move {
        let mut images = Vec::new();
        for step in &steps {
            let checked = step.check(&own, &who, &progress).boxed().await;
            images.push(checked.map_err(|error| step.blame(error))?);
        }
        if skips_files {
            return Ok(());
        }

        let rows = Vec::from_iter(steps.iter().map(|step| step.present.row.clone()));
        let _locked = lock_all_named(&own, &rows).await?;
        let objects = Vec::from_iter(rows.iter().map(|row| data_lock(row.id.volume())));
        let trial = async |job: &mut Job| try_files(&own, job, &steps, &images).boxed().await;
        own.jobs.run(&own, "Checking rebuilds", objects, trial).await
    })
}

fn plan(
    ctx: &Context,
    tx: &mut Tx<'_>,
    Place { project, who }: Place<'_>,
    named: &str,
    rebuilds: &[PlannedRebuild],
) -> Result<Vec<Step>> {
    expand::find(tx, project, named)?;

    let mut names = BTreeSet::new();
    let mut steps = Vec::new();
    for PlannedRebuild { name, source, instance } in rebuilds {
        authorize(who, Action::Edit, &Object::instance(project, name))?;
        let present = expand::find(tx, project, name)?;
        if present.row.node != ctx.node.id() || !names.insert(name) {
            return Err(Error::invalid("The instances must be distinct, and on one member"));
        }

        delete_protection::check(&present, "rebuild it")?;
        let changed = match instance {
            Some(new) => change::checked(tx, who, &present, new.clone(), None)?,
            None => present.clone(),
        };
        start_protection::check_restart(&changed.config).map_err(Error::invalid)?;
        let origin = rebuild::parse_source(source, &Place { project, who })?;
        steps.push(Step { present, changed, origin });
    }
    Ok(steps)
}

/// Creates the new files of all instances, because snapshots can keep the former ones. Each is created a second time for
/// a moment, as in the exchange of a rebuild.
async fn try_files(
    ctx: &Context,
    job: &mut Job,
    steps: &[Step],
    images: &[Option<String>],
) -> Result<()> {
    let mut all = Vec::new();
    for (step, image) in steps.iter().zip(images) {
        for _ in 0..2 {
            let new = rebuild::prepare(ctx, job, &step.present, image.as_deref());
            all.push(new.boxed().await.map_err(|error| step.blame(error))?.files);
        }
        if let Some(second) = all.pop() {
            second.delete(ctx).await?;
        }
    }

    for files in all {
        files.delete(ctx).await?;
    }
    Ok(())
}

impl Step {
    /// Fetches the image, checks the change on this host, and returns the fingerprint of the image.
    async fn check(
        &self,
        ctx: &Context,
        who: &Caller,
        progress: &Progress,
    ) -> Result<Option<String>> {
        let Self { present, changed, origin } = self;
        let row = &present.row;
        let image = rebuild::fetch_image(ctx, who, origin, row, progress).await?;
        rebuild::require_data(ctx, present).await?;

        let changes = Changes::of(
            &usable::changed(&present.config, &changed.config),
            &usable::changed(&present.devices, &changed.devices),
        );
        admission::check_on_host(ctx, row.kind, &changed.config, &changed.devices, &changes)
            .await?;
        self.check_ports(ctx).await.map(|()| image)
    }

    /// Returns an error if a program uses one of the new ports. The instances of the group may pass theirs on.
    async fn check_ports(&self, ctx: &Context) -> Result<()> {
        let group = ctx.db.read_local(|tx| Together::of(tx, &self.present)?.expand(tx)).await?;
        let running = group.iter().filter(|instance| ctx.runtime().is_running(instance.row.id));
        let held = Vec::from_iter(running.flat_map(|instance| listeners(&instance.devices)));

        let is_new = |listener: &&Listener| !held.iter().any(|other| other.overlaps(listener));
        for listener in listeners(&self.changed.devices).iter().filter(is_new) {
            listener.try_port().map_err(|error| {
                Error::conflict(format_args!("Failed to listen on {}: {error}", listener.address))
            })?;
        }
        Ok(())
    }

    fn blame(&self, error: Error) -> Error {
        error.prefix(format_args!("Instance \"{}\" cannot be rebuilt", self.present.row.name))
    }
}
