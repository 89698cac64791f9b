//! Checks and converts the disks of images with a confined `qemu-img`.
//!
//! A disk can name other files, which `qemu-img` would copy into it. The program only sees its own files and `/usr`, and
//! such disks are rejected before they are converted.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use base::limits;
use containers::{Access, Confinement, Isolation};
use serde::Deserialize;
use shared_api::disks::DiskFormat;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::unpack::MEASURE_INTERVAL;
use super::{Error, NOT_INSTALLED, Room, structure};
use host_system::programs::{self, Failed, Program, Status};

/// The file that the program reads, in its root.
const SOURCE: &str = "/disk";
/// The file that the program writes, in its root.
const TARGET: &str = "/converted";
/// The exit status of `check` for a disk that only wastes space.
const LEAKS: i32 = 3;
/// The exit status of `check` for a format without checks.
const UNCHECKED: i32 = 63;

/// The limits of a call that writes nothing.
const READING: Confinement = Confinement {
    memory_bytes: limits::DISK_CONVERSION_MEMORY_BYTES,
    file_bytes: 0,
    ignores_modes: false,
};

/// A disk file that is intact and names no other file.
pub struct Disk {
    path: PathBuf,
    format: DiskFormat,
    /// The size that a guest sees.
    pub bytes: u64,
}

/// The output of `qemu-img info`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Info {
    virtual_size: u64,
    backing_filename: Option<String>,
    #[serde(default)]
    encrypted: bool,
    #[serde(default)]
    format_specific: Specific,
}

#[derive(Default, Deserialize)]
struct Specific {
    data: Details,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Details {
    data_file: Option<String>,
    extents: Vec<Extent>,
}

#[derive(Deserialize)]
struct Extent {
    filename: String,
}

/// A line in the output of `qemu-img map`. Only uncompressed data has an offset in the file.
#[derive(Deserialize)]
struct Mapping {
    length: u64,
    data: bool,
    offset: Option<u64>,
}

impl Disk {
    /// Checks the header and the tables of a disk, without reading its data.
    pub async fn open(path: &Path) -> Result<Self, Error> {
        let format = structure::format(path)?;

        share(path, 0o640)?;
        let program = qemu_img(READING, path, None)?;

        let info = program.clone().args(["info", "--output=json"]).args(source(format));
        let info = info.limit(programs::TIME_MAX).run().await;
        let info = info.map_err(|failed| explain(failed, Error::InvalidDisk))?;
        let info = serde_json::from_str::<Info>(&info);
        let bytes = info.map_err(|error| Error::InvalidDisk(error.to_string()))?.accepted_size()?;

        // A conversion silently replaces the missing end of a file by zeros.
        if format != DiskFormat::Raw {
            Box::pin(check_tables(program, format, length(path)?)).await?;
        }

        Ok(Self { path: path.to_owned(), format, bytes })
    }

    /// Takes a file that is known to be a raw disk, whatever it contains.
    pub(super) fn raw(path: &Path) -> Result<Self, Error> {
        share(path, 0o640)?;
        match length(path)? {
            0 => Err(Error::EmptyDisk),
            bytes => Ok(Self { path: path.to_owned(), format: DiskFormat::Raw, bytes }),
        }
    }

    /// Writes the disk to a new sparse raw file, whose data must fit into each of the `rooms`.
    pub(crate) async fn write_raw(&self, to: &Path, rooms: &[Room]) -> Result<(), Error> {
        let file = File::create_new(to).map_err(Error::file("create", to))?;
        share(to, 0o660)?;
        let confinement = Confinement { file_bytes: self.bytes, ..READING };
        let convert = qemu_img(confinement, &self.path, Some(to))?;
        // With writes in any order, a second processor can decompress meanwhile.
        let convert = convert.args(["convert", "-W", "-O", "raw"]);
        let convert = convert.args(source(self.format)).arg(TARGET);

        // The tables of a disk also count zeros, so only the new file shows the amount of data.
        let measure = || {
            let blocks = file.metadata().map_err(Error::file("read", to))?.blocks();
            Room::take(&mut rooms.to_vec(), 0, self.bytes.min(blocks * 512))
        };
        // Cancelling waits for the end of the program, whose mounts keep the volume busy.
        let stop = programs::cancellation().child_token();
        let mut converting = Box::pin(programs::cancellable(stop.clone(), convert.run()));
        let converted = loop {
            match tokio::time::timeout(MEASURE_INTERVAL, &mut converting).await {
                Ok(converted) => break converted,
                Err(_) if measure().is_err() => stop.cancel(),
                Err(_) => start_writeback(&file).await,
            }
        };
        measure()?;
        converted.map_err(|failed| explain(failed, Error::Conversion))?;

        file.set_permissions(Permissions::from_mode(0o600)).map_err(Error::file("protect", to))
    }
}

/// Writes the raw disk of a machine to a new qcow2 file.
pub(super) async fn write_qcow2(raw: &Path, to: &Path) -> Result<(), Error> {
    File::create_new(to).map_err(Error::file("create", to))?;

    // The disk of a read-only snapshot cannot be shared with the program, which does not interpret raw data.
    let file_bytes = limits::IMAGE_UNPACKED_BYTES_MAX;
    let confinement = Confinement { file_bytes, ignores_modes: true, ..READING };
    let convert = qemu_img(confinement, raw, Some(to))?;
    let converted = convert.args(["convert", "-f", "raw", "-O", "qcow2", SOURCE, TARGET]).run();
    converted.await.map(drop).map_err(|failed| explain(failed, Error::Conversion))
}

impl Info {
    /// Returns the size of a disk that may be converted.
    fn accepted_size(self) -> Result<u64, Error> {
        let Details { data_file, extents } = self.format_specific.data;
        let extent = extents.into_iter().map(|extent| extent.filename).find(|name| name != SOURCE);
        for (role, name) in
            [("backing file", self.backing_filename), ("data file", data_file), ("extent", extent)]
        {
            if let Some(name) = name {
                return Err(Error::DiskReference { role, name });
            }
        }

        match self.virtual_size {
            _ if self.encrypted => Err(Error::InvalidDisk("the file is encrypted".to_owned())),
            bytes @ 1..=limits::IMAGE_DISK_BYTES_MAX => Ok(bytes),
            bytes => Err(Error::DiskSize(bytes)),
        }
    }
}

/// Rejects a disk whose tables are inconsistent, or reach beyond the end of its file.
async fn check_tables(program: Program, format: DiskFormat, length: u64) -> Result<(), Error> {
    if let Err(failed) = program.clone().arg("check").args(source(format)).run().await
        && !matches!(failed.code(), Some(LEAKS | UNCHECKED))
    {
        return Err(explain(failed, Error::InvalidDisk));
    }

    // That check accepts a cut within the last cluster, and any cut of some formats.
    let mut needed = 0;
    let end = &mut needed;
    let map = program.args(["map", "--output=json"]).args(source(format));
    let mapped = map.drain(|output| async move {
        let mut lines = BufReader::new(output).lines();
        let read = async {
            while let Some(line) = lines.next_line().await? {
                let mapping = serde_json::from_str(line.trim_matches(['[', ']', ',']))?;
                if let Mapping { length, data: true, offset: Some(offset) } = mapping {
                    *end = offset.saturating_add(length).max(*end);
                }
            }
            io::Result::Ok(())
        };
        tokio::time::timeout(limits::DISK_CONVERSION_TIMEOUT, read).await?
    });
    mapped.await.map_err(|failed| explain(failed, Error::InvalidDisk))?;

    structure::require_length(length, needed)
}

/// Returns the arguments that name the source with its format.
fn source(format: DiskFormat) -> Vec<String> {
    match format {
        // By default, the size follows from a geometry that cuts off the end of disks from VirtualBox and Azure.
        DiskFormat::Vhd => vec![
            "--image-opts".to_owned(),
            format!("driver=vpc,force_size_calc=current_size,file.filename={SOURCE}"),
        ],
        _ => ["-f", format.name(), SOURCE].map(str::to_owned).into(),
    }
}

fn length(path: &Path) -> Result<u64, Error> {
    Ok(path.metadata().map_err(Error::file("read", path))?.len())
}

/// Begins to write the present data of a file to disk, so that little is left for the flush after the conversion.
async fn start_writeback(file: &File) {
    // That flush also reports the errors.
    if let Ok(file) = file.try_clone() {
        let _ = tokio::task::spawn_blocking(move || containers::start_writeback(&file)).await;
    }
}

/// Returns the confined program, which finds its files at [`SOURCE`] and [`TARGET`].
fn qemu_img(
    confinement: Confinement,
    source: &Path,
    target: Option<&Path>,
) -> Result<Program, Error> {
    let mut isolation = Isolation::confined(confinement);
    let mut bind = |file: &Path, place: &str, access| {
        isolation.bind(file, Path::new(place), access).map_err(Error::file("mount", file))
    };
    bind(source, SOURCE, Access::ReadOnly)?;
    if let Some(target) = target {
        bind(target, TARGET, Access::Writable)?;
    }

    // Each arena of the allocator reserves 64 MiB of the address space.
    Ok(Program::worker("qemu-img")
        .without_variables(&[""])
        .env("PATH", "/usr/local/bin:/usr/bin".to_owned())
        .env("MALLOC_ARENA_MAX", "4".to_owned())
        .limit(limits::DISK_CONVERSION_TIMEOUT)
        .isolate(isolation))
}

/// Gives a file this mode, and the group of confined programs.
fn share(file: &Path, mode: u32) -> Result<(), Error> {
    chown(file, Some(0), Some(Confinement::GROUP))
        .and_then(|()| fs::set_permissions(file, Permissions::from_mode(mode)))
        .map_err(Error::file("change the owner of", file))
}

/// Returns the error for a failed call. `rejected` gets the first cause that the program has printed.
fn explain(failed: Failed, rejected: fn(String) -> Error) -> Error {
    match (&failed.status, failed.stderr.lines().next()) {
        _ if failed.code() == Some(NOT_INSTALLED) => Error::NoConverter,
        (Status::Ended(_), Some(cause)) => rejected(cause.trim_start_matches("qemu-img: ").into()),
        _ => failed.into(),
    }
}
