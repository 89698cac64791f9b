//! Limits the processor time and the memory that the reads of one client can take from all others.
//!
//! A request for a large object occupies a thread for milliseconds. With hundreds of them in the runtime's queue, every
//! other task would wait for seconds at each of its steps. So requests of clients queue here instead, for each single
//! poll. A request that waits for the database or for an operation holds no turn.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::{Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use base::limits;
use lxd_member::access::Caller;
use lxd_member::error::{Error, ErrorContext, Kind, Result};

/// Size from which a response counts as unread, in bytes. Smaller ones are always sent.
const LARGE_BYTES: u64 = 16 << 10;

/// The shares of all clients that have requests or unread responses.
pub(crate) struct Shares {
    /// Turns of all clients together. One thread remains for the database, the other members and the Unix socket.
    turns: Semaphore,
    turns_per_client: usize,
    unread_bytes_max: usize,
    /// The clients by fingerprint.
    clients: Mutex<HashMap<String, Weak<Share>>>,
}

struct Share {
    turns: Semaphore,
    /// The unread responses by address, because several requests can share one list.
    unread: Mutex<HashMap<usize, Weak<Unread>>>,
}

/// The body of a response, which exists until the connections have sent it.
struct Unread {
    bytes: Bytes,
    _share: Arc<Share>,
}

/// Middleware: runs the reads of trusted clients within their shares.
pub(crate) async fn limit(
    State(shares): State<Arc<Shares>>,
    request: Request,
    next: Next,
) -> Response {
    let client = request.extensions().get::<Caller>().filter(|who| who.is_listed_client());
    let reader = client.filter(|_| request.method() == Method::GET);
    let share = reader.map(|who| shares.of(&who.requestor().username));
    let Some(share) = share else { return next.run(request).await };
    let response = shares.in_turns(&share, next.run(request)).await;
    shares.count(share, response).await.unwrap_or_else(IntoResponse::into_response)
}

impl Shares {
    /// Creates the shares for the threads of the current runtime.
    pub(crate) fn new() -> Self {
        let threads = tokio::runtime::Handle::current().metrics().num_workers();
        Self {
            turns: Semaphore::new((threads - 1).max(1)),
            turns_per_client: (threads / 2).max(1),
            unread_bytes_max: limits::UNREAD_BYTES_PER_CLIENT,
            clients: Mutex::default(),
        }
    }

    fn of(&self, fingerprint: &str) -> Arc<Share> {
        let mut clients = self.clients.lock();
        if let Some(share) = clients.get(fingerprint).and_then(Weak::upgrade) {
            return share;
        }
        clients.retain(|_, share| share.strong_count() > 0);
        let turns = Semaphore::new(self.turns_per_client);
        let share = Arc::new(Share { turns, unread: Mutex::default() });
        clients.insert(fingerprint.to_owned(), Arc::downgrade(&share));
        share
    }

    /// Runs `work`, and waits for a turn before each poll.
    async fn in_turns<F: Future>(&self, share: &Share, work: F) -> F::Output {
        let mut work = pin!(work);
        loop {
            let turns = (turn(&share.turns).await, turn(&self.turns).await);
            if let Poll::Ready(output) =
                poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await
            {
                return output;
            }
            drop(turns);
            next_wakeup().await;
        }
    }

    /// Counts a large response as unread until it is sent. Streams are not counted, because they are produced only as
    /// fast as the client reads them.
    async fn count(&self, share: Arc<Share>, response: Response) -> Result<Response> {
        let kind = response.headers().get(header::CONTENT_TYPE);
        let is_large = response.body().size_hint().exact().is_some_and(|size| size >= LARGE_BYTES);
        if !is_large || kind.is_none_or(|kind| kind != "application/json") {
            return Ok(response);
        }
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.context("read the response")?.to_bytes();
        let unread = share.add(bytes, self.unread_bytes_max).ok_or_else(|| {
            let text = "Too many responses to this client are unread; read them or send fewer requests at once";
            Error::new(Kind::Busy, text)
        })?;
        Ok(Response::from_parts(parts, Body::from(Bytes::from_owner(Owner(unread)))))
    }
}

impl Share {
    /// Adds a response, unless the others have `bytes_max` bytes already.
    fn add(self: &Arc<Self>, bytes: Bytes, bytes_max: usize) -> Option<Arc<Unread>> {
        let mut all = self.unread.lock();
        let address = bytes.as_ptr().addr();
        if let Some(shared) = all.get(&address).and_then(Weak::upgrade) {
            return Some(shared);
        }
        all.retain(|_, unread| unread.strong_count() > 0);
        let sizes = all.values().filter_map(Weak::upgrade).map(|unread| unread.bytes.len());
        if sizes.sum::<usize>() >= bytes_max {
            return None;
        }
        let unread = Arc::new(Unread { bytes, _share: self.clone() });
        all.insert(address, Arc::downgrade(&unread));
        Some(unread)
    }
}

struct Owner(Arc<Unread>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0.bytes
    }
}

async fn turn(turns: &Semaphore) -> SemaphorePermit<'_> {
    if let Ok(turn) = turns.try_acquire() {
        return turn;
    }
    let turn = turns.acquire().await.expect("the semaphore is never closed");
    // The runtime only looks at its sockets and timers when a thread has nothing else to do, or after many polls.
    tokio::task::yield_now().await;
    turn
}

/// Waits until the current task is woken.
async fn next_wakeup() {
    let mut is_woken = false;
    poll_fn(|_| match std::mem::replace(&mut is_woken, true) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::http::StatusCode;
    use axum::{Router, middleware, routing};
    use tower::ServiceExt;

    use super::*;
    use crate::http::respond::Sync;
    use lxd_member::access::{Principal, Proof, Rights};

    fn limited(router: Router, shares: Shares) -> Router {
        router.layer(middleware::from_fn_with_state(Arc::new(shares), limit))
    }

    async fn get(router: Router, client: &str, path: &str) -> Response {
        let principal = Principal::of_certificate(client, client, Rights::of_admin());
        let address = ([127, 0, 0, 1], 1).into();
        let caller = Caller::client(Proof::Certificate(client.to_owned()), principal, address);
        let request = Request::builder().uri(path).extension(caller);
        router.oneshot(request.body(Body::empty()).unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn the_queue_of_a_client_does_not_delay_others() {
        let shares = Arc::new(Shares::new());
        let busy = shares.of("busy");
        let served = Arc::new(AtomicUsize::new(0));
        let running = turn(&busy.turns).await;
        let request = || {
            let shares = shares.clone();
            let busy = busy.clone();
            let served = served.clone();
            let work = async move { served.fetch_add(1, Ordering::Relaxed) };
            tokio::spawn(async move { shares.in_turns(&busy, work).await })
        };
        let queued: Vec<_> = (0..100).map(|_| request()).collect();
        tokio::task::yield_now().await;
        drop(running);
        let several_steps = async {
            for _ in 0..3 {
                tokio::task::yield_now().await;
            }
            served.load(Ordering::Relaxed)
        };
        let before = shares.in_turns(&shares.of("other"), several_steps).await;
        assert!(before < 20, "{before} requests came first");
        futures::future::try_join_all(queued).await.unwrap();
    }

    #[tokio::test]
    async fn waiting_requests_hold_no_turn() {
        let router = Router::new()
            .route("/wait", routing::get(std::future::pending::<()>))
            .route("/", routing::get(async || ()));
        let router = limited(router, Shares::new());
        tokio::select! {
            biased;
            _ = get(router.clone(), "a", "/wait") => unreachable!("the handler never returns"),
            response = get(router, "a", "/") => assert_eq!(response.status(), StatusCode::OK),
        }
    }

    #[tokio::test]
    async fn unread_responses_are_limited_for_each_client() {
        let list = Bytes::from(vec![b' '; 20_000]);
        let shared =
            move || std::future::ready(([("content-type", "application/json")], list.clone()));
        let router = Router::new()
            .route("/large", routing::get(async || Sync("x".repeat(20_000))))
            .route("/shared", routing::get(shared))
            .route("/small", routing::get(async || Sync("x")));
        let router = limited(router, Shares { unread_bytes_max: 50_000, ..Shares::new() });
        let mut unread = Vec::new();
        for path in ["/shared", "/shared", "/shared", "/large", "/large", "/small"] {
            unread.push(get(router.clone(), "a", path).await);
        }
        assert!(unread.iter().all(|response| response.status() == StatusCode::OK));
        let status = async |client| get(router.clone(), client, "/large").await.status();
        assert_eq!(status("a").await, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(status("b").await, StatusCode::OK);
        drop(unread);
        assert_eq!(status("a").await, StatusCode::OK);
    }
}
