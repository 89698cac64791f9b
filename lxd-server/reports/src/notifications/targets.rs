//! Notification targets. Their secrets can be set, but not read.

use super::sending::{self, receiver};
use base::clock;
use base::id::NotificationTargetId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::notification_targets::{self as table, Outcome, Target};
use lxd_member::db::tables::{notifications, projects};
use lxd_member::error::{Error, Result};
use lxd_resources::model::member;
use shared_api::config::notification::{self, Filter, PROJECTS, SECRETS};
use shared_api::config::{Map, target};
use shared_api::notifications::{self as api, Alert, HIDDEN, Status, TargetPut, TargetsPost};
use shared_api::paths;

/// Returns all targets, sorted by name.
pub async fn list(ctx: &Context) -> Result<Vec<api::Target>> {
    ctx.db.read(|tx| table::list(tx)?.iter().map(|row| show(tx, row)).collect()).await
}

/// Returns a target.
pub async fn get(ctx: &Context, name: &str) -> Result<api::Target> {
    ctx.db.read(|tx| find(tx, name).and_then(|row| show(tx, &row))).await
}

/// Creates a target. Its first message has the alerts that are already open.
pub async fn create(ctx: &Context, who: &Caller, request: TargetsPost) -> Result<()> {
    let TargetsPost { name, kind, description, config } = request;
    target::validate_name_of("notification target", &name).map_err(Error::invalid)?;
    let blank = Target {
        id: NotificationTargetId::random(),
        name,
        kind: kind.parse().map_err(Error::invalid)?,
        description: String::new(),
        config: Map::new(),
        secrets: Map::new(),
        outcome: None,
    };
    let new = changed(&blank, TargetPut { description, config })?;
    receiver(&new).check().map_err(Error::invalid)?;

    let written = ctx.db.write("create", |tx| match table::by_name(tx, &new.name)? {
        Some(_) => Err(Error::conflict("The notification target already exists")),
        None => store(tx, &new),
    });
    written.await?;

    ctx.events.lifecycle("notification-target-created", path(&new.name), who, None);
    Ok(())
}

/// Replaces the settings of a target. `unchanged` fails if the client has seen another version.
pub async fn replace(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&api::Target) -> Result<()> + Sync,
    request: TargetPut,
) -> Result<()> {
    // This check reads the certificates of the host, which a transaction must not do.
    let old = ctx.db.read(|tx| find(tx, name)).await?;
    receiver(&changed(&old, request.clone())?).check().map_err(Error::invalid)?;

    let written = ctx.db.write("update", |tx| {
        let old = find(tx, name)?;
        unchanged(&show(tx, &old)?)?;
        store(tx, &changed(&old, request.clone())?)
    });
    written.await?;

    ctx.events.lifecycle("notification-target-updated", path(name), who, None);
    Ok(())
}

/// Deletes a target with its undelivered messages.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    let write =
        ctx.db.write("delete", |tx| find(tx, name).and_then(|row| table::delete(tx, row.id)));
    write.await?;

    ctx.events.lifecycle("notification-target-deleted", path(name), who, None);
    Ok(())
}

/// Returns the path of a target in the API.
pub fn path(name: &str) -> String {
    paths::of_target(paths::NOTIFICATION_TARGET, name)
}

/// Sends a message from this member at once, regardless of the filters and the queue.
pub async fn test(ctx: &Context, name: &str) -> Result<()> {
    let target = ctx.db.read(|tx| find(tx, name)).await?;
    let sender = match member::is_clustered(ctx) {
        true => member::own(ctx).await?.name,
        false => ctx.host.clone(),
    };
    let alert = Alert {
        kind: "Test".to_owned(),
        since: clock::now(),
        summary: format!("Test of the notification target {name}"),
        message: format!("{sender} has sent this message on request."),
        ..Alert::default()
    };

    let attempt = sending::send(ctx, &target, &sending::message(ctx, vec![alert])).await;
    sending::record(ctx, &target, &attempt).await?;
    attempt.map_err(|error| Error::invalid(error).prefix("Failed to send the test"))
}

fn find(tx: &mut Tx<'_>, name: &str) -> Result<Target> {
    table::by_name(tx, name)?.ok_or_else(|| Error::not_found("Notification target not found"))
}

/// Applies a request to a target, and moves the secrets out of its keys.
fn changed(old: &Target, TargetPut { description, mut config }: TargetPut) -> Result<Target> {
    config.retain(|_, value| !value.is_empty());
    notification::validate(old.kind, &config).map_err(Error::invalid)?;

    let mut secrets = Map::new();
    for (key, value) in config.iter_mut().filter(|(key, _)| SECRETS.contains(&key.as_str())) {
        let given = std::mem::replace(value, HIDDEN.to_owned());
        let secret = if given == HIDDEN { old.secrets.get(key).cloned() } else { Some(given) };
        secrets.extend(secret.map(|secret| (key.clone(), secret)));
    }

    let mut new = Target { description, config, secrets, ..old.clone() };
    if !new.is_configured_as(old) {
        let missing = receiver(&new).require_secrets().err();
        new.outcome = missing.map(|error| Outcome::Failed(error.to_string()));
    }
    Ok(new)
}

fn store(tx: &mut Tx<'_>, target: &Target) -> Result<()> {
    for project in Filter::of(&target.config).projects {
        if projects::id(tx, &project)?.is_none() {
            return Err(Error::invalid(format_args!(
                "Invalid value for option \"{PROJECTS}\": Project \"{project}\" not found"
            )));
        }
    }
    table::store(tx, target)
}

fn show(tx: &mut Tx<'_>, row: &Target) -> Result<api::Target> {
    Ok(api::Target {
        name: row.name.clone(),
        kind: row.kind.name().to_owned(),
        description: row.description.clone(),
        config: row.config.clone(),
        destination: receiver(row).destination(),
        status: match row.outcome {
            None => Status::Untested,
            Some(Outcome::Delivered) => Status::Working,
            Some(Outcome::Failed(_)) => Status::Failing,
        },
        error: row.error().unwrap_or_default().to_owned(),
        queued: notifications::count(tx, row.id)?,
    })
}
