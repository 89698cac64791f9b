//! Candidates from the backups in a target, whose instances and volumes may no longer exist.

use shared_api::backups::{Backup, File, FileKind, FilesPost, Kind, Selector, Subject};
use shared_api::paths;

use super::names::{Names, REPOSITORY_TIMEOUT};
use super::{Candidates, described, plain};
use crate::commands::backup::short_id;

impl Names<'_> {
    /// Returns the backups in the target. If the line names an instance or volume, only its backups are returned.
    pub(super) fn backups(&self) -> anyhow::Result<Vec<Backup>> {
        let client = self.client()?;
        let url = client.in_project(&self.fill(paths::TARGET_BACKUPS)?, &[]);
        let mut backups: Vec<Backup> = self.wait(REPOSITORY_TIMEOUT, client.get(&url))?;

        if let Some(wanted) = self.backup_subject() {
            backups.retain(|backup| {
                let subject = backup.current_subject();
                subject.pool == wanted.pool && subject.name == wanted.name
            });
        }
        Ok(backups)
    }

    pub(super) fn backup_ids(&self) -> anyhow::Result<Candidates> {
        let candidate = |backup: Backup| {
            let description = format!("{} {}", backup.current_subject().name, backup.created_at);
            described(short_id(&backup.id), &description)
        };
        Ok(self.backups()?.into_iter().map(candidate).collect())
    }

    pub(super) fn backup_instances(&self) -> anyhow::Result<Candidates> {
        Ok(plain(self.backup_subjects(Kind::Instance)?.into_iter().map(|instance| instance.name)))
    }

    pub(super) fn backup_volumes(&self) -> anyhow::Result<Candidates> {
        let volumes = self.backup_subjects(Kind::Volume)?;
        Ok(plain(volumes.iter().map(|volume| format!("{}/{}", volume.pool, volume.name))))
    }

    /// Returns the files in the backup that `--id` names, or else in the newest one.
    pub(super) fn backup_files(&self, current: &str) -> anyhow::Result<Candidates> {
        let Some(subject) = self.backup_subject() else { return Ok(Vec::new()) };
        let id = self.line.option("id").unwrap_or_default().to_owned();
        let cluster = self.line.option("cluster").unwrap_or_default().to_owned();
        let source = Selector { subject, id, cluster, at: None };
        let (directory, _) = current.rsplit_once('/').unwrap_or_default();
        let path = format!("/{}", directory.trim_start_matches('/'));
        let request = FilesPost { source, path, recursive: false };

        let client = self.client()?;
        let url = client.in_project(&self.fill(paths::TARGET_FILES)?, &[]);
        let files: Option<Vec<File>> =
            self.wait(REPOSITORY_TIMEOUT, client.post(&url, &request))?;

        let inside = files.into_iter().flatten().filter(|file| file.path != request.path);
        Ok(plain(inside.map(|file| match file.kind {
            FileKind::Directory => format!("{}/", file.path),
            _ => file.path,
        })))
    }

    fn backup_subjects(&self, kind: Kind) -> anyhow::Result<Vec<Subject>> {
        let backups = self.backups()?;
        let subjects = backups.iter().map(Backup::current_subject);
        Ok(subjects.filter(|subject| subject.kind == kind).cloned().collect())
    }

    /// Returns the instance or volume that the line names.
    fn backup_subject(&self) -> Option<Subject> {
        let Some(volume) = self.line.option("volume") else {
            let name = self.line.argument("instance")?.to_owned();
            return Some(Subject { kind: Kind::Instance, name, ..Subject::default() });
        };
        let (pool, name) = volume.split_once('/')?;
        Some(Subject {
            kind: Kind::Volume,
            pool: pool.to_owned(),
            name: name.to_owned(),
            ..Subject::default()
        })
    }
}
