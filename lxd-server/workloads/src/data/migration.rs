//! The protocol of copies between clusters, for instances and custom volumes. Neither side trusts the other.
//!
//! The receiver states its `Wish`, and the sender describes a locked volume in an `Offer`. The receiver then requests that
//! volume and the attached ones with the checksums of its files, and gets the same rounds as a member would. The sender
//! only succeeds when the receiver has confirmed that the copy is durable, because a move deletes the original afterwards.

use super::link::{self, Connector, Link, malformed};
use super::reading::{LocalVolume, parts};
use super::transfer::Outgoing;
use super::transfer::frames::{self, Frames};
use base::id::VolumeId;
use base::limits;
use futures::future::BoxFuture;
use host::export;
use host::storage::Pool;
use host::storage::volumes::points::{Description, Format, Staging};
use host::storage::volumes::{Claim, Limits};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{Metadata, NewOperation};
use lxd_member::peers::bandwidth;
use lxd_member::peers::dial::Dialer;
use lxd_resources::model::errors::host_error;
use serde::{Deserialize, Serialize};
use shared_api::config::pool;
use shared_api::exports::Index;
use shared_api::migration::{Peer, SOCKET};
use shared_api::operations::Operation;
use shared_api::reason::Reason;
use std::collections::HashSet;
use std::slice;
use std::time::Duration;

/// The key with the project in the metadata of a waiting operation.
pub(crate) const PROJECT: &str = "project";

/// The longest interruption after which a copy continues.
const PATIENCE: Duration = limits::TRANSFER_INTERRUPTION_MAX;

/// The first message of the receiver.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Wish {
    /// Whether the offer of an instance includes the volumes that only it uses.
    pub has_volumes: bool,
}

/// The instance or volume that the sender offers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Offer {
    /// The id of its volume, by which a server recognises its own one.
    pub id: VolumeId,
    /// Its description, as in a backup.
    pub index: Index,
    /// Whether the index lists all snapshots.
    pub has_snapshots: bool,
}

/// A volume of an offer that the receiver has read.
#[derive(Clone)]
pub(crate) struct OfferedVolume {
    link: Link,
    /// Its position among the attached volumes, or `None` for the offered instance or volume itself.
    attached: Option<usize>,
}

/// The receiver's answers to an offer.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Request {
    /// It needs these snapshots of a volume, and then its contents. The checksums of its files follow.
    Data { attached: Option<usize>, snapshots: Vec<String> },
    /// The copy is durable.
    Stored,
}

/// Starts one side of a copy. It connects to `peer`, or else waits for a connection. Only the returned operation contains
/// the secret for that, because others can read operations and their events.
///
/// # Errors
/// Forbidden if a restricted client names a peer, with which it could probe the networks of this host.
pub(crate) fn spawn(
    ctx: &Context,
    who: &Caller,
    peer: Option<Peer>,
    task: NewOperation,
    work: impl FnOnce(Link) -> BoxFuture<'static, Result<()>> + Send + 'static,
) -> Result<Operation> {
    let task = NewOperation { may_cancel: true, ..task };
    if let Some(peer) = peer {
        if !who.is_admin() {
            let text = "Only administrators may let this server connect to another one";
            return Err(Error::forbidden(format_args!("{text}. {}", Reason::NeedsRelay)));
        }
        let connector = Connector::Dials(Dialer::new(&peer)?);
        return ctx.operations.spawn(task, move |progress| async move {
            Box::pin(link::run(connector, PATIENCE, &progress, work)).await
        });
    }

    let project = task.project.clone();
    let mut secret = String::new();
    let metadata = |secrets: Vec<String>| {
        secret = secrets.concat();
        Metadata::from_iter([(PROJECT.to_owned(), project.into())])
    };

    let spawned =
        ctx.operations.spawn_with_sockets(task, 1, metadata, |progress, mut sockets| {
            let connector = Connector::Waits(sockets.repeat_first());
            async move { Box::pin(link::run(connector, PATIENCE, &progress, work)).await }
        })?;
    let metadata = Some(Metadata::from_iter([(SOCKET.to_owned(), secret.into())]));
    Ok(Operation { metadata, ..spawned })
}

impl Wish {
    pub(crate) async fn receive(link: &Link) -> Result<Self> {
        link.receive().await
    }
}

impl Offer {
    /// Sends volumes that the caller has locked, and waits until the receiver has stored them. `attached` has the ids of
    /// those that the index lists as such. `contents` is the snapshot that takes the place of each volume.
    pub(crate) async fn send(
        &self,
        ctx: &Context,
        link: &Link,
        attached: &[VolumeId],
        contents: Option<String>,
    ) -> Result<()> {
        link.send(self).await?;

        while let Request::Data { attached: position, snapshots } = link.receive().await? {
            let (id, Index { snapshots: offered, .. }) = match position {
                None => (&self.id, &self.index),
                Some(at) => {
                    attached.get(at).zip(self.index.attached.get(at)).ok_or_else(malformed)?
                }
            };
            if snapshots.len() > offered.len()
                || !snapshots.iter().all(|snapshot| offered.contains(snapshot))
            {
                return Err(malformed());
            }

            Box::pin(send_volume(ctx, link, *id, &parts(&snapshots, contents.clone()))).await?;
        }
        Ok(())
    }

    /// Returns the offer of the sender, which must be one of these kinds of backups.
    pub(crate) async fn receive(link: &Link, kinds: &[&str], wish: Wish) -> Result<Self> {
        link.send(&wish).await?;

        let offer: Self = link.receive().await?;
        if !kinds.contains(&offer.index.kind.as_str()) {
            let kind = kinds.join("\" or \"");
            let text = format_args!("The other server does not send a volume of type \"{kind}\"");
            return Err(Error::invalid(text));
        }

        export::check_index(&offer.index).map_err(host_error)?;
        let is_wanted = wish.has_volumes || offer.index.attached.is_empty();
        if is_wanted && has_unique_snapshots(&offer.index) { Ok(offer) } else { Err(malformed()) }
    }

    /// Leaves out the snapshots of all volumes.
    pub(crate) fn omit_snapshots(&mut self) {
        self.has_snapshots = false;
        self.retain_snapshots(|_| false);
    }

    /// Only keeps the snapshots with some names, in all volumes.
    pub(crate) fn retain_snapshots(&mut self, keep: impl Fn(&String) -> bool) {
        self.index.snapshots.retain(&keep);
        self.index.attached.iter_mut().for_each(|volume| volume.snapshots.retain(&keep));
    }
}

impl OfferedVolume {
    /// Returns the instance or volume that is offered on a link.
    pub(crate) fn of(link: &Link) -> Self {
        Self { link: link.clone(), attached: None }
    }

    /// Returns the attached volume at this position of the same offer.
    pub(crate) fn attached(&self, position: usize) -> Self {
        Self { link: self.link.clone(), attached: Some(position) }
    }

    /// Receives snapshots and then the volume under `names`, in which `None` is a new volume. An existing volume only
    /// receives snapshots, without the data that it already has.
    pub(super) async fn receive(
        &self,
        pool: &Pool,
        claim: &Claim,
        snapshots: Vec<String>,
        names: &[Option<String>],
        sizes: Limits,
    ) -> Result<()> {
        let Self { link, attached } = self;
        let mut staging = Staging::foreign(pool, claim, names, sizes).await.map_err(host_error)?;

        let received = async {
            let present = match names.contains(&None) {
                true => Description::default(),
                false => staging.describe().await.map_err(host_error)?,
            };
            link.send(&Request::Data { attached: *attached, snapshots }).await?;
            link.send_bytes(&present.encode()).await?;
            drop(present);

            let mut data = link.data().await;
            let mut frames = Frames::new(frames::decode(&mut *data));
            let staged = frames.stage(slice::from_mut(&mut staging), names.len());
            staged.await.map_err(host_error)?;
            staging.activate().await.map_err(host_error)
        };

        let received = Box::pin(received).await;
        received.and(staging.delete().await.map_err(host_error))
    }
}

/// Reports to the sender that the copy is complete and durable. The copy stays even if the report is lost.
pub(crate) async fn confirm(link: &Link) {
    let _ = link.send(&Request::Stored).await;
    // The sender closes the connection when it has read the report.
    link.finish().await;
}

/// Reads the checksums of the receiver, and sends it these parts of a volume.
async fn send_volume(
    ctx: &Context,
    link: &Link,
    id: VolumeId,
    parts: &[Option<String>],
) -> Result<()> {
    let present = Description::decode(&link.receive_bytes(limits::CHECKSUMS_BYTES_MAX).await?);
    let present = present.ok_or_else(malformed)?;
    let (source, pool) = LocalVolume::find(ctx, id, parts).await?;

    let (to, sent) = frames::channel();
    let mut data = frames::encode(sent);
    if let Some(rate) = pool::bandwidth(&pool.config) {
        data = bandwidth::limit(data, rate);
    }

    let outgoing = Outgoing::new(source, &pool, Format::Files, present);
    let read = Box::pin(async move { outgoing.send_once(ctx, parts, &to).await });
    let (read, sent) = tokio::join!(read, link.unless_closed(link.send_all(data)));
    sent?.and(read)
}

/// Returns whether no volume of an offer has two snapshots with one name.
fn has_unique_snapshots(index: &Index) -> bool {
    let mut names = HashSet::new();
    let is_unique = index.config.iter().all(|config| match config.container {
        Some(_) if index.kind != export::CUSTOM => {
            config.snapshots.iter().all(|snapshot| names.insert(&snapshot.name))
        }
        _ => config.volume_snapshots.iter().all(|snapshot| names.insert(&snapshot.name)),
    });
    is_unique && index.attached.iter().all(has_unique_snapshots)
}
