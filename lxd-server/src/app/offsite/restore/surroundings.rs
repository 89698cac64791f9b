//! The pools, profiles and volumes that a restored instance needs.

use super::Restore;
use crate::access::Caller;
use crate::app::model::locks::{files_lock, instance_lock, volume_lock};
use crate::app::model::projects::{self, DEFAULT, Place};
use crate::app::{profiles, volumes};
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::objects::POOLS;
use crate::db::tables::{
    backup_targets, policies, profiles as profile_table, volumes as volume_table,
};
use crate::error::{Error, Kind, Result};
use crate::jobs::{Job, Undo};
use base::id::{InstanceId, VolumeId};
use serde::{Deserialize, Serialize};
use shared_api::config::protect::{POLICY, TARGET};
use shared_api::config::{Devices, Map, device};
use shared_api::paths;
use shared_api::profiles::{Profile, ProfilesPost};

/// Deletes an object that a restore has created for an instance, unless something uses it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiscardRestored {
    pub(super) instance: InstanceId,
    pub(super) object: Created,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Created {
    Profile { project: String, name: String },
    Volume(VolumeId),
}

impl Undo for DiscardRestored {
    const NAME: &'static str = "discard restored object";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let (who, mut objects) =
            (&Caller::Daemon, vec![instance_lock(self.instance), files_lock(self.instance)]);
        if let Created::Volume(id) = self.object {
            objects.push(volume_lock(id));
        }
        // An interrupted creation or replacement ends first, because it decides whether the instance uses the object.
        ctx.jobs.run(ctx, "Ending restore", objects, async |_| Ok(())).await?;
        let deleted = match &self.object {
            Created::Profile { project, name } => {
                profiles::delete(&ctx.db, Place { project, who }, name).await.map(drop)
            }
            Created::Volume(id) => {
                let row = ctx.db.read(|tx| volume_table::by_id(tx, *id)).await?;
                let Some(row) = row.filter(|row| row.node == ctx.node.id()) else { return Ok(()) };
                let (project, pool, name) = (&row.project, &row.pool, &row.name);
                let subject = volumes::Subject { who, project, pool, kind: volumes::CUSTOM, name };
                Box::pin(volumes::delete(ctx, subject)).await
            }
        };
        match deleted {
            Err(error)
                if matches!(error.kind, Kind::Invalid | Kind::NotFound | Kind::Forbidden) =>
            {
                Ok(())
            }
            deleted => deleted,
        }
    }
}

impl Restore<'_> {
    /// Replaces missing backup targets in the keys of the instance and the volumes, because the repository may have been
    /// added under another name.
    pub(super) async fn retarget(&mut self) -> Result<()> {
        let (known, new) =
            (self.ctx.db.read(backup_targets::list).await?, &self.access.target.name);
        let described = self.manifest.instance.as_mut().and_then(|index| index.config.as_mut());
        let instance = described.and_then(|config| Some(&mut config.container.as_mut()?.config));
        let volumes = self.manifest.volumes.iter_mut().map(|saved| &mut saved.volume.config);
        for old in volumes.chain(instance).filter_map(|config| config.get_mut(TARGET)) {
            if known.iter().all(|target| target.name != *old) {
                self.notes.add(format!("Backup target \"{new}\" replaces the missing \"{old}\""));
                old.clone_from(new);
            }
        }
        Ok(())
    }

    /// Creates the profiles of the backup that the project lacks.
    pub(super) async fn create_profiles(
        &self,
        job: &mut Job,
        instance: InstanceId,
        saved: &[Profile],
    ) -> Result<()> {
        let (ctx, project) = (self.ctx, self.place.project);
        for profile in saved {
            let Profile { mut config, description, devices, name, .. } = profile.clone();
            let read = ctx.db.read(|tx| {
                let home = projects::home(tx, project)?.id;
                let is_missing = profile_table::id(tx, home, &name)?.is_none();
                is_missing
                    .then(|| Ok((with_pools(tx, project, &devices)?, dangling(tx, &config)?)))
                    .transpose()
            });
            let Some((devices, dangling)) = read.await? else { continue };
            for key in dangling {
                let value = config.remove(key).unwrap_or_default();
                self.notes.add(format!(
                    "Profile \"{name}\" has lost {key}, because \"{value}\" does not exist"
                ));
            }
            let object = Created::Profile { project: project.to_owned(), name: name.clone() };
            job.undo(&DiscardRestored { instance, object }).await?;
            let new = ProfilesPost { config, description, devices, name: name.clone() };
            let created = profiles::create(&ctx.db, self.place, new).await;
            let home = created.map_err(|error| {
                error.prefix(format_args!("Failed to restore profile \"{name}\""))
            })?;
            let source = projects::url(paths::profile(&name), &home);
            ctx.events.lifecycle_in(&home, "profile-created", source, self.place.who, None);
            self.notes.add(format!("Profile \"{name}\" was created from the backup"));
        }
        Ok(())
    }
}

pub(super) fn has_pool(tx: &mut Tx<'_>, name: &str) -> Result<bool> {
    Ok(POOLS.by_name(tx, name)?.is_some())
}

/// Returns the pool for data that was in the pool `former`. `wanted` is that of the request.
pub(super) fn pool(tx: &mut Tx<'_>, project: &str, wanted: &str, former: &str) -> Result<String> {
    if !wanted.is_empty() || has_pool(tx, former)? {
        return Ok(if wanted.is_empty() { former } else { wanted }.to_owned());
    }
    let home = projects::home(tx, project)?.id;
    let devices = profile_table::by_name(tx, home, DEFAULT)?.unwrap_or_default().devices;
    let pool = device::root(&devices).ok().and_then(|(_, root)| device::get(root, "pool"));
    pool.map(str::to_owned).ok_or_else(|| {
        Error::not_found(format_args!("Storage pool \"{former}\" not found; name another one"))
    })
}

/// Returns devices whose disks name pools that exist.
fn with_pools(tx: &mut Tx<'_>, project: &str, saved: &Devices) -> Result<Devices> {
    let mut devices = saved.clone();
    for (name, former) in device::pools(saved) {
        let pool = pool(tx, project, "", former)?;
        devices.entry(name.to_owned()).or_default().insert("pool".to_owned(), pool);
    }
    Ok(devices)
}

/// Returns the keys that name a policy or a target which this cluster lacks.
fn dangling(tx: &mut Tx<'_>, config: &Map) -> Result<Vec<&'static str>> {
    let policies = Vec::from_iter(policies::list(tx)?.into_iter().map(|policy| policy.name));
    let targets = Vec::from_iter(backup_targets::list(tx)?.into_iter().map(|target| target.name));
    let keys = [(POLICY, policies), (TARGET, targets)].into_iter();
    let keys =
        keys.filter(|(key, known)| config.get(*key).is_some_and(|name| !known.contains(name)));
    Ok(keys.map(|(key, _)| key).collect())
}
