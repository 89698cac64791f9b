//! Copying images to this member. The cluster downloads each image once: the other members copy it from the first one.

use super::{directory, files, lock};
use crate::app::cluster;
use crate::app::everywhere::host_error;
use crate::context::Context;
use crate::db::Tx;
use crate::db::tables::images;
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::host::image::download::{self, Client, Progress};
use crate::host::image::{Files, simplestreams};
use crate::peers::Method;
use crate::peers::lookup::{self, OtherMember};
use sha2::{Digest, Sha256};
use shared_api::paths;
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

/// Interval at which a member looks whether another one has finished its download.
const PAUSE: Duration = Duration::from_millis(200);

/// The next step of a member that needs an image.
enum Step {
    /// This member has it.
    Done,
    /// This member with a copy is online.
    Copy(u64),
    /// Another member is downloading it.
    Wait,
    Download,
}

/// Makes sure that this member has the files of an image, by way of another member or of the image server.
pub async fn fetch(
    ctx: &Context,
    fingerprint: &str,
    server: Option<(&Client, &simplestreams::Image)>,
    mut progress: impl FnMut(Progress) + Send,
) -> Result<()> {
    cluster::reject_witness(ctx).await?;
    let _locked = ctx.jobs.lock([lock(fingerprint)]).await;
    let node = ctx.node.id();
    loop {
        let members = lookup::answering(ctx).await?;
        let online: BTreeSet<u64> = members.iter().map(|member| member.id).collect();
        let can_download = server.is_some();
        let step = ctx.db.write_idempotent(|tx| plan(tx, fingerprint, node, &online, can_download));
        let done = match step.await? {
            Step::Done => return Ok(()),
            Step::Wait => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            Step::Copy(id) => match members.iter().find(|member| member.id == id) {
                Some(member) => copy(ctx, member, fingerprint).await,
                None => continue,
            },
            Step::Download => match server {
                Some((client, image)) => download(ctx, client, image, &mut progress).await,
                None => Err(Error::new(
                    Kind::Unreachable,
                    "The image is only available on members that are offline",
                )),
            },
        };
        let written = ctx.db.write_idempotent(|tx| match &done {
            Ok(()) => images::set_member(tx, fingerprint, node, true),
            Err(_) => images::forget_downloads(tx, node, Some(fingerprint)),
        });
        written.await?;
        return done;
    }
}

/// Removes the records of downloads that an earlier run of the daemon has not finished, so that others can take over.
pub async fn forget_downloads(ctx: &Context) -> Result<()> {
    let _ = fs::remove_dir_all(directory(ctx).join(NEW));
    let node = ctx.node.id();
    ctx.db.write_idempotent(|tx| images::forget_downloads(tx, node, None)).await
}

/// The directory of unfinished files, below that of the images.
pub(super) const NEW: &str = ".new";

fn plan(
    tx: &mut Tx<'_>,
    fingerprint: &str,
    node: u64,
    online: &BTreeSet<u64>,
    can_download: bool,
) -> Result<Step> {
    let members = images::members(tx, fingerprint)?;
    if members.get(&node) == Some(&true) {
        return Ok(Step::Done);
    }
    let mut others = members.iter().filter(|(id, _)| online.contains(id));
    if let Some((id, _)) = others.clone().find(|(_, complete)| **complete) {
        return Ok(Step::Copy(*id));
    }
    if others.next().is_some() {
        return Ok(Step::Wait);
    }
    if can_download {
        images::set_member(tx, fingerprint, node, false)?;
    }
    Ok(Step::Download)
}

async fn download(
    ctx: &Context,
    client: &Client,
    image: &simplestreams::Image,
    progress: &mut (impl FnMut(Progress) + Send),
) -> Result<()> {
    let new = unfinished(ctx, &image.fingerprint)?;
    let done = client.download(image, &new, progress).await;
    done.map_err(|error| host_error(&error))?;
    keep(ctx, &new, &image.fingerprint)
}

/// Copies the files of an image from another member.
async fn copy(ctx: &Context, member: &OtherMember, fingerprint: &str) -> Result<()> {
    let mut new = unfinished(ctx, fingerprint)?;
    let mut hash = Sha256::new();
    for (part, path) in [("metadata", Some(&new.metadata)), ("rootfs", new.rootfs.as_ref())] {
        let Some(path) = path else { continue };
        let url = paths::internal_image(fingerprint, part);
        let sent = member.remote.forward(Method::GET, &url, Default::default(), Default::default());
        let response = sent.await.map_err(|reason| reason.at(&member.remote.address))?;
        if part == "rootfs" && response.status().as_u16() == 404 {
            continue;
        }
        let response = response.error_for_status().context("copy the image from a member")?;
        let saved = download::store(response, path, &mut hash, |_| {}).await;
        saved.map_err(|error| host_error(&error))?;
    }
    if format!("{:x}", hash.finalize()) != fingerprint {
        let name = &member.name;
        return Err(Error::internal(format_args!("The copy of the image on {name} is damaged")));
    }
    new.rootfs = new.rootfs.filter(|path| path.exists());
    keep(ctx, &new, fingerprint)
}

/// Returns names for files that are not complete.
pub(super) fn unfinished(ctx: &Context, name: &str) -> Result<Files> {
    let new = directory(ctx).join(NEW);
    fs::create_dir_all(&new).context("create the directory of images")?;
    Ok(Files { metadata: new.join(name), rootfs: Some(new.join(format!("{name}.rootfs"))) })
}

/// Moves complete files into place.
pub(super) fn keep(ctx: &Context, new: &Files, fingerprint: &str) -> Result<()> {
    let rootfs = directory(ctx).join(format!("{fingerprint}.rootfs"));
    if let Some(path) = &new.rootfs {
        fs::rename(path, rootfs).context("store the image")?;
    }
    let metadata = files(ctx, fingerprint).metadata;
    fs::rename(&new.metadata, metadata).context("store the image")
}
