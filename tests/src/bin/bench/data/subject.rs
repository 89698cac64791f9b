//! The container `web` with a data set, and the commands that move its data. Each command finds the data on the disk
//! and its input archive in the page cache, and its result is checked afterwards.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use tests::{host::Host, image};

use super::{
    files::{self, Census},
    stage::{Meter, Stage, outside, volume},
};

/// A data set.
#[derive(Clone, Copy)]
pub(super) enum Content {
    /// Busybox, and this many megabytes of hexadecimal text.
    Hexadecimal(u32),
    Debian,
}

pub(super) struct Subject<'a> {
    pub(super) stage: &'a Stage,
    pub(super) content: Content,
    census: Census,
}

/// The seconds until an instance is an image, and until a new instance of that image runs.
pub(super) struct Publication {
    pub(super) publish: f64,
    pub(super) launch: f64,
}

impl Content {
    /// Returns the directory below the root that has nearly all data, and that a running container does not change.
    pub(super) fn directory(self) -> &'static str {
        match self {
            Self::Hexadecimal(_) => "srv",
            Self::Debian => "usr",
        }
    }

    /// Returns that directory in a volume of a host.
    pub(super) fn tree(self, host: &Host, volume: &str) -> PathBuf {
        outside(host, &format!("{volume}/rootfs/{}", self.directory()))
    }
}

impl<'a> Subject<'a> {
    /// Creates the stopped container on the first member.
    pub(super) fn create(stage: &'a Stage, content: Content) -> Result<Self> {
        let host = &stage.rack.hosts[0];
        let tree = content.tree(host, &volume("web"));
        let init = |image| host.lxc(&["init", image, "web", "--target", &host.name]);
        match content {
            Content::Hexadecimal(megabytes) => {
                init("busybox")?;
                files::create_hexadecimal(&tree, u64::from(megabytes) * 1_000_000)?;
            }
            Content::Debian => {
                image::debian()?.import(host)?;
                init("debian")?;
            }
        }
        Ok(Self { stage, content, census: Census::of(&tree)? })
    }

    pub(super) fn owner(&self) -> Result<&'a Host> {
        self.stage.owner("web")
    }

    /// Removes the data from the page cache, and returns its host. Commands that read a snapshot never find the data
    /// there, so only this state is the same for all.
    pub(super) fn evict(&self) -> Result<&'a Host> {
        let owner = self.owner()?;
        self.stage.settle()?;
        files::evict(&self.content.tree(owner, &volume("web")))?;
        Ok(owner)
    }

    /// Fails unless a volume of a host has the data.
    pub(super) fn check(&self, host: &Host, volume: &str) -> Result<()> {
        self.census.check(&self.content.tree(host, volume))
    }

    /// Fails unless an archive has an entry for each file of the data. `volume` is the path of the volume in it.
    pub(super) fn check_archive(&self, archive: &Path, volume: &str) -> Result<()> {
        let archive = archive.display();
        let directory = self.content.directory();
        let list = format!("tar --list --file {archive} {volume}/rootfs/{directory}");
        let found = self.owner()?.sh(&list)?.lines().count();
        let entries = self.census.entries;
        ensure!(found as u64 == entries, "{archive} has {found} of {entries} files");
        Ok(())
    }

    /// Moves the container to the next member.
    pub(super) fn relocate<T>(&self, meter: Meter<T>) -> Result<T> {
        let from = self.evict()?;
        let to = self.stage.next(from);
        let value = meter(self.stage, from, &format!("lxc move web --target {}", to.name))?;
        self.check(to, &volume("web"))?;
        Ok(value)
    }

    /// Exports the container to a new file.
    pub(super) fn export<T>(&self, meter: Meter<T>, archive: &Path) -> Result<T> {
        self.owner()?.sh(&format!("rm -f {}", archive.display()))?;
        meter(self.stage, self.evict()?, &format!("lxc export web {}", archive.display()))
    }

    /// Deletes the container, and imports it again.
    pub(super) fn import<T>(&self, meter: Meter<T>, archive: &Path) -> Result<T> {
        let host = self.owner()?;
        host.lxc(&["delete", "--force", "web"])?;
        let value = meter(self.stage, host, &format!("lxc import {}", archive.display()))?;
        self.check(self.owner()?, &volume("web"))?;
        Ok(value)
    }

    /// Publishes the container, launches the image on the same member, and deletes both results.
    pub(super) fn publish(&self) -> Result<Publication> {
        let host = self.evict()?;
        // Copies for other members would overlap with the launch.
        host.lxc(&["config", "set", "cluster.images_minimal_replica", "1"])?;
        let publish = self.stage.seconds(host, "lxc publish web --alias large")?;
        let launch = format!("lxc launch large first --target {}", host.name);
        let launch = self.stage.seconds(host, &launch)?;
        self.check(host, &volume("first"))?;
        host.sh("lxc delete --force first && lxc image delete large")?;
        Ok(Publication { publish, launch })
    }

    /// Measures the container's `tar`, whose output is counted on the host. `enter` is the command that runs it.
    pub(super) fn tar(&self, enter: &str) -> Result<f64> {
        let tar = |enter| format!("{enter} tar -cf - -C / {} | wc -c", self.content.directory());
        let host = self.evict()?;
        let seconds = self.stage.seconds(host, &format!("{} >~/bytes", tar(enter)))?;
        let bytes = host.sh("cat ~/bytes")?;
        let expected = host.sh(&tar(&chroot()))?;
        ensure!(bytes == expected, "the archive has {bytes:?} instead of {expected:?} bytes");
        Ok(seconds)
    }
}

/// Returns the command that runs a program of the container on its host.
pub(super) fn chroot() -> String {
    format!("chroot {}/rootfs", volume("web"))
}
