//! The commands that add devices to QEMU and release their resources.

use std::fs::File;
use std::io::{ErrorKind, Result};
use std::path::PathBuf;
use std::time::Duration;

use containers::Tap;
use serde_json::{Value, json};
use tokio::process::Child;

use super::bitmaps::Bitmaps;
use super::qmp::Qmp;
use super::services;
use crate::process;
use crate::spec::{Bus, Device, Disk, Medium, Nic, Share, Slot};

/// The attempts to delete a backend, and the pause between them. QEMU frees a removed device in the background.
const RELEASE_ATTEMPTS: usize = 100;
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// A device of QEMU with the resources behind it.
pub(super) struct Plugged {
    pub device: Device,
    /// The id of the device and of its backend.
    pub id: String,
    pub slot: Slot,
    /// Whether the device gets its place in the boot order. Later ones would find it taken.
    pub is_bootable: bool,
    /// The commands that delete its backends, in the order of their creation.
    undo: Vec<Undo>,
    /// The file of a writable disk.
    pub file: Option<DiskFile>,
    _tap: Option<Tap>,
    _server: Option<Child>,
}

struct Undo {
    command: &'static str,
    arguments: Value,
}

pub(super) struct DiskFile {
    pub file: File,
    /// The path on the host.
    pub source: PathBuf,
    /// The size that the guest knows.
    pub bytes: u64,
    pub bitmaps: Bitmaps,
}

impl Plugged {
    pub(super) fn new(device: Device, slot: Slot) -> Self {
        let id = format!("lxd{}", slot.number);
        Self {
            device,
            id,
            slot,
            is_bootable: false,
            undo: Vec::new(),
            file: None,
            _tap: None,
            _server: None,
        }
    }

    /// Adds the device. After an error, the caller releases it.
    pub(super) async fn attach(&mut self, qmp: &mut Qmp, file: Option<&File>) -> Result<()> {
        match self.device.clone() {
            Device::Disk(disk) => {
                self.add_file(qmp, &disk, file.ok_or(ErrorKind::InvalidInput)?).await?;
                self.add_disk(qmp, &disk).await
            }
            Device::Nic(nic) => self.add_nic(qmp, &nic).await,
            Device::Share(share) => self.add_share(qmp, &share).await,
        }
    }

    /// Notifies the guest if the file of a disk has grown.
    pub(super) async fn resize(&mut self, qmp: &mut Qmp) -> Result<()> {
        let Some(DiskFile { file, bytes, .. }) = &mut self.file else { return Ok(()) };
        let size = file.metadata()?.len();
        if size > *bytes {
            qmp.call("block_resize", json!({"node-name": self.id, "size": size})).await?;
            *bytes = size;
        }
        Ok(())
    }

    /// Deletes the backends of a device that the guest no longer has.
    pub(super) async fn release(self, qmp: &mut Qmp) {
        for Undo { command, arguments } in self.undo.iter().rev() {
            for attempt in 1..=RELEASE_ATTEMPTS {
                match qmp.call(command, arguments.clone()).await {
                    Ok(_) => break,
                    Err(error) if attempt == RELEASE_ATTEMPTS => process::report(error),
                    Err(_) => tokio::time::sleep(RELEASE_PAUSE).await,
                }
            }
        }
    }

    async fn add_file(&mut self, qmp: &mut Qmp, disk: &Disk, file: &File) -> Result<()> {
        qmp.pass(file)?;
        let set = qmp.run("add-fd").await?["fdset-id"].clone();
        let found = file.metadata()?;

        // Snapshots and replicas read the file through the page cache, so QEMU must not bypass it.
        let node = json!({
            "driver": if found.is_file() { "file" } else { "host_device" },
            "node-name": self.id,
            "filename": format!("/dev/fdset/{set}"),
            "read-only": !disk.medium.is_writable(),
            "discard": "unmap",
            "drop-cache": false,
        });
        let added = qmp.call("blockdev-add", node).await;
        qmp.call("remove-fd", json!({"fdset-id": set})).await?;
        added?;

        self.undo.push(Undo { command: "blockdev-del", arguments: json!({"node-name": self.id}) });
        if disk.medium.is_writable() {
            self.file = Some(DiskFile {
                file: file.try_clone()?,
                source: disk.source.clone(),
                bytes: found.len(),
                bitmaps: Bitmaps::default(),
            });
        }
        Ok(())
    }

    async fn add_disk(&mut self, qmp: &mut Qmp, disk: &Disk) -> Result<()> {
        let serial = &disk.serial;
        let short_serial = format!("{serial:.20}");
        let scsi = if disk.medium == Medium::Cdrom { "scsi-cd" } else { "scsi-hd" };
        let mut options = match disk.bus {
            Bus::Scsi | Bus::Usb => {
                json!({"driver": scsi, "bus": "scsi.0", "serial": serial, "device_id": serial, "werror": "stop"})
            }
            Bus::Virtio => {
                json!({"driver": "virtio-blk-pci", "serial": short_serial, "werror": "stop"})
            }
            Bus::Nvme => json!({"driver": "nvme", "serial": short_serial}),
        };
        options["drive"] = json!(self.id);
        if self.is_bootable {
            options["bootindex"] = json!(disk.boot_index);
        }
        match disk.bus {
            Bus::Scsi => return self.add_scsi_disk(qmp, options).await,
            Bus::Virtio | Bus::Nvme => return self.add_device(qmp, options).await,
            Bus::Usb => {}
        }

        self.add_device(qmp, json!({"driver": "usb-bot", "bus": "usb.0"})).await?;
        options["bus"] = json!(format!("{}.0", self.id));
        qmp.call("device_add", options).await?;
        qmp.call("qom-set", json!({"path": self.id, "property": "attached", "value": true}))
            .await
            .map(drop)
    }

    async fn add_scsi_disk(&mut self, qmp: &mut Qmp, mut options: Value) -> Result<()> {
        if let Some(target) = self.slot.scsi_id {
            options["scsi-id"] = json!(target);
        }
        self.add_device(qmp, options).await?;

        let chosen = qmp.call("qom-get", json!({"path": self.id, "property": "scsi-id"})).await?;
        self.slot.scsi_id = chosen.as_u64();
        Ok(())
    }

    async fn add_nic(&mut self, qmp: &mut Qmp, nic: &Nic) -> Result<()> {
        let id = &self.id;
        let tap = self._tap.insert(Tap::connect(id, &nic.interface)?);
        qmp.name_file(id, &tap).await?;
        qmp.call("netdev_add", json!({"type": "tap", "id": id, "fd": id})).await?;
        self.undo.push(Undo { command: "netdev_del", arguments: json!({"id": id}) });

        let card = json!({"driver": "virtio-net-pci", "netdev": id, "mac": nic.hwaddr, "host_mtu": tap.mtu, "romfile": ""});
        self.add_device(qmp, card).await
    }

    async fn add_share(&mut self, qmp: &mut Qmp, share: &Share) -> Result<()> {
        let id = &self.id;
        let socket = format!("/run/{id}");
        self._server = Some(services::start_share(&share.source, &socket)?);

        let address = json!({"type": "unix", "data": {"path": socket}});
        let backend = json!({"type": "socket", "data": {"addr": address, "server": false}});
        qmp.call("chardev-add", json!({"id": id, "backend": backend})).await?;
        self.undo.push(Undo { command: "chardev-remove", arguments: json!({"id": id}) });

        self.add_device(
            qmp,
            json!({"driver": "vhost-user-fs-pci", "chardev": id, "tag": share.tag}),
        )
        .await
    }

    async fn add_device(&self, qmp: &mut Qmp, mut options: Value) -> Result<()> {
        options["id"] = json!(self.id);
        if let Some(port) = self.slot.port {
            options["bus"] = json!(format!("port{port}"));
        }
        qmp.call("device_add", options).await.map(drop)
    }
}
