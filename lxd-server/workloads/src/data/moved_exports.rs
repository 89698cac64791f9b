//! The stored backups of an instance or custom volume, which its new member fetches during a move.

use super::exports::{self, directory};
use base::id::VolumeId;
use host::allowance::Allowance;
use host::path::Directory;
use lxd_member::context::Context;
use lxd_member::db::tables::volumes::{Kind, Volume};
use lxd_member::error::{ErrorContext, Result};
use lxd_member::peers::Method;
use lxd_member::peers::lookup::OtherMember;
use lxd_resources::model::errors::host_error;
use shared_api::exports::{InstanceBackup, VolumeBackup};
use shared_api::paths;
use std::fs;
use std::path::Path;

/// Stores the backups of a moving volume on this host, as those of the volume `to`. `owner` is `None` for this member.
pub(super) async fn fetch(
    ctx: &Context,
    volume: &Volume,
    owner: Option<&OtherMember>,
    to: VolumeId,
    allowance: &Allowance,
) -> Result<()> {
    match owner {
        Some(member) => OldMember { member, volume, allowance }.fetch(ctx, to).await,
        None if volume.id == to => Ok(()),
        None => link(ctx, volume.id, to).await,
    }
}

/// The member with the backups of a moving instance or volume. They are read through its public API.
struct OldMember<'a> {
    member: &'a OtherMember,
    volume: &'a Volume,
    allowance: &'a Allowance,
}

impl OldMember<'_> {
    async fn fetch(&self, ctx: &Context, id: VolumeId) -> Result<()> {
        for backup in self.list().await? {
            let write = async |new: &Path| self.download(&backup, &new.join("backup")).await;
            let stored = keep(ctx, id, &backup, write).await;
            stored.map_err(|error| error.prefix(format_args!("Backup \"{}\"", backup.name)))?;
        }
        Ok(())
    }

    async fn list(&self) -> Result<Vec<InstanceBackup>> {
        let remote = &self.member.remote;
        let Volume { kind, pool, name, .. } = self.volume;
        if *kind == Kind::Container {
            return remote.get(&self.url(&paths::instance_backups(name))).await;
        }

        let url = self.url(&paths::storage_volume_backups(pool, name));
        let stored = |backup: VolumeBackup| InstanceBackup {
            name: backup.name,
            created_at: backup.created_at,
            expires_at: backup.expires_at,
            instance_only: backup.volume_only,
            container_only: backup.volume_only,
            optimized_storage: backup.optimized_storage,
        };
        Ok(remote.get::<Vec<VolumeBackup>>(&url).await?.into_iter().map(stored).collect())
    }

    async fn download(&self, backup: &InstanceBackup, file: &Path) -> Result<()> {
        let Volume { kind, pool, name, .. } = self.volume;
        let url = self.url(&match kind {
            Kind::Custom => paths::storage_volume_backup_export(pool, name, &backup.name),
            Kind::Container => paths::instance_backup_export(name, &backup.name),
        });
        let remote = &self.member.remote;
        let sent = remote.forward(Method::GET, &url, Default::default(), Default::default());
        let response = sent.await.map_err(|reason| reason.at(&remote.address))?;
        let response = response.error_for_status().context("copy the backup")?;

        let mut file = self.allowance.create(file).await.map_err(host_error)?;
        let saved = file.copy(Box::pin(response.bytes_stream())).await;
        saved.map(drop).map_err(host_error)
    }

    fn url(&self, path: &str) -> String {
        let mut query = vec![("project", self.volume.project.as_str()), ("recursion", "1")];
        if self.volume.kind == Kind::Custom {
            // Other members can have volumes with the same name.
            query.push(("target", &self.member.name));
        }
        paths::with_query(path, &query)
    }
}

/// Gives the backups of a volume of this host to another one as well.
async fn link(ctx: &Context, from: VolumeId, to: VolumeId) -> Result<()> {
    for backup in exports::list(ctx, from)? {
        let file = directory(ctx, from).entry(&backup.name).join("backup");
        let write =
            async |new: &Path| fs::hard_link(&file, new.join("backup")).context("copy the backup");
        keep(ctx, to, &backup, write).await?;
    }
    Ok(())
}

async fn keep(
    ctx: &Context,
    id: VolumeId,
    backup: &InstanceBackup,
    write: impl AsyncFnOnce(&Path) -> Result<()>,
) -> Result<()> {
    exports::check_name(&backup.name)?;
    let directory = directory(ctx, id);
    fs::create_dir_all(&directory).context("create the directory of backups")?;
    if exports::list(ctx, id)?.contains(backup) {
        return Ok(());
    }
    exports::store(ctx, id, backup, write).await
}
