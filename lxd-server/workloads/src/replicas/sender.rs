//! Sending points from the stores of this member to those of another one.

use super::holder::{Request, Step, Stock};
use super::shared;
use super::{pool, store_error};
use crate::data::round::{Receiver, Round, Track};
use crate::data::transfer::reporter;
use base::id::{InstanceId, PointId, TemporaryId};
use futures::FutureExt;
use futures::future::BoxFuture;
use host::storage::volumes::points::{Capture, Source, Store};
use lxd_member::context::Context;
use lxd_member::db::tables::config;
use lxd_member::db::tables::replicas::Replicated;
use lxd_member::error::{ErrorContext, Kind, Result};
use lxd_member::operations::Progress;
use lxd_member::peers::bandwidth::{self, Data};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::peers::streams;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared_api::config::{Effective, pool as pool_config, setting};
use shared_api::paths;
use std::fmt::Display;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio_util::io::InspectReader;

/// A transfer of an instance's data to another member.
pub struct Sender<'a> {
    pub ctx: &'a Context,
    pub instance: InstanceId,
    pub receiver: &'a OtherMember,
    /// The round that is pending in the row of the replica, or `None` for the data of a former owner.
    pub round: Option<PointId>,
    /// Whether the instance is down until the end, so that no limit applies.
    pub is_urgent: bool,
    /// The bytes that were sent.
    pub bytes: Arc<AtomicU64>,
    /// The operation whose client waits for the transfer.
    pub progress: Option<&'a Progress>,
}

/// The store of a volume at the receiver of a transfer.
pub(super) struct Destination<'a> {
    pub(super) sender: &'a Sender<'a>,
    pub(super) volume: Replicated,
}

/// Whether only the changes since a base are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Base {
    Used,
    Ignored,
}

impl Base {
    /// Sends the changes of an instance to a member, and then all data if that member cannot apply them.
    pub(super) async fn with_fallback<T, F: Future<Output = Result<T>>>(
        instance: impl Display,
        member: &str,
        send: impl Fn(Self) -> F,
    ) -> Result<T> {
        match send(Self::Used).await {
            Err(error) if error.kind == Kind::Stale => {
                tracing::warn!(%instance, member, "All data is sent again: {}", error.chain());
                send(Self::Ignored).await
            }
            sent => sent,
        }
    }
}

impl Sender<'_> {
    /// Asks the receiver to begin, continue or commit the transfer. Only `Step::Begin` returns any stock.
    pub async fn request(&self, step: Step) -> Result<Vec<Stock>> {
        let Self { ctx, instance, round, .. } = *self;
        let request = Request { instance, sender: ctx.node.id(), round, step };
        self.post(paths::INTERNAL_ROUND, &request).await
    }

    /// Sends a request to the receiver, and waits for its answer unless the member is gone.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let Self { ctx, receiver, .. } = *self;
        tokio::select! {
            answer = receiver.remote.compute(path, body) => answer,
            () = lookup::gone(ctx, receiver.id) => Err(receiver.remote.lost()),
        }
    }

    /// Sends data that does not change as a point beside `base`. The receiver stores it with `volume`.
    pub async fn send_point(
        &self,
        store: &Store,
        source: Source,
        volume: &Replicated,
        point: PointId,
        base: PointId,
    ) -> Result<()> {
        let send = |usage| self.send_beside(store, source.clone(), volume, point, base, usage);
        Base::with_fallback(self.instance, &self.receiver.name, send).await
    }

    /// Runs one attempt of [`Self::send_point`], and deletes the point from this member's store afterwards.
    async fn send_beside(
        &self,
        store: &Store,
        source: Source,
        volume: &Replicated,
        point: PointId,
        base: PointId,
        usage: Base,
    ) -> Result<()> {
        let begin = Step::Begin { volumes: vec![volume.clone()], point, base: Some(base) };
        let stocks = self.request(begin).await?;
        let stock = stocks.first().context("read the answer of a member")?;
        let uses_base = usage == Base::Used && stock.has_base && store.can_send_from(base);
        let base = uses_base.then_some(base);

        // An interrupted attempt can have left a part of the point in the store.
        let discard = async || store.discard(point).await.map_err(store_error);
        discard().await?;

        let sent = async {
            let capture = store.begin(source, point, base, stock.format).await;
            let mut capture = capture.map_err(store_error)?;
            capture.keep_base();

            let receiver = &Destination { sender: self, volume: volume.clone() };
            let round = Round { ctx: self.ctx, users: &[], receiver };
            round.run(&mut [Track { capture: &mut capture, writer: None }]).boxed().await.map(drop)
        };
        let sent = sent.await;

        sent.and(discard().await)
    }

    /// Sends the next section of a capture.
    async fn send(&self, capture: &mut Capture, volume: &Replicated) -> Result<()> {
        let ctx = self.ctx;
        let part = capture.header;
        let pool = pool(ctx, volume).await?;
        let is_compressed = pool_config::is_compressed(&pool.driver, &pool.config);

        let (reader, writer) = tokio::io::duplex(streams::CHUNK_BYTES);
        let mut data: Data = Box::new(reader);
        if is_compressed {
            data = bandwidth::compress(data);
        }
        let data = self.metered(data).await?;

        // The receiver fetches the stream while it serves the request, so the offer comes first.
        let stream = TemporaryId::random();
        streams::offer(ctx, self.receiver.clone(), stream, data);

        let received = async {
            let step = Step::Data { volume: volume.clone(), part, stream, is_compressed };
            let received = self.request(step).await;
            // A receiver that has failed early never closes the stream.
            streams::state(ctx).streams.close(stream);
            received
        };

        match tokio::join!(capture.send(writer), received) {
            // A failed receiver interrupts the capture, so its error is the cause.
            (Err(host::storage::Error::Interrupted) | Ok(()), Err(error)) => Err(error),
            (sent, _) => sent.map_err(store_error),
        }
    }

    /// Counts the bytes of a stream, and limits it together with the other streams of this member.
    async fn metered(&self, data: Data) -> Result<Data> {
        let settings = self.ctx.db.read_local(config::all).await?;
        let rate = Effective::server(&settings)
            .parsed(setting::server::CLUSTER_REPLICAS_BANDWIDTH)
            .bytes();
        let data = match NonZeroU64::new(rate).filter(|_| !self.is_urgent) {
            Some(rate) => shared::state(self.ctx).budget.limit(data, rate),
            None => data,
        };

        let bytes = Arc::clone(&self.bytes);
        let mut report = self.progress.cloned().map(reporter);
        Ok(Box::new(InspectReader::new(data, move |chunk: &[u8]| {
            report.iter_mut().for_each(|report| report(chunk));
            bytes.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        })))
    }
}

impl Receiver for Destination<'_> {
    fn take<'a>(&'a self, _: usize, capture: &'a mut Capture) -> BoxFuture<'a, Result<()>> {
        self.sender.send(capture, &self.volume).boxed()
    }
}
