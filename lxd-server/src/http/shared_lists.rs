//! Shares one response between identical requests for a list that wait at the same time.
//!
//! A list can have megabytes. Building it for a hundred clients at once would occupy all threads and keep a copy for
//! each of them. Only requests that arrived before the list was read share it, so every client sees the latest state.

use std::collections::HashMap;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::response::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Mutex as AsyncMutex, watch};

use super::routing::Rule;
use super::stale_reads::AcceptsStale;
use lxd_member::access::{Audience, Caller};
use lxd_member::error::{ErrorContext, Result};

/// The lists that are being requested.
#[derive(Default)]
pub(crate) struct SharedLists(Mutex<HashMap<Key, List>>);

/// The key of a list. Requests with the same key get the same response.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    url: String,
    audience: Audience,
}

#[derive(Clone)]
struct List {
    /// Held while the list is read.
    reading: Arc<AsyncMutex<()>>,
    /// The response for waiting requests, or `None` while no request is waiting to read the list.
    next: Option<watch::Receiver<Option<SharedResponse>>>,
    requests: usize,
}

type SharedResponse = Arc<(Parts, Bytes)>;

/// Middleware: shares responses between identical requests for lists.
pub(crate) async fn share(
    State(lists): State<Arc<SharedLists>>,
    request: Request,
    next: Next,
) -> Response {
    let Some(key) = key(&request) else { return next.run(request).await };
    let _counted = Counted::new(&lists, &key);
    let mut work = Some((request, next));
    loop {
        let mut waiting = match lists.join(&key) {
            Role::Waits(waiting) => waiting,
            Role::Reads(reading, shared) => {
                let _turn = reading.lock().await;
                lists.begin(&key);
                let (request, next) = work.take().expect("a request reads at most once");
                return match read(next.run(request).await).await {
                    Ok(read) => {
                        shared.send_replace(Some(read.clone()));
                        respond(&read)
                    }
                    Err(error) => error.into_response(),
                };
            }
        };
        // If the client whose request reads the list disconnects, another one reads it.
        if let Ok(shared) = waiting.wait_for(Option::is_some).await {
            return respond(shared.as_ref().expect("waited for it"));
        }
    }
}

/// Returns the key of the requested list, or `None` if its response is not shared.
fn key(request: &Request) -> Option<Key> {
    let is_list = request.extensions().get::<Rule>()?.is_shared;
    // Stale responses are marked with their age, so they cannot be shared.
    if !is_list || request.extensions().get::<AcceptsStale>().is_some() {
        return None;
    }
    let audience = request.extensions().get::<Caller>()?.audience()?;
    Some(Key { url: request.uri().path_and_query()?.to_string(), audience })
}

enum Role {
    /// Waits for the request that reads the list.
    Waits(watch::Receiver<Option<SharedResponse>>),
    /// Reads the list when it is its turn, for itself and for waiting requests.
    Reads(Arc<AsyncMutex<()>>, watch::Sender<Option<SharedResponse>>),
}

impl SharedLists {
    fn join(&self, key: &Key) -> Role {
        let mut lists = self.lists();
        let list = lists.get_mut(key).expect("the request is counted");
        match &list.next {
            Some(next) if next.has_changed().is_ok() => Role::Waits(next.clone()),
            _ => {
                let (shared, next) = watch::channel(None);
                list.next = Some(next);
                Role::Reads(list.reading.clone(), shared)
            }
        }
    }

    /// Marks the list as being read, so that later requests wait for the next response.
    fn begin(&self, key: &Key) {
        if let Some(list) = self.lists().get_mut(key) {
            list.next = None;
        }
    }

    fn lists(&self) -> MutexGuard<'_, HashMap<Key, List>> {
        self.0.lock()
    }
}

/// Keeps a list as long as it has requests.
struct Counted<'a>(&'a SharedLists, &'a Key);

impl<'a> Counted<'a> {
    fn new(lists: &'a SharedLists, key: &'a Key) -> Self {
        let new = || List { reading: Arc::default(), next: None, requests: 0 };
        lists.lists().entry(key.clone()).or_insert_with(new).requests += 1;
        Self(lists, key)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        let mut lists = self.0.lists();
        if let Some(list) = lists.get_mut(self.1) {
            list.requests -= 1;
            if list.requests == 0 {
                lists.remove(self.1);
            }
        }
    }
}

async fn read(response: Response) -> Result<SharedResponse> {
    let (parts, body) = response.into_parts();
    let body = body.collect().await.context("read a list")?.to_bytes();
    Ok(Arc::new((parts, body)))
}

fn respond(shared: &SharedResponse) -> Response {
    let (parts, body) = &**shared;
    Response::from_parts(parts.clone(), Body::from(body.clone()))
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::*;

    fn profiles() -> Key {
        Key { url: "/1.0/profiles".to_owned(), audience: Audience::Administrators }
    }

    #[tokio::test]
    async fn requests_only_share_responses_that_are_read_after_their_arrival() {
        let lists = SharedLists::default();
        let key = &profiles();
        let _requests = [(); 3].map(|()| Counted::new(&lists, key));
        let Role::Reads(_, shared) = lists.join(key) else { panic!("the first one reads") };
        let Role::Waits(mut waiting) = lists.join(key) else { panic!("the second one waits") };
        lists.begin(key);
        assert!(matches!(lists.join(key), Role::Reads(..)), "the third one reads again");
        let (parts, ()) = Response::builder().status(StatusCode::OK).body(()).unwrap().into_parts();
        shared.send_replace(Some(Arc::new((parts, Bytes::from_static(b"x")))));
        assert_eq!(waiting.wait_for(Option::is_some).await.unwrap().as_ref().unwrap().1, "x");
    }

    #[tokio::test]
    async fn a_waiting_request_reads_the_list_if_the_reader_disconnects() {
        let lists = SharedLists::default();
        let key = &profiles();
        let _requests = [(); 2].map(|()| Counted::new(&lists, key));
        let reads = lists.join(key);
        let Role::Waits(mut waiting) = lists.join(key) else { panic!("the second one waits") };
        drop(reads);
        assert!(waiting.wait_for(Option::is_some).await.is_err());
        assert!(matches!(lists.join(key), Role::Reads(..)));
    }
}
