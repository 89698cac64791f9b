//! Limits of projects: the number of their instances, and the sums of the limits that these instances have. Custom volumes
//! count towards `limits.disk`, and towards `limits.disk.pool.*` of their pool.

use super::expand::{self, Expanded};
use super::names;
use super::root_disk::RootDisk;
use host::storage::Pool;
use host::storage::volumes::{Quota, enforces_sizes};
use lxd_member::db::tables::images::{self, Image};
use lxd_member::db::tables::instances;
use lxd_member::db::tables::projects::{self, Project};
use lxd_member::db::tables::{project_sizes, volumes};
use lxd_member::db::{Database, Tx};
use lxd_member::error::{Error, Result};
use shared_api::config::project::{DATABASE, POOL_LIMIT, is_restricted};
use shared_api::config::{Devices, Effective, Map, device, machine};
use shared_api::instances::InstanceKind;
use shared_api::size::Size;
use std::collections::BTreeMap;

/// The limits for the number of instances, and the type that each one counts.
const COUNTED: [(&str, Option<InstanceKind>); 3] = [
    ("limits.instances", None),
    ("limits.containers", Some(InstanceKind::Container)),
    ("limits.virtual-machines", Some(InstanceKind::VirtualMachine)),
];
const DISK: &str = "limits.disk";
/// The limits for sums.
const SUMMED: [&str; 4] = ["limits.cpu", DISK, "limits.memory", "limits.processes"];

/// The limit and the usage of each resource, by name.
pub(crate) type Resources = BTreeMap<String, (Option<u64>, u64)>;

/// Instances with equal limits, of which only one is read.
struct Group {
    example: Expanded,
    count: u64,
}

/// Returns the limits of a project and the usage. Instances without a limit do not count towards the sums.
pub fn resources(tx: &mut Tx<'_>, project: &Project) -> Result<Resources> {
    let all = others(tx, project, "")?;
    let volumes = volumes::in_project(tx, &project.name)?;
    let counts = COUNTED.iter().map(|(key, kind)| (*key, count(&all, *kind)));
    let sums = summed(project).map(|key| {
        let own = all.iter().filter_map(|Group { example, count }| {
            Some(
                own_limit(example.row.kind, key, &example.config, &example.devices)?
                    .saturating_mul(*count),
            )
        });
        let counted = volumes.iter().filter(|volume| covers(key, &volume.pool));
        let more = counted.filter_map(|volume| limit(&volume.config, "size"));
        (key, own.chain(more).fold(0, u64::saturating_add))
    });
    let resource = |(key, usage): (&str, u64)| {
        let name = key.trim_start_matches("limits.").replacen("disk.pool.", "disk.", 1);
        (name, (limit(&project.config, key), usage))
    };
    Ok(counts.chain(sums).map(resource).collect())
}

/// Returns an error if the project has reached a limit for the number of its instances that applies to a new one.
pub fn check_count(tx: &mut Tx<'_>, project: &Project, new: InstanceKind) -> Result<()> {
    for (key, kind) in COUNTED {
        let Some(limit) = limit(&project.config, key) else { continue };
        if kind.is_none_or(|kind| kind == new) && instances::count(tx, project.id, kind)? >= limit {
            let kind = kind.map(|kind| format!(" of type \"{kind}\"")).unwrap_or_default();
            return Err(Error::forbidden(format_args!(
                "Reached maximum number of instances{kind} in project \"{}\"",
                project.name
            )));
        }
    }
    Ok(())
}

/// Returns an error for the instance of a restore test. It may exceed the limits, so it must stay where the test deletes it.
pub fn require_permanent(row: &instances::Instance) -> Result<()> {
    if names::is_of_restore_test(row.id.volume(), &row.name) {
        return Err(Error::invalid("The instance of a restore test cannot be renamed or moved"));
    }
    Ok(())
}

/// Returns an error if a new or changed instance exceeds a sum.
pub fn check_sums(
    tx: &mut Tx<'_>,
    project: &Project,
    kind: InstanceKind,
    name: &str,
    config: &Map,
    devices: &Devices,
) -> Result<()> {
    require_pool(project, root_pool(devices))?;

    let limits = summed(project).filter_map(|key| Some((key, limit(&project.config, key)?)));
    let limits: Vec<_> = limits.collect();
    if limits.is_empty() {
        return Ok(());
    }
    let others = others(tx, project, name)?;
    for (key, limit) in limits {
        let own = usage(project, kind, name, key, config, devices);
        let sum = own.and_then(|own| Ok(own.saturating_add(sum(tx, project, key, &others)?)));
        check_sum(project, key, limit, sum)?;
    }
    Ok(())
}

/// Returns an error if a project exceeds a limit with the new size of a custom volume, which is already stored in a pool.
pub fn check_disk(tx: &mut Tx<'_>, project: &Project, pool: &str) -> Result<()> {
    check_pool(tx, project, pool)?;
    check_stored(tx, project, DISK)
}

/// Like [`check_disk`], for a volume that comes from another pool of the project.
pub fn check_pool(tx: &mut Tx<'_>, project: &Project, pool: &str) -> Result<()> {
    require_pool(project, pool)?;
    check_stored(tx, project, &pool_key(pool))
}

/// Returns an error if a new volume with files could outgrow the limit of a restricted project in a pool of this host.
pub async fn require_enforced(db: &Database, project: &str, pool: &Pool) -> Result<()> {
    let found = db.read_local(|tx| projects::by_name(tx, project)).await?;
    let config = found.map(|found| found.config).unwrap_or_default();
    let name = pool.name.as_str();

    let key =
        [DISK.to_owned(), pool_key(name)].into_iter().find(|key| limit(&config, key).is_some());
    match key.filter(|_| is_restricted(&config) && !enforces_sizes(pool)) {
        Some(key) => Err(Error::forbidden(format_args!(
            "Storage pool \"{name}\" cannot enforce \"{key}\" of the restricted project \"{project}\", because its file system has no project quotas; use a pool of another driver"
        ))),
        None => Ok(()),
    }
}

/// Returns whether a project limits its disk space in all pools or in one.
pub fn limits_space(project: &Project) -> bool {
    let is_limit = |key: &String| key == DISK || key.starts_with(POOL_LIMIT);
    project
        .config
        .keys()
        .any(|key| is_limit(key) && limit(&project.config, key).is_some_and(|bytes| bytes > 0))
}

/// Returns whether a project has the limit 0 for a pool.
pub fn excludes(project: &Project, pool: &str) -> bool {
    limit(&project.config, &pool_key(pool)) == Some(0)
}

/// Returns an error if a new image does not fit into `limits.disk` beside the instances, volumes and images of a project.
///
/// The other checks ignore images, because a cached one would block all changes of a project that uses its whole limit.
pub(crate) fn check_image(tx: &mut Tx<'_>, project: &Project, new: &Image) -> Result<()> {
    let Some(limit) = limit(&project.config, DISK) else { return Ok(()) };
    if !images::by_prefix(tx, project.id, &new.fingerprint)?.is_empty() {
        return Ok(());
    }

    let sum = disk_with_images(tx, project)?.saturating_add(new.size.unsigned_abs());
    check_sum(project, DISK, limit, Ok(sum))
        .map_err(|error| error.prefix("The project has no room for the image"))
}

/// Returns an error if the objects of a project have reached `limits.database`.
pub async fn check_database(db: &Database, project: &str) -> Result<()> {
    let checked = db.read_local(|tx| {
        let Some(project) = projects::by_name(tx, project)? else { return Ok(()) };
        let value = Effective::project(&project.config).get(DATABASE);
        let limit = value.parse().map_or(u64::MAX, Size::bytes);
        if project_sizes::bytes(tx, &project)? < limit {
            return Ok(());
        }

        Err(Error::forbidden(format_args!(
            "Reached maximum aggregate value \"{value}\" for \"{DATABASE}\" in project \"{}\"; delete snapshots or other objects",
            project.name
        )))
    });
    checked.await
}

/// Returns `limits.disk` of a project, in bytes.
pub(crate) fn disk(project: &Project) -> Option<u64> {
    limit(&project.config, DISK)
}

/// Returns the bytes of the instances, volumes and images of a project.
pub(super) fn disk_with_images(tx: &mut Tx<'_>, project: &Project) -> Result<u64> {
    let (_, reserved) = resources(tx, project)?["disk"];
    let sizes = images::list(tx, project.id)?.into_iter().map(|image| image.size.unsigned_abs());
    Ok(sizes.fold(reserved, u64::saturating_add))
}

/// Returns the sizes that apply to a new volume of a project, whose own size is `volume`.
pub fn quota(tx: &mut Tx<'_>, project: &str, pool: &str, volume: Option<u64>) -> Result<Quota> {
    let project = projects::by_name(tx, project)?;
    let config = project.map(|project| project.config).unwrap_or_default();

    let limits = [limit(&config, DISK), limit(&config, &pool_key(pool))];
    Ok(Quota { volume, project: limits.into_iter().flatten().min() })
}

fn check_stored(tx: &mut Tx<'_>, project: &Project, key: &str) -> Result<()> {
    let Some(limit) = limit(&project.config, key) else { return Ok(()) };
    let all = others(tx, project, "")?;
    let sum = sum(tx, project, key, &all);
    check_sum(project, key, limit, sum)
}

fn check_sum(project: &Project, key: &str, limit: u64, sum: Result<u64>) -> Result<()> {
    if sum.map_err(|error| error.prefix("Failed getting usage of project entities"))? > limit {
        return Err(Error::forbidden(format_args!(
            "Reached maximum aggregate value \"{}\" for \"{key}\" in project \"{}\"",
            project.config[key], project.name
        )));
    }
    Ok(())
}

/// Returns an error if a changed limit of a project is lower than the present usage.
pub fn check_change(tx: &mut Tx<'_>, old: &Map, new: &Project) -> Result<()> {
    let changed =
        |key: &str| limit(&new.config, key).filter(|_| old.get(key) != new.config.get(key));
    if !COUNTED.iter().map(|(key, _)| *key).chain(summed(new)).any(|key| changed(key).is_some()) {
        return Ok(());
    }
    let all = others(tx, new, "")?;
    for (key, kind) in COUNTED {
        let present = count(&all, kind);
        if changed(key).is_some_and(|limit| limit < present) {
            // LXD's texts differ in this way.
            let (quoted, kind) = match kind {
                None => (key.to_owned(), "total instances".to_owned()),
                Some(kind) => (format!("\"{key}\""), format!("instances of type {kind}")),
            };
            return Err(Error::invalid(format_args!(
                "Can't change {quoted} in project \"{0}\": \"{key}\" is too low: there currently are {1} {kind} in \
                 project \"{0}\"",
                new.name, present
            )));
        }
    }
    for key in summed(new) {
        let Some(limit) = changed(key) else { continue };
        let sum = sum(tx, new, key, &all)?;
        if sum > limit {
            let is_size = is_disk(key) || key == "limits.memory";
            let sum = Size::from_bytes(sum)
                .filter(|_| is_size)
                .map_or(sum.to_string(), |sum| sum.rounded(1));
            return Err(Error::invalid(format_args!(
                "\"{key}\" is too low: current total is \"{sum}\""
            )));
        }
    }
    Ok(())
}

/// Returns the instances of a project without one of them. Unfinished ones count, too.
fn others(tx: &mut Tx<'_>, project: &Project, name: &str) -> Result<Vec<Group>> {
    let counts = instances::count_by_limits(tx, project.id, name)?;
    let rows = instances::by_ids(tx, &counts.keys().copied().collect(), None)?;

    let examples = expand::expand_all(tx, rows)?.into_iter();
    Ok(examples.map(|example| Group { count: counts[&example.row.id], example }).collect())
}

fn count(groups: &[Group], kind: Option<InstanceKind>) -> u64 {
    let is_counted = |group: &&Group| kind.is_none_or(|kind| kind == group.example.row.kind);
    groups.iter().filter(is_counted).map(|group| group.count).sum()
}

fn sum(tx: &mut Tx<'_>, project: &Project, key: &str, groups: &[Group]) -> Result<u64> {
    let mut sum = 0_u64;
    for Group { example, count } in groups {
        let each = usage(
            project,
            example.row.kind,
            &example.row.name,
            key,
            &example.config,
            &example.devices,
        )?;
        sum = sum.saturating_add(each.saturating_mul(*count));
    }

    let volumes = if is_disk(key) { volume_sizes(tx, project, key)? } else { Vec::new() };
    volumes.into_iter().try_fold(sum, |sum, (name, size)| {
        let missing = format_args!(
            "Custom volume \"{name}\" in project \"{}\" has no \"size\" config set",
            project.name
        );
        Ok(sum.saturating_add(size.ok_or_else(|| Error::invalid(missing))?))
    })
}

/// Returns the names of the custom volumes that count towards a limit, and their sizes. Unfinished ones count, too.
fn volume_sizes(
    tx: &mut Tx<'_>,
    project: &Project,
    key: &str,
) -> Result<Vec<(String, Option<u64>)>> {
    let all = volumes::in_project(tx, &project.name)?.into_iter();
    let counted = all.filter(|volume| covers(key, &volume.pool));
    Ok(counted.map(|volume| (volume.name, limit(&volume.config, "size"))).collect())
}

/// Returns the limit that an instance has. Without one, it could use more than the project may.
fn usage(
    project: &Project,
    kind: InstanceKind,
    name: &str,
    key: &str,
    config: &Map,
    devices: &Devices,
) -> Result<u64> {
    let own = own_limit(kind, key, config, devices);
    own.ok_or_else(|| {
        let instance = format!("nstance \"{name}\" in project \"{}\"", project.name);
        Error::invalid(match device::get(config, key) {
            _ if is_disk(key) => format!(
                "I{instance} has no \"size\" config set on the root device either directly or via a profile"
            ),
            None => format!("I{instance} has no \"{key}\" config, either directly or via a profile"),
            Some(_) => format!("Failed parsing \"{key}\" for i{instance}"),
        })
    })
}

fn own_limit(kind: InstanceKind, key: &str, config: &Map, devices: &Devices) -> Option<u64> {
    match key {
        _ if covers(key, root_pool(devices)) => RootDisk::new(kind, config, devices).reserved(),
        _ if is_disk(key) => Some(0),
        _ if machine::applies(kind, key) => limit(config, key),
        _ => Some(0),
    }
}

/// Returns the limits for sums, including those that a project has for single pools.
fn summed(project: &Project) -> impl Iterator<Item = &str> {
    let pools = project.config.keys().map(String::as_str).filter(|key| key.starts_with(POOL_LIMIT));
    SUMMED.into_iter().chain(pools)
}

fn is_disk(key: &str) -> bool {
    key == DISK || key.starts_with(POOL_LIMIT)
}

/// Returns whether the volumes in a pool count towards a limit.
fn covers(key: &str, pool: &str) -> bool {
    key == DISK || key.strip_prefix(POOL_LIMIT) == Some(pool)
}

fn pool_key(pool: &str) -> String {
    format!("{POOL_LIMIT}{pool}")
}

/// Returns the pool of the root disk, or an empty text.
pub fn root_pool(devices: &Devices) -> &str {
    device::root(devices).ok().and_then(|(_, root)| device::get(root, "pool")).unwrap_or_default()
}

fn require_pool(project: &Project, pool: &str) -> Result<()> {
    if excludes(project, pool) {
        return Err(Error::forbidden(format_args!(
            "Project \"{}\" cannot use storage pool \"{pool}\", because \"{POOL_LIMIT}{pool}\" is 0",
            project.name
        )));
    }
    Ok(())
}

/// Returns a limit, which is a number or a size.
fn limit(config: &Map, key: &str) -> Option<u64> {
    device::get(config, key)?.parse().ok().map(Size::bytes)
}
