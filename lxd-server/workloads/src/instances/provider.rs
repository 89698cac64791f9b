//! `oci.network`, with which an application runs in the network namespace of another one, its *provider*.
//!
//! Each run of the provider has a new namespace. Its dependents therefore end with it, and wait for its next start.

use super::state::{self, Stop};
use super::{autorestart, dependencies, trial};
use base::id::InstanceId;
use futures::future::join_all;
use host::instance::application::PROVIDER_ID;
use host::instance::records;
use lxd_member::access::{Action, Caller, EntityType, Object};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::error::{Error, Result};
use lxd_member::jobs::{self, Locked};
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::placement::Together;
use shared_api::config::device::get;
use shared_api::config::shared_network::KEY;
use shared_api::config::{Map, shared_network};
use shared_api::instances::application::is_application;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// The time that a dependent has for its shutdown after the end of its provider.
const GRACE: Duration = Duration::from_secs(10);

/// Checks that a client may name a new provider. Its traffic and its local ports are open to the dependent, and the name can
/// later mean any instance of the project.
pub(super) fn authorize(
    who: &Caller,
    project: &str,
    former: Option<&Map>,
    config: &Map,
) -> Result<()> {
    let named = shared_network::provider(config);
    let is_new = named.is_some() && named != former.and_then(shared_network::provider);
    if is_new && !who.may(Action::Exec, &Object::all(EntityType::Instance, project)) {
        let text = format!("Setting \"{KEY}\" needs can_exec on all instances of the project");
        return Err(Error::forbidden(text));
    }
    Ok(())
}

/// Gives a starting instance the id and the host name of its provider, if it has one.
pub(super) async fn resolve(ctx: &Context, mut found: Expanded) -> Result<Expanded> {
    // A full disk must not prevent a start.
    let _ = fs::remove_file(mark(ctx, found.row.id));
    found.config.remove(PROVIDER_ID);

    let provider =
        match (trial::provider(ctx, found.row.id), shared_network::provider(&found.config)) {
            (Some(id), _) => ctx.db.read_local(|tx| expand::by_id(tx, id)).await?,
            (None, Some(name)) => ctx.db.read_local(|tx| find(tx, &found, name)).await?,
            (None, None) => return Ok(found),
        };

    let Expanded { row, config, .. } = &provider;
    if !is_application(&found.config) || !is_application(config) {
        return Err(unusable(&row.name, "both must be applications"));
    }
    if shared_network::provider(config).is_some() {
        return Err(unusable(&row.name, "it uses that of another instance"));
    }
    if !ctx.runtime().is_running(row.id) {
        return Err(unusable(&row.name, "it is not running"));
    }
    shared_network::check_settings(&found.config, &found.devices).map_err(Error::invalid)?;

    // The shared /etc/hosts only has this name.
    let hostname = get(config, "oci.hostname").unwrap_or(&row.name);
    found.config.insert("oci.hostname".to_owned(), hostname.to_owned());
    found.config.insert(PROVIDER_ID.to_owned(), row.id.to_string());
    Ok(found)
}

/// Locks the network namespace of a resolved instance for its start, so that no dependent finds one that is not set up yet.
pub(super) async fn lock_network(ctx: &Context, found: &Expanded) -> Locked {
    let owner = found.config.get(PROVIDER_ID).cloned().unwrap_or_else(|| found.row.id.to_string());
    ctx.jobs.lock([jobs::Object::named("network of instance", &owner)]).await
}

/// Ends the dependents of an instance that has ended. They are not locked, because the caller may have locked its group.
pub(super) async fn end_dependents(ctx: &Context, id: InstanceId) -> Result<()> {
    let ends = ctx.runtime().stranded(id).into_iter().map(|dependent| end(ctx, id, dependent));
    join_all(ends).await.into_iter().collect()
}

/// Lets a locked instance wait for its provider if it has ended with that, and returns whether it does.
pub(super) fn waits_after_end(ctx: &Context, id: InstanceId) -> bool {
    let waits = mark(ctx, id).exists() && !autorestart::is_disarmed(ctx, id);
    if waits {
        dependencies::wait_for(ctx, id, format!("The instance in \"{KEY}\" has stopped"));
    }
    waits
}

async fn end(ctx: &Context, provider: InstanceId, dependent: InstanceId) -> Result<()> {
    // Without the mark, as on a full disk, the end counts as the program's own.
    let _ = fs::write(mark(ctx, dependent), "");

    // A killed monitor has left the NICs in the namespace.
    match ctx.runtime().ended(provider) {
        Some(_) => state::halt_in_time(ctx, dependent, GRACE).await,
        None => state::halt(ctx, dependent, Stop::Forced).await,
    }
}

fn find(tx: &mut Tx<'_>, dependent: &Expanded, name: &str) -> Result<Expanded> {
    let row = instances::by_name(tx, &dependent.row.project, name)?;
    let row = row.ok_or_else(|| unusable(name, "it does not exist"))?;

    if !Together::of(tx, dependent)?.ids.contains(&row.id) {
        let reason = "both must be on one member, in a placement group with together=true";
        return Err(unusable(name, reason));
    }
    expand::by_id(tx, row.id)
}

fn unusable(name: &str, reason: &str) -> Error {
    Error::invalid(format_args!("Cannot use the network of instance \"{name}\", because {reason}"))
}

/// Returns the record that an instance was ended with its provider.
fn mark(ctx: &Context, id: InstanceId) -> PathBuf {
    records(&ctx.dir, id).join("provider-ended")
}
