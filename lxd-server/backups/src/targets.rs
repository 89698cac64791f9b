//! Backup targets: repositories with their credentials and settings.

use super::access::Access;
use base::id::TargetId;
use futures::future::join_all;
use host::restic;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::backup_targets::{self as table, Target};
use lxd_member::db::tables::members;
use lxd_member::error::{Error, Result};
use lxd_member::peers::lookup;
use lxd_resources::model::protect;
use lxd_workloads::volumes::given_or;
use shared_api::backups::{self, Reach, Secrets, TargetPut, TargetsPost};
use shared_api::config::protect::TARGET;
use shared_api::config::{Map, target};
use shared_api::paths;

/// Returns all targets, sorted by name.
pub async fn list(ctx: &Context, who: &Caller) -> Result<Vec<backups::Target>> {
    ctx.db.read(|tx| table::list(tx)?.into_iter().map(|row| show(tx, who, row)).collect()).await
}

/// Returns a target. Only administrators see its location, keys and users.
pub async fn get(ctx: &Context, who: &Caller, name: &str) -> Result<backups::Target> {
    ctx.db.read(|tx| find(tx, name).and_then(|row| show(tx, who, row))).await
}

/// Opens a repository or creates it, and stores the target.
pub async fn create(ctx: &Context, who: &Caller, request: TargetsPost) -> Result<()> {
    let source = path(&request.name);
    open_and_store(ctx, request).await?;

    ctx.events.lifecycle("backup-target-created", source, who, None);
    Ok(())
}

/// Replaces the settings of a target. New secrets have to open its repository. `unchanged` fails if the client has seen
/// another version.
pub async fn replace(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&backups::Target) -> Result<()> + Sync,
    TargetPut { description, config, secrets }: TargetPut,
) -> Result<()> {
    let config = checked(config)?;
    let old = ctx.db.read(|tx| find(tx, name)).await?;

    let changed = |row: Target| Target {
        description: description.clone(),
        config: config.clone(),
        secrets: merge(&secrets, &row.secrets),
        ..row
    };
    if secrets != Secrets::default() {
        open(&Access::of(ctx, changed(old))).await?;
    }

    let write = ctx.db.write("update", |tx| {
        let row = find(tx, name)?;
        unchanged(&show(tx, &Caller::Daemon, row.clone())?)?;
        table::store(tx, &changed(row))
    });
    write.await?;

    ctx.events.lifecycle("backup-target-updated", path(name), who, None);
    Ok(())
}

/// Deletes an unused target. Its repository stays.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    let write = ctx.db.write("delete", |tx| {
        let row = find(tx, name)?;
        match protect::users(tx, TARGET, name)?.first() {
            Some(user) => Err(Error::invalid(format_args!("The backup target is used by {user}"))),
            None => table::delete(tx, row.id),
        }
    });
    write.await?;

    ctx.events.lifecycle("backup-target-deleted", path(name), who, None);
    Ok(())
}

/// Returns the path of a target in the API.
pub fn path(name: &str) -> String {
    paths::of_target(paths::BACKUP_TARGET, name)
}

/// Opens the repository of a target from every member.
pub async fn state(ctx: &Context, name: &str) -> Result<Vec<Reach>> {
    let all = ctx.db.read(|tx| find(tx, name).and_then(|_| members::without_witnesses(tx))).await?;
    let answering = &lookup::answering(ctx).await?;
    let path = &paths::of_target(paths::INTERNAL_BACKUP_TARGET, name);

    let reach = async |member: members::Member| {
        let opened = match answering.iter().find(|other| other.id == member.id) {
            Some(other) => other.remote.work(path, &()).await,
            None if member.id == ctx.node.id() => check(ctx, name).await,
            None => Err(Error::unavailable("The member does not respond")),
        };
        let error = opened.err().map(|error| error.message).unwrap_or_default();
        Reach { member: member.name, error }
    };
    Ok(join_all(Vec::from_iter(all.into_iter().map(reach))).await)
}

/// Opens the repository of a target from this member.
pub async fn check(ctx: &Context, name: &str) -> Result<()> {
    open(&Access::open(ctx, name).await?).await
}

pub(super) fn find(tx: &mut Tx<'_>, name: &str) -> Result<Target> {
    table::by_name(tx, name)?.ok_or_else(|| Error::not_found("Backup target not found"))
}

/// Replaces a backup target that is not `known` in restored keys by the `source` of the restore, because the repository may
/// have been added under another name. Returns a note for the user, in which `object` names the owner of the keys.
pub(super) fn retarget(
    config: &mut Map,
    object: &str,
    known: &[String],
    source: &str,
) -> Option<String> {
    let named = config.get_mut(TARGET).filter(|named| !known.contains(named))?;
    let old = std::mem::replace(named, source.to_owned());
    Some(format!("Backup target \"{source}\" replaces the missing \"{old}\" in {object}"))
}

async fn open_and_store(ctx: &Context, request: TargetsPost) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }

    let TargetsPost { name, url, settings: TargetPut { description, config, secrets } } = request;
    target::validate_name(&name).map_err(Error::invalid)?;
    restic::check_url(&url).map_err(Error::invalid)?;
    if secrets.password.is_empty() {
        return Err(Error::invalid("The repository needs a password"));
    }

    let new = Target {
        id: TargetId::random(),
        name,
        description,
        url,
        repository: String::new(),
        config: checked(config)?,
        secrets,
    };
    ctx.db.read(|tx| require_new(tx, &new)).await?;

    let access = Access::of(ctx, new);
    let opened = match access.repository.open().await {
        Err(restic::Error::Missing) => access.repository.create().await,
        opened => opened,
    };
    let repository = opened.map_err(|error| access.error(&error))?;

    // The check is repeated, because the id of the repository is only known now. After a crash before this write, the
    // next request opens the repository that this one has created.
    let new = &Target { repository, ..access.target };
    let written = ctx.db.finish_request(Ok(()), |tx| {
        require_new(tx, new)?;
        table::store(tx, new)
    });
    written.await
}

/// Returns an error unless the repository opens and is the one with which the target was created.
async fn open(access: &Access) -> Result<()> {
    let found = access.repository.open().await.map_err(|error| access.error(&error))?;
    let other = || Error::invalid("The location of the backup target has another repository");
    if found == access.target.repository { Ok(()) } else { Err(other()) }
}

/// Rejects a second target with the same name or repository. Its keep rules would apply to the backups of the first.
fn require_new(tx: &mut Tx<'_>, new: &Target) -> Result<()> {
    for Target { id, name, repository, .. } in table::list(tx)? {
        if id != new.id && name == new.name {
            return Err(Error::conflict("The backup target already exists"));
        }
        if id != new.id && repository == new.repository {
            return Err(Error::conflict(format_args!(
                "Backup target \"{name}\" has the same repository"
            )));
        }
    }
    Ok(())
}

/// Validates the keys of a target, and drops the empty ones.
fn checked(mut config: Map) -> Result<Map> {
    config.retain(|_, value| !value.is_empty());
    target::validate(&config).map(|()| config).map_err(Error::invalid)
}

/// Returns the new secrets, with the old ones in place of those that are empty.
fn merge(new: &Secrets, old: &Secrets) -> Secrets {
    Secrets {
        password: given_or(&new.password, &old.password),
        access_key: given_or(&new.access_key, &old.access_key),
        secret_key: given_or(&new.secret_key, &old.secret_key),
        ssh_key: given_or(&new.ssh_key, &old.ssh_key),
    }
}

fn show(tx: &mut Tx<'_>, who: &Caller, row: Target) -> Result<backups::Target> {
    let Target { name, description, url, config, .. } = row;
    if !who.is_admin() {
        return Ok(backups::Target { name, description, ..backups::Target::default() });
    }
    let used_by = protect::users(tx, TARGET, &name)?;
    Ok(backups::Target { name, description, url, config, used_by })
}
