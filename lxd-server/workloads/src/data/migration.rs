//! The protocol of copies between clusters, for instances and custom volumes. Neither side trusts the other.
//!
//! The sender describes a locked volume in an `Offer`. The receiver answers with a `Request` and the checksums of its
//! files, and gets each snapshot and the volume as the changes since the one before. The sender only succeeds when the
//! receiver has confirmed that the copy is durable, because clients delete the original of a move afterwards.

use super::link::{self, Link, malformed};
use super::transfer::{LocalVolume, parts, read_volumes};
use base::id::{TemporaryId, VolumeId};
use base::limits;
use futures::future::BoxFuture;
use host::export;
use host::storage::volumes::{Base, Claim, Format, Incoming, Limits};
use host::storage::{self, Pool};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{Metadata, NewOperation, Progress};
use lxd_member::peers::bandwidth::{self, Data};
use lxd_member::peers::dial::Dialer;
use lxd_member::peers::streams::CHUNK_BYTES;
use lxd_resources::model::errors::host_error;
use serde::{Deserialize, Serialize};
use shared_api::config::pool;
use shared_api::exports::Index;
use shared_api::migration::{Peer, SOCKET};
use shared_api::operations::Operation;
use shared_api::reason::Reason;
use std::collections::HashSet;

/// The key with the project in the metadata of a waiting operation.
pub(crate) const PROJECT: &str = "project";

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

/// The data that the receiver needs.
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    snapshots: Vec<String>,
    /// Whether the data is sent as changes. A single new volume is a plain tarball, which saves reading it twice.
    has_patches: bool,
}

/// The receiver's confirmation.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {}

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
        let dialer = Dialer::new(&peer)?;
        return ctx.operations.spawn(task, move |progress| async move {
            let socket = progress.unless_cancelled(Box::pin(dialer.connect())).await??;
            Box::pin(link::run(socket, &progress, work)).await
        });
    }

    let project = task.project.clone();
    let mut secret = String::new();
    let metadata = |secrets: Vec<String>| {
        secret = secrets.concat();
        Metadata::from_iter([(PROJECT.to_owned(), project.into())])
    };

    let spawned = ctx.operations.spawn_with_sockets(
        task,
        1,
        metadata,
        |progress: Progress, sockets| async move {
            let connected = sockets.connected_within(limits::MIGRATION_SILENCE);
            let socket = progress.unless_cancelled(connected).await??.remove(0);
            Box::pin(link::run(socket, &progress, work)).await
        },
    )?;
    let metadata = Some(Metadata::from_iter([(SOCKET.to_owned(), secret.into())]));
    Ok(Operation { metadata, ..spawned })
}

impl Offer {
    /// Sends a volume that the caller has locked, and waits until the receiver has stored it. `contents` is the snapshot
    /// that takes the place of the volume.
    pub(crate) async fn send(
        &self,
        ctx: &Context,
        link: &Link,
        contents: Option<String>,
    ) -> Result<()> {
        link.send(self).await?;
        let request = link.receive::<Request>().await?;
        let offered = &self.index.snapshots;
        let base =
            Base::decode(Format::Patches, &link.receive_bytes(limits::CHECKSUMS_BYTES_MAX).await?);
        let is_offered = request.snapshots.len() <= offered.len()
            && request.snapshots.iter().all(|name| offered.contains(name));
        let base = base.filter(|_| is_offered).ok_or_else(malformed)?;
        let parts = parts(&request.snapshots, contents);
        let (source, pool) = LocalVolume::find(ctx, self.id, &parts).await?;
        let (from, to) = tokio::io::duplex(4 * CHUNK_BYTES);
        let from: Data = match pool::bandwidth(&pool.config) {
            Some(rate) => bandwidth::limit(Box::new(from), rate),
            None => Box::new(from),
        };

        let format = request.format();
        let id = TemporaryId::random();
        let sent = read_volumes(ctx, &source, &pool, &parts, id, async move |volumes| {
            let send = async { tokio::join!(volumes.send(format, base, to), link.send_all(from)) };
            let (read, sent) = link.unless_closed(Box::pin(send)).await?;
            sent.and(read.map_err(|error| host_error(&error)))
        });
        Box::pin(sent).await?;
        link.receive::<Stored>().await.map(drop)
    }

    /// Returns the offer of the sender, which must be of this kind of backup.
    pub(crate) async fn receive(link: &Link, kind: &str) -> Result<Self> {
        Self::receive_one_of(link, &[kind]).await
    }

    /// Like [`Self::receive`], for a receiver that accepts several kinds.
    pub(crate) async fn receive_one_of(link: &Link, kinds: &[&str]) -> Result<Self> {
        let offer: Self = link.receive().await?;
        if !kinds.contains(&offer.index.kind.as_str()) {
            let kind = kinds.join("\" or \"");
            let text = format_args!("The other server does not send a volume of type \"{kind}\"");
            return Err(Error::invalid(text));
        }

        export::check_index(&offer.index).map_err(|error| host_error(&error))?;
        let mut names = HashSet::new();
        let is_unique = offer.index.config.iter().all(|config| match config.container {
            Some(_) if offer.index.kind != export::CUSTOM => {
                config.snapshots.iter().all(|one| names.insert(one.name.clone()))
            }
            _ => config.volume_snapshots.iter().all(|one| names.insert(one.name.clone())),
        });
        if is_unique { Ok(offer) } else { Err(malformed()) }
    }
}

impl Request {
    fn format(&self) -> Format {
        if self.has_patches { Format::Patches } else { Format::Tar }
    }
}

/// Receives offered snapshots and then the volume under `names`, in which `None` is a new volume. An existing volume only
/// receives snapshots, without the data that it already has.
pub(super) async fn receive(
    link: &Link,
    pool: &Pool,
    claim: &Claim,
    snapshots: Vec<String>,
    names: &[Option<String>],
    sizes: Limits,
) -> Result<()> {
    let host = |error: storage::Error| host_error(&error);
    let id = TemporaryId::random();
    let exists = !names.contains(&None);
    let request = Request { has_patches: exists || !snapshots.is_empty(), snapshots };
    let mut incoming =
        Incoming::foreign(pool, claim, request.format(), sizes).await.map_err(host)?;
    let received = async {
        let mut base = Base::default().encode(Format::Patches);
        if exists {
            let present = incoming.reuse(id).await.map_err(host)?.encode(Format::Patches);
            if present.len() as u64 <= limits::CHECKSUMS_BYTES_MAX {
                base = present;
            }
        }
        link.send(&request).await?;
        link.send_bytes(&base).await?;
        let mut data = link.data().await;
        incoming.receive(names, id, &mut *data).await.map_err(host)
    };

    let received = Box::pin(received).await;
    received.and(incoming.delete().await.map_err(host))
}

/// Reports to the sender that the copy is complete and durable. The copy stays even if the report is lost.
pub(crate) async fn confirm(link: &Link) {
    let _ = link.send(&Stored {}).await;
    // The sender closes the connection when it has read the report.
    link.finish().await;
}
