//! Many files with random content in the container `web`.

use std::{
    fs::{self, File},
    io::Read,
    path::PathBuf,
};

use anyhow::{Context, Result};
use tests::{failover::Driver, host::Host};

const FILE_BYTES: usize = 10_000;

pub(crate) struct Tree {
    /// The container's `/srv`, outside the namespaces.
    directory: PathBuf,
    pub(crate) files: u32,
}

impl Tree {
    /// Writes the files, and flushes the pool.
    pub(crate) fn create(owner: &Host, driver: Driver, files: u32) -> Result<Self> {
        let init = owner.namespace().init();
        let pool = driver.directory();
        let directory = format!("/proc/{init}/root{pool}/containers/web/rootfs/srv").into();
        let tree = Self { directory, files };
        tree.write(0..files)?;
        owner.sh(&format!("sync -f {pool}"))?;
        Ok(tree)
    }

    /// Replaces the content of every hundredth file.
    pub(crate) fn change(&self, first: u32) -> Result<()> {
        self.write((first..self.files).step_by(100))
    }

    /// Returns the content of a file.
    pub(crate) fn read(&self, number: u32) -> Result<Vec<u8>> {
        fs::read(self.directory.join(Self::name(number))).context("read a file")
    }

    /// Returns the path of a file below `/srv`.
    pub(crate) fn name(number: u32) -> String {
        format!("{}/{number}", number / 1000)
    }

    /// Fills the files with these numbers with random bytes.
    fn write(&self, numbers: impl Iterator<Item = u32>) -> Result<()> {
        let mut random = File::open("/dev/urandom")?;
        let mut content = vec![0; FILE_BYTES];
        for number in numbers {
            let path = self.directory.join(Self::name(number));
            fs::create_dir_all(path.parent().expect("below /srv")).context("create a folder")?;
            random.read_exact(&mut content)?;
            fs::write(path, &content).context("write a file")?;
        }
        Ok(())
    }
}
