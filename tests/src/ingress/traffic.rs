//! A client that sends requests at a fixed rate, whether or not earlier ones were answered.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures::{SinkExt, StreamExt};
use reqwest::{Certificate, Client, Method, Upgraded, Url, redirect::Policy};
use rustix::{process::setpriority_process, thread::gettid};
use tokio::{runtime, task::JoinSet, time};
use tokio_tungstenite::{WebSocketStream, tungstenite::Message};

use super::web;
use crate::{api, namespace::Namespace};

/// The time between two requests.
const PERIOD: Duration = Duration::from_millis(5);
/// One of this many requests is a POST, which a proxy must not repeat.
const POST_EVERY: u64 = 4;
/// One of this many requests opens a new connection. It is odd, so that they use both methods.
const CONNECT_EVERY: u64 = 9;
/// The time between two messages on the WebSocket.
const MESSAGE_PERIOD: Duration = Duration::from_millis(200);
/// The time after which a request or a message counts as failed.
const LIMIT: Duration = Duration::from_secs(45);
/// The priority of the client, which stands for another machine. Daemons have ten times the usual weight, so on a busy
/// machine it would otherwise open connections and send their requests too late.
const NICENESS: i32 = -15;

/// 200 requests a second to the image [`web`], with HTTP/1.1. No request is repeated.
#[derive(Clone, Debug)]
pub struct Traffic {
    /// The first process of the client's network.
    network: u32,
    address: IpAddr,
    url: String,
    websocket: Option<String>,
    /// The file with the only trusted root. Without one, certificates are not verified.
    pub root: Option<PathBuf>,
}

/// The observations of the client.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The number of successful requests.
    pub answered: u64,
    /// The number of successful POSTs.
    pub posts: u64,
    /// The errors of failed requests, and that of the WebSocket.
    pub failures: Vec<String>,
    /// The duration of the slowest successful request.
    pub longest_wait: Duration,
    /// The longest time without a successful response.
    pub longest_gap: Duration,
    /// The versions that have responded.
    pub versions: BTreeSet<String>,
    /// The host names of the instances that have responded.
    pub instances: BTreeSet<String>,
}

struct Answer {
    is_post: bool,
    sent: Instant,
    received: Instant,
    body: String,
}

impl Traffic {
    /// Returns requests from the network of a process to a URL, whose host is at `address`.
    #[must_use]
    pub fn new(network: u32, address: IpAddr, url: &str) -> Self {
        Self { network, address, url: url.to_owned(), websocket: None, root: None }
    }

    /// Also holds a WebSocket to an `http` or `https` URL at the same address.
    #[must_use]
    pub fn with_websocket(self, url: &str) -> Self {
        Self { websocket: Some(url.to_owned()), ..self }
    }

    /// Sends the requests during `work`. The service must already respond, and the last request follows the work.
    pub fn during<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, Outcome)> {
        let is_done = &AtomicBool::new(false);
        let (ready, is_ready) = mpsc::channel();

        thread::scope(|scope| {
            let client = scope.spawn(move || {
                Namespace::existing(self.network).enter_network(|| {
                    setpriority_process(Some(gettid()), NICENESS).context("raise the priority")?;
                    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
                    runtime.block_on(self.run(ready, is_done))
                })
            });

            let result = {
                let _done = SetOnDrop(is_done);
                is_ready.recv().context("the client has ended").and_then(|()| work())
            };
            let outcome = client.join().expect("the client does not panic")?;
            Ok((result?, outcome))
        })
    }

    async fn run(&self, ready: mpsc::Sender<()>, is_done: &AtomicBool) -> Result<Outcome> {
        let reusing = self.client(usize::MAX)?;
        let connecting = self.client(0)?;
        let first = request(reusing.clone(), self.url.clone(), false).await;
        let first = first.context("send the first request")?;
        let socket = match &self.websocket {
            Some(url) => {
                Some(api::upgrade(connecting.get(url)).await.context("open the WebSocket")?)
            }
            None => None,
        };
        ready.send(())?;

        let send = async {
            let mut requests = JoinSet::new();
            let mut ticks = time::interval(PERIOD);
            for number in 1.. {
                ticks.tick().await;
                let is_last = is_done.load(Ordering::Relaxed);
                let client = if number % CONNECT_EVERY == 0 { &connecting } else { &reusing };
                requests.spawn(request(client.clone(), self.url.clone(), number % POST_EVERY == 0));
                if is_last {
                    break;
                }
            }
            requests.join_all().await
        };
        let (results, held) = tokio::join!(send, hold(socket, is_done));

        let mut outcome = Outcome::of(first.received, results)?;
        outcome.failures.extend(held.err().map(|error| format!("WebSocket: {error:#}")));
        Ok(outcome)
    }

    /// Returns a client that keeps this many idle connections.
    fn client(&self, idle: usize) -> Result<Client> {
        let mut builder = Client::builder().no_proxy().http1_only().redirect(Policy::none());
        builder = builder.retry(reqwest::retry::never()).timeout(LIMIT);
        for url in self.websocket.iter().chain([&self.url]) {
            let host = Url::parse(url)?.host_str().context("the URL has no host")?.to_owned();
            builder = builder.resolve(&host, SocketAddr::new(self.address, 0));
        }

        builder = match &self.root {
            Some(root) => builder.tls_certs_only([Certificate::from_pem(&fs::read(root)?)?]),
            None => builder.tls_danger_accept_invalid_certs(true),
        };
        Ok(builder.pool_max_idle_per_host(idle).build()?)
    }
}

impl Outcome {
    /// Fails if a request has failed, or the WebSocket has ended.
    pub fn check(&self) -> Result<()> {
        let count = self.failures.len();
        let kinds = BTreeSet::from_iter(&self.failures);
        ensure!(count == 0, "{count} failures beside {} responses: {kinds:?}", self.answered);
        Ok(())
    }

    /// Sums up the results, which are in the order of their ends.
    fn of(begin: Instant, results: Vec<Result<Answer>>) -> Result<Self> {
        let mut outcome = Self::default();
        let mut latest = begin;

        for result in results {
            match result {
                Ok(Answer { is_post, sent, received, body }) => {
                    outcome.answered += 1;
                    outcome.posts += u64::from(is_post);
                    outcome.longest_wait = outcome.longest_wait.max(received - sent);
                    outcome.longest_gap = outcome.longest_gap.max(received - latest);
                    latest = latest.max(received);
                    outcome.versions.insert(web::field(&body, "version")?.to_owned());
                    outcome.instances.insert(web::field(&body, "instance")?.to_owned());
                }
                Err(error) => outcome.failures.push(format!("{error:#}")),
            }
        }
        Ok(outcome)
    }
}

/// Stops the client also if the work panics.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

async fn request(client: Client, url: String, is_post: bool) -> Result<Answer> {
    let sent = Instant::now();
    let method = if is_post { Method::POST } else { Method::GET };
    let request = client.request(method.clone(), url);
    let request = if is_post { request.body("contents") } else { request };

    let body = async { request.send().await?.error_for_status()?.text().await };
    let body = body.await.context(method)?;
    Ok(Answer { is_post, sent, received: Instant::now(), body })
}

/// Exchanges messages until the work is done, and one after it.
async fn hold(socket: Option<WebSocketStream<Upgraded>>, is_done: &AtomicBool) -> Result<()> {
    let Some(mut socket) = socket else { return Ok(()) };
    let mut ticks = time::interval(MESSAGE_PERIOD);

    for number in 0_u64.. {
        ticks.tick().await;
        let is_last = is_done.load(Ordering::Relaxed);
        let message = Message::text(number.to_string());
        socket.send(message.clone()).await?;

        let echo = time::timeout(LIMIT, socket.next()).await?.context("it was closed")??;
        ensure!(echo == message, "{message} was answered with {echo}");
        if is_last {
            break;
        }
    }
    Ok(())
}
