//! Copying images to this member. The cluster downloads each image once: the other members copy it from the first one.
//!
//! A fingerprint is no secret. A project only gets files that the cluster has for another project after an image server
//! has delivered the same data.

use super::{directory, files, home, lock};
use crate::model::allowances::{self, Purpose};
use crate::model::errors::host_error;
use crate::model::member;
use base::id::MemberId;
use host::image::download::{self, Client, Progress};
use host::image::{self, Files, NEW, simplestreams};
use host::path::Directory;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::images::{self, Image};
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::peers::Method;
use lxd_member::peers::lookup::{self, OtherMember};
use sha2::{Digest, Sha256};
use shared_api::paths;
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;
use uuid::Uuid;

/// Interval at which a member looks whether another one has finished its download.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// An image of an image server, for a project that may not have it yet.
pub struct Offer<'a> {
    pub(super) client: &'a Client,
    pub(super) image: &'a simplestreams::Image,
    pub(super) project: &'a str,
    /// The row that the project gets together with the files.
    pub(super) row: &'a Image,
}

/// The next step of a member that needs an image.
enum Step {
    /// This member has it.
    Done,
    /// This member with a copy is online.
    Copy(MemberId),
    /// Another member is downloading it.
    Wait,
    Download,
    /// The cluster has it for other projects, so the server has to show that it has the data.
    Verify,
}

/// Makes sure that this member has the files of an image, by way of another member or of the image server.
///
/// Without an offer, the caller must have found the fingerprint in the project of the request.
pub async fn fetch(
    ctx: &Context,
    fingerprint: &str,
    offer: Option<&Offer<'_>>,
    mut progress: impl FnMut(Progress) + Send,
) -> Result<()> {
    member::reject_witness(ctx).await?;
    let mut locked = ctx.jobs.lock([lock(fingerprint)]).await;
    let node = ctx.node.id();
    let mut unverified = offer;
    loop {
        let members = lookup::answering(ctx).await?;
        let online: BTreeSet<MemberId> = members.iter().map(|member| member.id).collect();
        let step = ctx.db.write_idempotent(|tx| match unverified {
            Some(offer) if is_foreign(tx, fingerprint, offer.project)? => Ok(Step::Verify),
            _ => plan(tx, fingerprint, node, &online, offer),
        });
        let done = match (step.await?, offer) {
            (Step::Done, _) => return Ok(()),
            (Step::Wait, _) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            (Step::Copy(id), _) => match members.iter().find(|member| member.id == id) {
                Some(member) => copy(ctx, member, fingerprint).await,
                None => continue,
            },
            (Step::Verify, Some(offer)) => {
                // A slow server must not block the projects that have the image.
                drop(locked);
                download(ctx, offer, &mut progress, |_| Ok(())).await?;
                (locked, unverified) = (ctx.jobs.lock([lock(fingerprint)]).await, None);
                continue;
            }
            (Step::Download, Some(offer)) => {
                download(ctx, offer, &mut progress, |new| keep(ctx, new, fingerprint)).await
            }
            (Step::Download | Step::Verify, None) => Err(Error::new(Kind::Unreachable, OFFLINE)),
        };
        let written = ctx.db.write_idempotent(|tx| match &done {
            Ok(()) => complete(tx, fingerprint, node, offer),
            Err(_) => images::forget_downloads(tx, node, Some(fingerprint)),
        });
        if let Err(error) = written.await {
            // Other members would wait for this download.
            let forget = |tx: &mut Tx<'_>| images::forget_downloads(tx, node, Some(fingerprint));
            return ctx.db.write_idempotent(forget).await.and(Err(error));
        }
        return done;
    }
}

/// The error for an image that can neither be copied nor downloaded.
const OFFLINE: &str = "The image is only available on members that are offline";

/// Removes the records of downloads that an earlier run of the daemon has not finished, so that others can take over.
pub async fn forget_downloads(ctx: &Context) -> Result<()> {
    let _ = fs::remove_dir_all(directory(ctx).join(NEW));
    let node = ctx.node.id();
    ctx.db.write_idempotent(|tx| images::forget_downloads(tx, node, None)).await
}

/// Returns whether the cluster has the files of an image, but not for this project.
fn is_foreign(tx: &mut Tx<'_>, fingerprint: &str, project: &str) -> Result<bool> {
    let home = home(tx, project)?.id;
    let has_files = images::members(tx, fingerprint)?.values().any(|complete| *complete);
    Ok(has_files && images::by_prefix(tx, home, fingerprint)?.is_empty())
}

fn plan(
    tx: &mut Tx<'_>,
    fingerprint: &str,
    node: MemberId,
    online: &BTreeSet<MemberId>,
    offer: Option<&Offer<'_>>,
) -> Result<Step> {
    let members = images::members(tx, fingerprint)?;
    if members.get(&node) == Some(&true) {
        return accept(tx, offer).map(|()| Step::Done);
    }
    let mut others = members.iter().filter(|(id, _)| online.contains(id));
    if let Some((id, _)) = others.clone().find(|(_, complete)| **complete) {
        return Ok(Step::Copy(*id));
    }
    if others.next().is_some() {
        return Ok(Step::Wait);
    }
    if offer.is_some() {
        images::set_member(tx, fingerprint, node, false)?;
    }
    Ok(Step::Download)
}

/// Records the files together with the row, so that other requests of the project do not take them for foreign ones.
fn complete(
    tx: &mut Tx<'_>,
    fingerprint: &str,
    node: MemberId,
    offer: Option<&Offer<'_>>,
) -> Result<()> {
    images::set_member(tx, fingerprint, node, true)?;
    accept(tx, offer)
}

/// Adds an offered image to its project, unless it is there.
fn accept(tx: &mut Tx<'_>, offer: Option<&Offer<'_>>) -> Result<()> {
    let Some(Offer { project, row, .. }) = offer else { return Ok(()) };
    let home = home(tx, project)?;
    match images::insert(tx, home.id, row) {
        Err(error) if error.kind == Kind::Conflict => Ok(()),
        done => done,
    }
}

/// Downloads an image and checks its fingerprint. Files that `store` does not move are deleted.
async fn download(
    ctx: &Context,
    offer: &Offer<'_>,
    progress: &mut (impl FnMut(Progress) + Send),
    store: impl FnOnce(&Files) -> Result<()>,
) -> Result<()> {
    let offered = Purpose::Offered { bytes: offer.row.size.unsigned_abs() };
    let allowance = allowances::of(ctx, offer.project, "image", offered).await?;

    let mut new = new_files(ctx)?;
    new.rootfs = new.rootfs.filter(|_| offer.image.rootfs.is_some());
    let done = match offer.client.download(offer.image, &new, &allowance, progress).await {
        Ok(()) => Box::pin(check_offer(offer.row, &new)).await.and_then(|()| store(&new)),
        Err(error) => Err(host_error(&error)),
    };
    discard(&new);
    done
}

/// Rejects files that have another type than their catalogue says, and invalid disks.
async fn check_offer(offered: &Image, new: &Files) -> Result<()> {
    let kind = if offered.kind.has_block_disks() {
        let found = image::inspect(new, Some(offered.fingerprint.clone())).await;
        found.map_err(host_error)?.kind
    } else {
        // Damaged archives are reported when they are unpacked.
        image::kind(new).await.unwrap_or(offered.kind)
    };
    super::require_kind(kind, Some(offered.kind))
}

/// Copies the files of an image from another member.
async fn copy(ctx: &Context, member: &OtherMember, fingerprint: &str) -> Result<()> {
    let new = new_files(ctx)?;
    let copied = copy_through(ctx, member, fingerprint, new.clone()).await;
    discard(&new);
    copied
}

async fn copy_through(
    ctx: &Context,
    member: &OtherMember,
    fingerprint: &str,
    mut new: Files,
) -> Result<()> {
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
        let saved = download::store(response, path, |chunk| hash.update(chunk)).await;
        saved.map_err(host_error)?;
    }
    if format!("{:x}", hash.finalize()) != fingerprint {
        let name = &member.name;
        return Err(Error::internal(format_args!("The copy of the image on {name} is damaged")));
    }
    new.rootfs = new.rootfs.filter(|path| path.exists());
    flush(&new).await?;
    keep(ctx, &new, fingerprint)
}

/// Returns names for files that are not complete.
pub fn new_files(ctx: &Context) -> Result<Files> {
    let new = directory(ctx).join(NEW);
    let name = Uuid::new_v4().to_string();
    fs::create_dir_all(&new).context("create the directory of images")?;
    Ok(Files { metadata: new.entry(&name), rootfs: Some(new.entry(&format!("{name}.rootfs"))) })
}

/// Deletes the files from [`new_files`] that have not been moved into place.
pub fn discard(new: &Files) {
    for path in std::iter::once(&new.metadata).chain(&new.rootfs) {
        // The next daemon deletes what is left.
        let _ = fs::remove_file(path);
    }
}

/// Writes the files from [`new_files`] to disk. A power failure must not leave damaged files under a fingerprint.
pub(super) async fn flush(new: &Files) -> Result<()> {
    for path in std::iter::once(&new.metadata).chain(&new.rootfs) {
        let file = tokio::fs::File::open(path).await.context("store the image")?;
        file.sync_all().await.context("store the image")?;
    }
    Ok(())
}

/// Moves complete files into place, after they were written to disk.
pub(super) fn keep(ctx: &Context, new: &Files, fingerprint: &str) -> Result<()> {
    let rootfs = directory(ctx).entry(&format!("{fingerprint}.rootfs"));
    if let Some(path) = &new.rootfs {
        fs::rename(path, rootfs).context("store the image")?;
    }
    let metadata = files(ctx, fingerprint).metadata;
    fs::rename(&new.metadata, &metadata).context("store the image")?;
    let folder = metadata.parent().context("find the directory of images")?;
    fs::File::open(folder).and_then(|folder| folder.sync_all()).context("store the image")
}
