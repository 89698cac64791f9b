//! The room of a project for files outside of storage pools.
//!
//! On each member, these files together may be as large as `limits.disk`. They do not count towards the sum of the
//! volumes, because a project that uses its whole limit could then neither export an instance nor record any output.

use super::{project_limits, projects, shared};
use base::id::VolumeId;
use host::allowance::Folder;
use host::instance;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::projects::Project;
use lxd_member::db::tables::{instances, volumes};
use lxd_member::error::Result;
use shared_api::config::project::IMAGES;
use std::path::PathBuf;

pub use host::allowance::{Allowance, Bound};

/// The beginning of the names of files with recorded output.
pub const RECORDING: &str = "exec_";

/// The use of new files.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    /// Data that stays outside of the pools, or whose size in a pool is not known yet.
    Files,
    /// The data of a volume, which must fit beside the other volumes.
    Volume,
    /// An image, which must fit beside the volumes and the other images.
    Image,
    /// An image that has been admitted with the size in its catalogue.
    Offered { bytes: u64 },
}

/// Returns the limits for new files of a project on this member. Errors call their data `noun`.
pub async fn of(
    ctx: &Context,
    project: &str,
    noun: &'static str,
    purpose: Purpose,
) -> Result<Allowance> {
    let read = |tx: &mut Tx<'_>| {
        let project = purpose.owner(tx, project)?;
        let Some(limit) = project_limits::disk(&project) else { return Ok(None) };
        Ok(Some((
            project.id,
            limit,
            purpose.bound(tx, &project, limit)?,
            folders(ctx, tx, &project)?,
        )))
    };
    let found = match purpose {
        // Commands and exports need no quorum.
        Purpose::Files => ctx.db.read_local(read).await?,
        _ => ctx.db.read(read).await?,
    };
    let Some((id, limit, bound, folders)) = found else { return Ok(Allowance::new(noun)) };

    let account = shared::state(ctx).accounts.lock().entry(id).or_default().clone();
    account.update(limit, folders);
    Ok(Allowance::new(noun).within(bound).charged_to(account))
}

/// Returns the directory with the stored exports of an instance or volume.
pub fn exports_directory(ctx: &Context, id: VolumeId) -> PathBuf {
    ctx.dir.join("backups/instances").join(id.to_string())
}

impl Purpose {
    /// Returns the project whose limit applies.
    fn owner(self, tx: &mut Tx<'_>, project: &str) -> Result<Project> {
        match self {
            Self::Files | Self::Volume => projects::find(tx, project),
            Self::Image | Self::Offered { .. } => projects::owner(tx, project, IMAGES),
        }
    }

    fn bound(self, tx: &mut Tx<'_>, project: &Project, limit: u64) -> Result<Bound> {
        let used = match self {
            Self::Files => 0,
            Self::Volume => project_limits::resources(tx, project)?["disk"].1,
            Self::Image => project_limits::disk_with_images(tx, project)?,
            Self::Offered { bytes } => {
                return Ok(Bound { bytes, name: "the size in its catalogue" });
            }
        };
        Ok(Bound { bytes: limit.saturating_sub(used), name: "\"limits.disk\" of the project" })
    }
}

/// Returns the places of the stored exports and the recorded output of a project.
fn folders(ctx: &Context, tx: &mut Tx<'_>, project: &Project) -> Result<Vec<Folder>> {
    let exports = |id| Folder { path: exports_directory(ctx, id), prefix: "" };

    let mut all = Vec::new();
    for row in instances::in_project(tx, &project.name)? {
        all.push(exports(row.id.volume()));
        all.push(Folder { path: instance::records(&ctx.dir, row.id), prefix: RECORDING });
    }
    all.extend(volumes::in_project(tx, &project.name)?.into_iter().map(|row| exports(row.id)));
    Ok(all)
}
