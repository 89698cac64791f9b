//! The repository of a target, as this member uses it.

use super::catalog::{self, Entry, Listing};
use super::lineage::Lineage;
use super::manifest::{MANIFEST, Manifest};
use super::notices::Notice;
use super::{locks, targets, unchecked};
use base::id::RunId;
use host::restic::{self, Repository};
use lxd_member::context::Context;
use lxd_member::db::tables::backup_records::{self, Damage, Key, Run};
use lxd_member::db::tables::backup_targets::{self as table, Target};
use lxd_member::db::tables::projects;
use lxd_member::error::{Error, Kind, Result};
use lxd_resources::model::member::cluster_id;
use lxd_workloads::data::download::Inexact;
use shared_api::backups::Backup;
use shared_api::config::target::Settings;
use std::collections::HashMap;
use std::path::PathBuf;

/// One use of a repository.
#[derive(Clone)]
pub(super) struct Access {
    pub target: Target,
    pub settings: Settings,
    pub repository: Repository,
    pub run: Run,
    /// The problems of the downloads.
    pub inexact: Inexact,
}

impl Access {
    /// Like [`Self::of`], for the target with this name.
    pub(super) async fn open(ctx: &Context, name: &str) -> Result<Self> {
        Ok(Self::of(ctx, ctx.db.read(|tx| targets::find(tx, name)).await?))
    }

    /// Prepares a use of a target under a new run id. The repository is not contacted yet.
    pub(super) fn of(ctx: &Context, target: Target) -> Self {
        let settings = Settings::of(&target.config);
        let run = Run { node: ctx.node.id(), id: RunId::random() };
        let repository = Repository {
            url: target.url.clone(),
            secrets: target.secrets.clone(),
            region: settings.region.clone(),
            ca: settings.ca.clone(),
            upload: settings.upload,
            download: settings.download,
            directory: directory(ctx),
            hostname: locks::hostname(ctx, run),
            findings: restic::Findings::default(),
        };
        Self { target, settings, repository, run, inexact: Inexact::default() }
    }

    /// Returns the name of this run in the locks and snapshots of the repository.
    pub(super) fn run_name(&self) -> &str {
        &self.repository.hostname
    }

    /// Returns the backups that can be restored, oldest first. Those of a run in progress may still pass their checks.
    pub(super) async fn finished(&self, ctx: &Context) -> Result<Listing> {
        // The runs are read first, so a run that ends during the listing does not leave its mark on a backup.
        let running = unchecked::running_marks(ctx, self).await?;
        let mut all = self.list(ctx, &[]).await?;
        all.entries.retain(|entry| !entry.is_partial && !running.contains(&entry.run));
        Ok(all)
    }

    /// Returns the snapshots that a cluster has written with these tags, oldest first.
    pub(super) async fn list(&self, ctx: &Context, tags: &[String]) -> Result<Listing> {
        let has_whole_groups = !tags.iter().any(|tag| tag.starts_with("object="));
        let tags = [&[catalog::MARK.to_owned()], tags].concat();
        let found = self.repository.snapshots(&tags).await.map_err(|error| self.error(&error))?;

        // A mark precedes its snapshot, so flaws that are read after the listing cover all of it.
        let flaws = ctx.db.read(|tx| table::flaws(tx, self.target.id)).await?;
        let damage = self.damage(ctx).await?.unwrap_or_default();

        let notices = found.iter().filter_map(Notice::parse);
        let mut notices: HashMap<_, _> =
            notices.map(|notice| (notice.about.clone(), notice)).collect();

        let mut entries = Vec::from_iter(found.into_iter().filter_map(Entry::parse));
        let lineage = ctx.db.read(Lineage::read).await?;
        let projects = ctx.db.read(projects::list).await?;
        catalog::find_projects(&mut entries, &cluster_id(ctx), &projects, &lineage);

        for entry in &mut entries {
            entry.judge(notices.remove(&entry.backup.id), &flaws);
            if damage.backups.contains_key(&entry.backup.id) {
                "Its data in the repository is damaged".clone_into(&mut entry.backup.warning);
            }
        }

        if has_whole_groups {
            catalog::flag_incomplete_groups(&mut entries);
        }
        Ok(Listing { entries, lineage })
    }

    /// Returns the known damage of the repository.
    pub(super) async fn damage(&self, ctx: &Context) -> Result<Option<Damage>> {
        let key = Key::of_checks(self.target.id);
        Ok(ctx.db.read(|tx| backup_records::get(tx, key)).await?.damage)
    }

    /// Reads the description of a backup from the repository.
    pub(super) async fn manifest(&self, backup: &Backup) -> Result<Manifest> {
        let text = self.repository.read(&backup.id, &format!("/{MANIFEST}")).await;
        let text = text.map_err(|error| self.error(&error))?;

        serde_json::from_slice(&text).map_err(|error| {
            Error::invalid(format_args!("The backup has an invalid {MANIFEST}: {error}"))
        })
    }

    /// Converts an error of the repository. Only a lock makes it [`Kind::Busy`], and only an append-only server
    /// [`Kind::Forbidden`].
    pub(super) fn error(&self, error: &restic::Error) -> Error {
        let kind = match error {
            restic::Error::Locked(..) => Kind::Busy,
            restic::Error::AppendOnly => Kind::Forbidden,
            restic::Error::NoSuchFile => Kind::NotFound,
            _ => Kind::Invalid,
        };
        Error::new(kind, error).prefix(format_args!("Backup target \"{}\"", self.target.name))
    }
}

/// Deletes the temporary files of an earlier run of the daemon.
pub fn clean(ctx: &Context) {
    restic::clean(&directory(ctx));
}

fn directory(ctx: &Context) -> PathBuf {
    ctx.dir.join("restic")
}
