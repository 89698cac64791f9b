//! Copies and moves of instances to other remotes.

use anyhow::{Context as _, anyhow, bail, ensure};
use reqwest::Response;
use serde::de::IgnoredAny;
use serde_json::json;
use shared_api::config::instance::APPLY_TEMPLATE;
use shared_api::config::{Effective, device, setting, start_protection};
use shared_api::exports::Overrides;
use shared_api::instances::{
    Instance, InstancePost, InstancePut, InstanceStatePut, InstancesPost, ROOT_ONLY,
};
use shared_api::migration::{Peer, ReceivedVolume, VOLUMES};
use shared_api::operations::StatusCode;
use shared_api::volumes::{CUSTOM, ISO, Volume};
use shared_api::{extensions, paths};

use super::state;
use crate::client::migration::{Mode, Side, can_migrate, migrate};
use crate::client::{Client, Tagged, Upload, is_missing};
use crate::commands::exports::{Backup, Exported, Format};
use crate::context;
use crate::ui::Ui;

/// The copy of an instance or snapshot on another remote.
pub(super) struct Transfer<'a> {
    pub(super) source: &'a Client,
    /// `instance` or `instance/snapshot`.
    pub(super) name: &'a str,
    /// The configuration of the original.
    pub(super) original: InstancePut,
    /// A client for the project of the copy.
    pub(super) target: &'a Client,
    pub(super) member: Option<&'a str>,
    /// The request for the copy. Its source only has the options.
    pub(super) request: InstancesPost,
    /// The values of `--device`, which the request already contains.
    pub(super) options: &'a [String],
    pub(super) mode: Option<Mode>,
}

/// The way in which the data reaches the other remote.
#[derive(Clone, Copy)]
enum Route {
    /// The client passes on an export without volumes.
    Export,
    /// The servers send it to each other.
    Migration { has_volumes: bool },
}

impl Transfer<'_> {
    /// Creates or refreshes the copy.
    pub(super) async fn copy(&self) -> anyhow::Result<()> {
        self.send(self.route().await?).await.map(drop)
    }

    /// Creates or refreshes the copy. Returns the volumes that the other remote has created for it.
    async fn send(&self, route: Route) -> anyhow::Result<Vec<ReceivedVolume>> {
        let Route::Migration { has_volumes } = route else {
            return self.export_and_import().await.map(|()| Vec::new());
        };

        let instance_only = self.request.source.instance_only;
        let offer = |target: Option<Peer>| {
            json!(InstancePost {
                migration: true,
                live: Some(false),
                instance_only,
                target,
                ..InstancePost::default()
            })
        };
        let path = match self.name.split_once('/') {
            Some((instance, snapshot)) => paths::instance_snapshot(instance, snapshot),
            None => paths::instance(self.name),
        };
        let path = self.source.in_project(&path, &[]);
        let sender = Side { client: self.source, path, request: &offer };
        let create = |peer: Option<Peer>| {
            let mut source = self.request.source.clone().sent_by(peer);
            let has_disks = device::volumes(&self.request.instance.devices).next().is_some();
            if has_disks && !has_volumes && source.disk_volumes_mode.is_empty() {
                ROOT_ONLY.clone_into(&mut source.disk_volumes_mode);
            }
            json!(InstancesPost { source, ..self.request.clone() })
        };
        let receiver = Side { client: self.target, path: self.collection(), request: &create };

        let end = migrate(&sender, &receiver, self.mode).await?;
        let listed = end.and_then(|end| end.metadata?.remove(VOLUMES));
        Ok(listed.map(serde_json::from_value).transpose()?.unwrap_or_default())
    }

    /// Creates the copy, and deletes the original. A running instance stops for that, and starts at its new place. If
    /// anything fails, it continues at the old one.
    pub(super) async fn relocate(&self, ui: &Ui, found: &Instance) -> anyhow::Result<()> {
        let config = Effective::instance(&found.expanded_config);
        ensure!(
            !config.is_on(setting::instance::SECURITY_PROTECTION_DELETE),
            "Instance is protected"
        );
        let backups = self.source.in_project(&paths::instance_backups(self.name), &[]);
        ensure!(
            self.source.get::<Vec<String>>(&backups).await?.is_empty(),
            "Stored backups cannot move to another remote; delete those of the instance first"
        );

        let route = self.route().await?;
        let received = match found.status_code {
            StatusCode::Stopped => self.send(route).await?,
            _ => self.send_running(route, found).await?,
        };

        let path = self.source.in_project(&paths::instance(self.name), &[]);
        let deleted = self.source.run_delete(&path).await;
        deleted.context("The instance was copied, but the original was not deleted")?;

        for ReceivedVolume { original, .. } in received {
            ui.remark(format_args!(
                "The volume {original} was copied; delete its original with \"lxc storage volume delete\""
            ))?;
        }
        Ok(())
    }

    /// Stops the original, and starts its copy. If that fails, the original starts again.
    async fn send_running(
        &self,
        route: Route,
        found: &Instance,
    ) -> anyhow::Result<Vec<ReceivedVolume>> {
        ensure!(!found.ephemeral, "An ephemeral instance would be deleted when it stops; copy it");
        start_protection::check_restart(&found.expanded_config)?;
        self.require_vacant().await?;

        // LXD also accepts a negative timeout.
        let config = Effective::instance(&found.expanded_config);
        let key = setting::instance::BOOT_HOST_SHUTDOWN_TIMEOUT;
        let timeout = config.get(key.name).parse().or_else(|_| config.parsed(key).try_into())?;
        let stop = InstanceStatePut { timeout, ..action("stop") };
        let stopped = state::put(self.source, self.name, &stop).await;
        stopped.context("Stopping the instance failed")?;

        let error = match self.send_and_start(route).await {
            Ok(received) => return Ok(received),
            Err(error) => error,
        };
        Err(match state::put(self.source, self.name, &action("start")).await {
            Ok(_) => error,
            Err(again) => error.context(format!("The instance stays stopped ({again})")),
        })
    }

    async fn send_and_start(&self, route: Route) -> anyhow::Result<Vec<ReceivedVolume>> {
        let received = self.send(route).await?;
        if let Err(error) = state::put(self.target, &self.request.name, &action("start")).await {
            self.delete_copy(&received).await?;
            return Err(error.context("The instance does not start at its new place"));
        }
        Ok(received)
    }

    /// Deletes a new copy together with the volumes that it has received.
    async fn delete_copy(&self, received: &[ReceivedVolume]) -> anyhow::Result<()> {
        let copy: Instance = self.target.get(&self.path()).await?;
        self.target.run_delete(&self.path()).await?;

        for ReceivedVolume { pool, name, .. } in received {
            self.target.delete(&volume_path(self.target, &copy, pool, name)).await?;
        }
        Ok(())
    }

    /// Passes a backup from one server to the other, which also works with LXD.
    async fn export_and_import(&self) -> anyhow::Result<()> {
        ensure!(
            !self.name.contains('/'),
            "Snapshots cannot be copied from or to LXD; copy the snapshot to an instance first"
        );
        self.require_vacant().await?;
        let overrides = self.overrides();
        let applies_them = self.target.supports(extensions::BACKUP_STREAMS).await?;
        let import = async |file: Response| {
            let mut upload = Upload::relay(file).named(&self.request.name);
            let root = device::root(&overrides.devices).ok();
            if let Some(pool) = root.and_then(|(_, root)| device::get(root, "pool")) {
                upload = upload.in_pool(pool);
            }
            if applies_them {
                upload = upload.header(Overrides::HEADER, overrides.encode());
            }
            let answer =
                self.target.upload(&self.collection(), &upload, "Copying the instance").await?;
            self.target.finish(&answer).await.map(drop)
        };
        let subject = Exported::Instance(self.name);
        let has_snapshots = !self.request.source.instance_only;
        // A server that only takes backups would ignore the volumes in one.
        let has_volumes = self.source.supports(extensions::EXPORT_VOLUMES).await?;
        let disk_volumes = if has_volumes { ROOT_ONLY } else { "" };
        let format = Format::plain();
        let backup = Backup { client: self.source, subject, has_snapshots, disk_volumes, format };
        backup.receive(import).await?;
        if applies_them || overrides == Overrides::default() {
            return Ok(());
        }
        let Tagged::<Instance> { value, etag } = self.target.get_tagged(&self.path()).await?;
        let inherited = value.expanded_devices.clone();
        let mut instance = InstancePut::from(value);
        overrides.apply(&mut instance, &inherited);
        let changed = self.target.put(&self.path(), &etag, &instance).await;
        if changed.is_err() {
            self.target.run_delete(&self.path()).await?;
        }
        changed
    }

    /// Returns the differences between the copy and a backup of the original.
    fn overrides(&self) -> Overrides {
        let mut overrides = Overrides::between(&self.original, &self.request.instance);
        overrides.choose_volumes(&self.request.instance.devices);

        // These keys describe the owners of the files in the backup.
        let describes_files = |key: &str| key.starts_with("volatile.") && key.contains("idmap");
        overrides.config.retain(|key, _| !describes_files(key));
        if overrides.config.contains_key("volatile.uuid") {
            overrides.config.insert(APPLY_TEMPLATE.to_owned(), "copy".to_owned());
        }
        overrides
    }

    /// Returns the disks with their pools and volumes, unless the user has chosen a volume of the other remote for them.
    fn open_disks(&self) -> Vec<(&str, &str, &str)> {
        let mut open = Vec::from_iter(device::volumes(&self.request.instance.devices));
        open.retain(|(disk, ..)| {
            !self.options.iter().any(|option| option.starts_with(&format!("{disk},source=")))
        });
        open
    }

    /// Returns the route that both servers support.
    ///
    /// # Errors
    /// The copy would get a volume of the other remote only because of its name.
    async fn route(&self) -> anyhow::Result<Route> {
        let can_migrate = can_migrate(self.source, self.target).await?;
        let has_volumes = self.check_volumes(can_migrate).await?;
        Ok(if can_migrate { Route::Migration { has_volumes } } else { Route::Export })
    }

    /// Returns whether a new copy receives the volumes of open disks, or an error for the first one that stays.
    async fn check_volumes(&self, can_migrate: bool) -> anyhow::Result<bool> {
        let mut open = self.open_disks();
        if open.is_empty() {
            return Ok(false);
        }

        if self.request.source.refresh {
            match self.target.get::<Instance>(&self.path()).await {
                Err(error) if is_missing(&error) => {}
                copy => {
                    let kept = copy?.devices;
                    open.retain(|(disk, ..)| device::volumes(&kept).all(|own| own.0 != *disk));
                    return open.first().map_or(Ok(false), |disk| Err(self.stays(*disk)));
                }
            }
        }

        // The other server cannot tell a chosen volume with the name of the original from one that travels.
        let has_namesake = device::volumes(&self.request.instance.devices).any(|disk| {
            !open.contains(&disk) && device::volumes(&self.original.devices).any(|old| old == disk)
        });
        if has_namesake
            || self.name.contains('/')
            || self.request.source.disk_volumes_mode == ROOT_ONLY
            || !can_migrate
        {
            return Err(self.stays(open[0]));
        }

        let path = self.source.in_project(&paths::instance(self.name), &[]);
        let original: Instance = self.source.get(&path).await?;
        for disk in open {
            let own = device::volumes(&original.expanded_devices).find(|own| own.0 == disk.0);
            let (_, pool, name) = own.ok_or_else(|| self.stays(disk))?;

            let volume: Volume =
                self.source.get(&volume_path(self.source, &original, pool, name)).await?;
            let users = volume.used_by.iter().filter(|url| url.starts_with(paths::INSTANCES));
            if volume.content_type == ISO || users.count() > 1 {
                return Err(self.stays(disk));
            }
        }
        Ok(true)
    }

    /// Returns the error for a disk whose volume does not travel.
    fn stays(&self, (disk, pool, volume): (&str, &str, &str)) -> anyhow::Error {
        let source = device::get(&self.request.instance.devices[disk], "source").unwrap_or(volume);
        anyhow!(
            "The volume {pool}/{volume} does not go to the other remote with its instance. Copy it with \
             \"lxc storage volume copy\" and add --device {disk},source={source}, or leave it out with \
             --device {disk},type=none"
        )
    }

    /// Returns an error if the name of the copy is in use, before the original is stopped or exported in vain.
    async fn require_vacant(&self) -> anyhow::Result<()> {
        match self.target.get::<IgnoredAny>(&self.path()).await {
            Err(error) if is_missing(&error) => Ok(()),
            Err(error) => Err(error),
            Ok(_) if self.request.source.refresh => {
                bail!("Copies cannot be refreshed from or to LXD")
            }
            Ok(_) => bail!("Instance \"{}\" already exists", self.request.name),
        }
    }

    fn collection(&self) -> String {
        self.target.in_project(paths::INSTANCES, &context::target(self.member))
    }

    fn path(&self) -> String {
        self.target.in_project(&paths::instance(&self.request.name), &[])
    }
}

/// Returns the path of a volume on the member of an instance.
fn volume_path(client: &Client, instance: &Instance, pool: &str, name: &str) -> String {
    let member = Some(instance.location.as_str()).filter(|member| *member != "none");
    client.in_project(&paths::storage_volume(pool, CUSTOM, name), &context::target(member))
}

/// Returns the request for a change of an instance's state.
pub(super) fn action(name: &str) -> InstanceStatePut {
    InstanceStatePut { action: name.to_owned(), ..InstanceStatePut::default() }
}
