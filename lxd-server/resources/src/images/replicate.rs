//! Copies of images on several members, so that instances can be created while some members are offline.

use super::{fetch, remove_files};
use base::id::MemberId;
use futures::FutureExt;
use futures::future::join_all;
use lxd_member::context::Context;
use lxd_member::db::Changes;
use lxd_member::db::tables::{config, images, members};
use lxd_member::error::Result;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks::{LastRun, Task};
use shared_api::config::server;
use shared_api::paths;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time in which changes are collected.
const INTERVAL: Duration = Duration::from_millis(200);

/// The task that copies images to this member if fewer members than `cluster.images_minimal_replica` have them.
pub struct Copies(Changes);

impl Copies {
    /// Creates the task.
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for Copies {
    /// The choice of the members also depends on their connections, which are not in the database.
    const PERIOD: Option<Duration> = Some(Duration::from_secs(30));
    const RETRY: Option<Duration> = Some(Duration::from_secs(30));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let copied = self.0.follow(copy_missing(ctx).boxed()).await;
        copied.inspect_err(|error| tracing::warn!("Images have too few copies: {}", error.chain()))
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.0.next().await;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Copies an image of the cluster to this member, unless it was deleted.
pub async fn keep_copy(ctx: &Context, fingerprint: &str) -> Result<()> {
    if !ctx.db.read(|tx| images::is_used(tx, fingerprint)).await? {
        return Ok(());
    }

    let fetched = fetch(ctx, fingerprint, None, |_| {}).await;
    // The image may have been deleted in the meantime.
    remove_files(ctx, fingerprint).await.and(fetched)
}

/// Waits until other members have copied a new image. Failures are only logged, because [`Copies`] tries again.
pub(super) async fn distribute(ctx: &Context, fingerprint: &str) {
    if let Err(error) = Box::pin(request_copies(ctx, fingerprint)).await {
        tracing::warn!(image = fingerprint, "The image has too few copies: {}", error.chain());
    }
}

/// The locations of all images, and the members that can take further copies.
struct Distribution {
    /// The other members that are connected.
    others: Vec<OtherMember>,
    /// The node ids of this member and the connected ones, without witnesses.
    online: BTreeSet<MemberId>,
    /// The wanted number of copies.
    copies: usize,
    /// The node ids of the members that have each image, by fingerprint.
    images: BTreeMap<String, BTreeSet<MemberId>>,
}

impl Distribution {
    async fn read(ctx: &Context) -> Result<Self> {
        let others = lookup::answering(ctx).await?;
        let read = ctx.db.read_local(|tx| {
            Ok((config::all(tx)?, members::without_witnesses(tx)?, images::all_members(tx)?))
        });
        let (settings, members, images) = read.await?;

        let mut online = BTreeSet::from_iter(others.iter().map(|member| member.id));
        online.insert(ctx.node.id());
        online.retain(|id| members.iter().any(|member| member.id == *id));

        let copies = server::get(&settings, "cluster.images_minimal_replica").parse();
        // All members have a copy if the number is -1.
        let copies = copies.map_or(members.len(), |copies: usize| copies.min(members.len()));
        Ok(Self { others, online, copies, images })
    }

    /// Returns whether a member has to copy an image.
    fn assigns(&self, fingerprint: &str, node: MemberId) -> bool {
        let Some(present) = self.images.get(fingerprint) else { return false };
        is_next(fingerprint, present, &self.online, self.copies, node)
    }
}

async fn copy_missing(ctx: &Context) -> Result<()> {
    let distribution = Distribution::read(ctx).await?;

    let mut copied = Ok(());
    for fingerprint in distribution.images.keys() {
        if distribution.assigns(fingerprint, ctx.node.id()) {
            let kept = keep_copy(ctx, fingerprint).await;
            copied = copied.and(kept);
        }
    }
    copied
}

async fn request_copies(ctx: &Context, fingerprint: &str) -> Result<()> {
    let distribution = Distribution::read(ctx).await?;

    let mut requests = Vec::new();
    for member in &distribution.others {
        if distribution.assigns(fingerprint, member.id) {
            requests.push(request_copy(ctx, member, fingerprint));
        }
    }
    join_all(requests).await.into_iter().collect()
}

/// Has a member run [`keep_copy`].
async fn request_copy(ctx: &Context, member: &OtherMember, fingerprint: &str) -> Result<()> {
    let path = paths::internal_image(fingerprint, "metadata");
    tokio::select! {
        copied = member.remote.work(&path, &()) => copied,
        () = lookup::gone(ctx, member.id) => Err(member.remote.lost()),
    }
}

/// Returns whether the member `own` has to copy an image. All members choose the same ones, which differ between images.
fn is_next(
    fingerprint: &str,
    present: &BTreeSet<MemberId>,
    online: &BTreeSet<MemberId>,
    copies: usize,
    own: MemberId,
) -> bool {
    // An image without any copy is still being downloaded.
    if present.is_empty() || present.contains(&own) {
        return false;
    }
    let mut candidates: Vec<MemberId> = online.difference(present).copied().collect();
    let start = fingerprint.get(..8).and_then(|start| usize::from_str_radix(start, 16).ok());
    let first = start.unwrap_or_default() % candidates.len().max(1);
    candidates.rotate_left(first);
    let missing = copies.saturating_sub(present.len());
    candidates.iter().take(missing).any(|id| *id == own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_members_copy_an_image_as_copies_are_missing() {
        let online = BTreeSet::from([1, 2, 3, 5, 8].map(MemberId::new));
        let mut first = BTreeSet::new();
        for fingerprint in ["00000000", "00000001", "00000002", "00000003"] {
            let chosen = |present: &[u64], copies| -> Vec<u64> {
                let present = present.iter().copied().map(MemberId::new).collect();
                let is_next =
                    |own: &MemberId| is_next(fingerprint, &present, &online, copies, *own);
                online.iter().copied().filter(is_next).map(MemberId::get).collect()
            };
            assert_eq!(chosen(&[1], 3).len(), 2);
            assert_eq!(chosen(&[1, 4], 3).len(), 1, "a copy on an offline member counts");
            assert_eq!(chosen(&[2], 5), [1, 3, 5, 8]);
            assert!(chosen(&[1, 2, 3], 3).is_empty());
            assert!(chosen(&[], 3).is_empty(), "nobody has the image yet");
            first.extend(chosen(&[1], 2));
        }
        assert_eq!(first, BTreeSet::from([2, 3, 5, 8]), "images are spread over the members");
    }
}
