//! `lxc image export`

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use multer::Multipart;
use reqwest::Response;
use reqwest::header::{CONTENT_DISPOSITION, CONTENT_TYPE, HeaderName};
use shared_api::instances::InstanceKind;
use shared_api::paths;

use super::ImageType;
use super::catalog::{self, Catalog};
use crate::client::{Client, save};
use crate::context::Context;
use crate::remote::Resource;
use crate::ui::Progress;

/// Export and download images
///
/// The output target is optional and defaults to the working directory. Images that consist of two files are exported
/// as `TARGET` and `TARGET.root`.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Alias or fingerprint of the image
    #[arg(value_name = "[remote:]image")]
    image: String,
    /// Existing directory, or name of the new file without its extension
    #[arg(value_name = "file")]
    target: Option<PathBuf>,
    #[command(flatten)]
    kind: ImageType,
}

/// Permissions of the new files.
const MODE: u32 = 0o644;
/// The ends of the names of both files of a split image.
const SUFFIXES: [&str; 2] = ["", ".root"];

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let target = arguments.target.unwrap_or_else(|| PathBuf::from("."));
    let is_missing = target.to_string_lossy().ends_with('/') && !target.is_dir();
    ensure!(!is_missing, "The directory {} does not exist", target.display());
    export(ctx, &ctx.resource(&arguments.image)?, arguments.kind.requested(), target).await?;
    Ok(ctx.ui.note("Image exported successfully!")?)
}

/// Writes the files of an image into a directory or under a name, and returns their paths.
pub(super) async fn export(
    ctx: &Context,
    resource: &Resource,
    kind: Option<InstanceKind>,
    target: PathBuf,
) -> anyhow::Result<Vec<PathBuf>> {
    let name = resource.name_of("image")?;
    let target = Destination(target);
    let progress = ctx.ui.progress("Exporting the image");
    let server = match Catalog::open(ctx, &resource.remote)? {
        Catalog::Server(client) => {
            return from_server(&client, name, kind, &target, &progress).await;
        }
        Catalog::Streams(server) => server,
    };
    let image = catalog::look_up_stream(&server, resource, kind).await?;
    let mut written = Vec::new();
    for (file, suffix) in image.files().zip(SUFFIXES) {
        let suffix = if image.rootfs.is_some() { suffix } else { ".tar.gz" };
        let path = target.path(file.name(), suffix);
        let data = server.download(file).await?;
        save(&path, MODE, Box::pin(data), progress.counter(file.size)).await?;
        written.push(path);
    }
    Ok(written)
}

async fn from_server(
    client: &Client,
    name: &str,
    kind: Option<InstanceKind>,
    target: &Destination,
    progress: &Progress,
) -> anyhow::Result<Vec<PathBuf>> {
    let image = catalog::look_up_kind(client, name, kind).await?;
    let path = client.in_project(&paths::image_export(&image.fingerprint), &[]);
    let response = client.download(&path).await?;
    let size = u64::try_from(image.size).unwrap_or_default();
    let Ok(boundary) = multer::parse_boundary(header(&response, &CONTENT_TYPE)) else {
        let disposition = header(&response, &CONTENT_DISPOSITION);
        let name = disposition.split("filename=").nth(1).unwrap_or_default().trim_matches('"');
        let path = target.path(name, name.find('.').map_or("", |dot| &name[dot..]));
        save(&path, MODE, Box::pin(response.bytes_stream()), progress.counter(size)).await?;
        return Ok(vec![path]);
    };
    let mut form = Multipart::new(response.bytes_stream(), boundary);
    let mut written = Vec::new();
    for suffix in SUFFIXES {
        let file = form.next_field().await.context("The connection was lost")?;
        let file = file.context("The response lacks a file of the image")?;
        let path = target.path(file.file_name().unwrap_or_default(), suffix);
        save(&path, MODE, file, progress.counter(size)).await?;
        written.push(path);
    }
    Ok(written)
}

fn header<'a>(response: &'a Response, name: &HeaderName) -> &'a str {
    response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// The directory or file to export to.
struct Destination(PathBuf);

impl Destination {
    /// Returns the path of a new file: in a directory, the name that the server gives it, and otherwise the name that
    /// the user chose with this suffix.
    fn path(&self, name: &str, suffix: &str) -> PathBuf {
        if self.0.is_dir() {
            // The name must not lead to another directory.
            return self.0.join(Path::new(name).file_name().unwrap_or(OsStr::new("image")));
        }
        let chosen = self.0.to_string_lossy();
        if chosen.ends_with(suffix) { self.0.clone() } else { format!("{chosen}{suffix}").into() }
    }
}
