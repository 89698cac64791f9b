//! Instances in the project of a standby site: their creation, their configuration, and the rule for their starts.

use super::create::{self, Draft, Origin, build};
use super::exports::{self, Restored, disk};
use super::{addresses, admission, change, copy, snapshots, values};
use crate::data::foreign::Foreign;
use base::id::InstanceId;
use host::facts;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::db::tables::sites::{self, Phase, Record};
use lxd_member::db::tables::snapshots::Saved;
use lxd_member::error::{Error, Result};
use lxd_member::operations::Progress;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::names::{instance_url, is_of_restore_test};
use lxd_resources::model::policy::Policy;
use lxd_resources::model::projects::Place;
use lxd_resources::model::root_disk::RootDisk;
use shared_api::config::idmap::IS_ISOLATED;
use shared_api::config::instance::{PARTLY_RESTORED, remove_state_keys};
use shared_api::config::restrictions::{CheckedObject, Former};
use shared_api::config::sites::keep_site_keys;
use shared_api::config::{Devices, Map};
use shared_api::instances::identity::{Kind, is_own_key};
use shared_api::instances::{InstancePut, InstanceSource, InstancesPost, ROOT_ONLY};
use shared_api::name::InstanceName;

/// Returns an error if the project of an instance runs at the other site, or is on its way there.
pub(super) fn require_leader(tx: &mut Tx<'_>, row: &Instance) -> Result<()> {
    let site = sites::get(tx, &row.project)?;
    if site.is_none_or(|site| site.phase == Phase::Leader)
        || is_of_restore_test(row.id.volume(), &row.name)
    {
        return Ok(());
    }
    Err(Error::conflict(format_args!(
        "Project \"{}\" is a standby, or is becoming one; see \"lxc project promote-replica\"",
        row.project
    )))
}

/// Returns whether the daemon may start an instance without a request. It may not once the other site was promoted.
pub(super) async fn may_start(ctx: &Context, row: &Instance) -> Result<bool> {
    let read = ctx.db.read_local(|tx| Ok((require_leader(tx, row), sites::get(tx, &row.project)?)));
    let (allowed, Some(mut site)) = read.await? else { return Ok(true) };

    let heard = super::shared::state(ctx).rivals.lock().get(&row.project).copied();
    site.rival = site.rival.max(heard);
    Ok(allowed.is_ok() && !site.is_superseded())
}

/// Returns whether the project of an instance is on its way to the other site.
pub(super) async fn is_demoting(ctx: &Context, row: &Instance) -> Result<bool> {
    let site = ctx.db.read_local(|tx| sites::get(tx, &row.project)).await?;
    Ok(site.is_some_and(|site| matches!(site.phase, Phase::Demoting(_))))
}

/// Remembers the generation with which the other site leads a project. Unlike the database, this needs no quorum.
pub(crate) fn hear_rival(ctx: &Context, project: &str, generation: Option<u32>) {
    let mut rivals = super::shared::state(ctx).rivals.lock();
    match generation {
        Some(generation) => rivals.insert(project.to_owned(), generation),
        None => rivals.remove(project),
    };
}

/// Returns the configuration of an instance for the other site.
pub(crate) fn describe(row: &Instance) -> Result<InstancesPost> {
    exports::from_backup::require_complete(row)?;

    let instance = InstancePut {
        architecture: facts::architecture_name(row.architecture).to_owned(),
        config: portable(row.config.clone()),
        devices: row.devices.clone(),
        profiles: Some(row.profiles.clone()),
        description: row.description.clone(),
        ..InstancePut::default()
    };
    let kind = row.kind.to_string();
    Ok(InstancesPost { instance, name: row.name.clone(), kind, ..InstancesPost::default() })
}

/// Creates an empty instance that cannot start until a round has replaced its files. It is checked like an import.
pub(crate) async fn create(
    ctx: &Context,
    place: Place<'_>,
    offered: &InstancesPost,
    record: &Record,
) -> Result<()> {
    let InstancesPost { instance, name, kind, .. } = offered.clone();
    let _: InstanceName = name.parse().map_err(Error::invalid)?;
    let instance =
        InstancePut { config: portable(instance.config.clone()), ephemeral: false, ..instance };
    let draft = Draft::new(&place, InstancesPost { instance, name, kind, ..Default::default() });

    let subject = CheckedObject::instance(draft.kind()?, &draft.name);
    let InstancePut { config, devices, .. } = &draft.request.instance;
    let nothing = Former { config: &Map::new(), devices: &Devices::new() };
    ctx.db.read(|tx| check_restrictions(tx, place, subject, nothing, config, devices)).await?;

    let disk_bytes = disk::limit_of(ctx, &draft).await?;
    let data = Foreign::Later;
    let restored = Restored { data, snapshots: Vec::new(), template_event: None, disk_bytes };
    Box::pin(build(ctx, &draft, &Origin::Backup(Box::new(restored)))).await?;

    let mark = Map::from([(PARTLY_RESTORED.to_owned(), "true".to_owned())]);
    let marked = ctx.db.write_idempotent(|tx| {
        instances::add_keys(tx, draft.id, &mark)?;
        sites::set_record(tx, draft.id.volume(), record)
    });
    marked.await?;

    let url = instance_url(place.project, &draft.name);
    ctx.events.lifecycle_in(place.project, "instance-created", url, place.who, None);
    Ok(())
}

/// Checks an offered configuration like that of a changed instance, and returns the copy with it.
pub(crate) fn admit(
    tx: &mut Tx<'_>,
    who: &Caller,
    id: InstanceId,
    offered: &InstancesPost,
) -> Result<Expanded> {
    let present = expand::by_id(tx, id)?;
    let row = &present.row;
    if offered.kind != row.kind.name() {
        return Err(Error::conflict(format_args!(
            "The standby has an instance \"{}\" of another type; delete it there",
            row.name
        )));
    }

    let new = offered.instance.clone();
    let subject = CheckedObject::instance(row.kind, &row.name);
    let mut config = portable(new.config);
    admission::drop_host_keys(&Policy::of(tx, who, &row.project)?, subject, &mut config);
    let shared = portable(row.config.clone());
    config.extend(row.config.clone().into_iter().filter(|(key, _)| !shared.contains_key(key)));
    config.remove(PARTLY_RESTORED);

    let changed = Instance {
        architecture: facts::architecture_of(&new.architecture),
        description: new.description,
        profiles: new.profiles.unwrap_or_default(),
        config,
        devices: new.devices,
        ..row.clone()
    };
    let after = snapshots::expand_saved(tx, vec![changed])?.remove(0);

    let place = Place { project: &row.project, who };
    let former = Former { config: &present.config, devices: &present.devices };
    check_restrictions(tx, place, subject, former, &after.config, &after.devices)?;
    values::check_privileges_of(row.kind, &after.config)?;
    create::check_change(tx, who, &after).map(|_| after)
}

/// Returns an error that names the key with which the standby's administrator can allow a configuration.
pub(crate) fn check_restrictions(
    tx: &mut Tx<'_>,
    place: Place<'_>,
    subject: CheckedObject<'_>,
    former: Former<'_>,
    config: &Map,
    devices: &Devices,
) -> Result<()> {
    Policy::of(tx, place.who, place.project)?.check(|rules| {
        rules.check_change(subject, former, config, devices).map_err(|violation| {
            let key = violation.restriction;
            violation.at(format_args!("The standby's project has to allow it with \"{key}\""))
        })
    })
}

/// Stores a configuration that [`admit`] has returned. Its devices get ids from `device` on.
pub(crate) fn store(
    tx: &mut Tx<'_>,
    id: InstanceId,
    device: i64,
    saved: &Saved,
    description: &str,
) -> Result<()> {
    let present = expand::by_id(tx, id)?.row;
    let row = Instance { description: description.to_owned(), ..saved.applied_to(&present) };
    if row == present {
        return Ok(());
    }
    take_identities(tx, &row)?;

    let Expanded { mut row, devices, scope, .. } = expand::expand_all(tx, vec![row])?.remove(0);
    let holder = addresses::Recipient { id, node: row.node, scope };
    addresses::add(tx, &holder, &mut row.config, &devices)?;
    if row == present { Ok(()) } else { change::store(tx, device, &row) }
}

/// Returns the limit for the length of an arriving disk, or `None` for a container.
pub(crate) fn disk_limit(instance: &Expanded) -> Option<u64> {
    disk::limit(instance.row.kind, RootDisk::of(instance).length())
}

/// Gives a stopped instance of this member the root disk and the configuration of a snapshot.
pub(crate) async fn restore(ctx: &Context, row: &Instance, snapshot: &str) -> Result<()> {
    let place = Place { project: &row.project, who: &Caller::Daemon };
    let request = InstancePut { restore: snapshot.to_owned(), ..InstancePut::default() };
    let begun = snapshots::restore(ctx, place, &row.name, &request).await?;

    match ctx.operations.wait(begun.id, None).await?.err {
        error if error.is_empty() => Ok(()),
        error => Err(Error::invalid(error)),
    }
}

/// Copies the root disk of an instance of this member to a temporary instance.
pub async fn copy_for_drill(
    ctx: &Context,
    original: &Instance,
    id: InstanceId,
    request: InstancesPost,
    progress: &Progress,
) -> Result<()> {
    let place = Place { project: &original.project, who: &Caller::Daemon };
    let source = InstanceSource {
        source: original.name.clone(),
        instance_only: true,
        disk_volumes_mode: ROOT_ONLY.to_owned(),
        ..InstanceSource::default()
    };
    let found = copy::Wanted::parse(&source, &place)?.find(ctx, id, progress).await?;

    let draft = Draft { id, ..Draft::new(&place, request) };
    Box::pin(build(ctx, &draft, &Origin::Copy(Box::new(found)))).await
}

/// Removes the keys for which each site has its own values.
fn portable(mut config: Map) -> Map {
    exports::forget_host(&mut config);
    remove_state_keys(&mut config);
    keep_site_keys(&mut config, &Map::new());
    config.remove(IS_ISOLATED);
    config
}

/// Takes the UUID and the addresses of an instance away from other copies, such as that with its former name.
fn take_identities(tx: &mut Tx<'_>, row: &Instance) -> Result<()> {
    let is_unique = |key: &str| {
        Kind::of_volatile(key).is_some() || is_own_key(key) && key.ends_with(".address")
    };

    for other in instances::in_project(tx, &row.project)? {
        let is_taken = |(key, value): &(&String, &String)| {
            other.id != row.id && is_unique(key) && row.config.get(*key) == Some(*value)
        };
        for (key, _) in other.config.iter().filter(is_taken) {
            instances::delete_key(tx, other.id, key)?;
        }
    }
    Ok(())
}
