//! The checksums in an OVA. The manifest can follow the disks, so their algorithm is only known after the upload.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use aws_lc_rs::digest::{Algorithm, Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512};
use tokio_util::sync::CancellationToken;

use super::Staging;
use crate::image::{CHUNK_BYTES, Error};
use host_system::programs;

const MANIFEST: &str = "mf";

/// A line of the manifest, such as `SHA256(a.vmdk)= 0f…`.
struct Entry<'a> {
    algorithm: &'static Algorithm,
    name: &'a str,
    checksum: &'a str,
}

/// Compares the files that the manifest lists with their checksums.
pub(super) async fn verify(staging: &Staging) -> Result<(), Error> {
    let Some(manifest) = staging.find(MANIFEST) else { return Ok(()) };
    let text = staging.read_text(manifest).await?;

    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let unknown =
            || Error::InvalidArchive(format!("its manifest has the unknown line {line:?}"));
        let Entry { algorithm, name, checksum } = Entry::parse(line).ok_or_else(unknown)?;

        let path = staging.path(name)?.to_owned();
        let stop = programs::cancellation();
        let found = tokio::task::spawn_blocking(move || hash(&path, algorithm, &stop)).await;
        let found = found.expect("hashing does not panic and is not cancelled")?;
        if !found.eq_ignore_ascii_case(checksum) {
            return Err(Error::InvalidArchive(format!(
                "{name:?} does not match its checksum in {manifest:?}"
            )));
        }
    }
    Ok(())
}

impl<'a> Entry<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let (algorithm, rest) = line.split_once('(')?;
        let (name, rest) = rest.rsplit_once(')')?;
        let algorithm = match algorithm.trim() {
            "SHA1" => &SHA1_FOR_LEGACY_USE_ONLY,
            // OpenSSL 3 writes the longer names.
            "SHA256" | "SHA2-256" => &SHA256,
            "SHA512" | "SHA2-512" => &SHA512,
            _ => return None,
        };

        let name = name.rsplit('/').next()?;
        Some(Self { algorithm, name, checksum: rest.trim().strip_prefix('=')?.trim() })
    }
}

/// Returns the checksum of a file in hex. Blocks.
fn hash(
    path: &Path,
    algorithm: &'static Algorithm,
    stop: &CancellationToken,
) -> Result<String, Error> {
    let mut file = File::open(path).map_err(Error::file("open", path))?;
    let mut context = Context::new(algorithm);
    let mut buffer = vec![0; CHUNK_BYTES];

    while !stop.is_cancelled() {
        let length = file.read(&mut buffer).map_err(Error::file("read", path))?;
        if length == 0 {
            let digest = context.finish();
            return Ok(String::from_iter(digest.as_ref().iter().map(|byte| format!("{byte:02x}"))));
        }
        context.update(&buffer[..length]);
    }
    Err(Error::Cancelled)
}
