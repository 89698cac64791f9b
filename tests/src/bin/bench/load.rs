//! Request rates and latencies, and the gaps between writes while the leader changes.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::json;
use tests::{
    api::{Api, block_on},
    daemon::LIMIT,
    host::Host,
    wait::wait_until,
};
use tokio::{runtime, task::JoinSet};

const GETS: u32 = 300;
const HANDSHAKES: u32 = 50;
/// Duration of one sample of a rate.
const DURATION: Duration = Duration::from_secs(1);
/// Number of writes that must succeed before and after the leader is stopped.
const AFTERWARDS: u32 = 20;

pub(crate) struct Gap {
    pub(crate) ms: f64,
    pub(crate) errors: u32,
}

/// Returns the latency in ms of each request on one connection.
pub(crate) fn gets(api: &Api) -> Result<Vec<f64>> {
    times(api, "/1.0/cluster/members?recursion=1", GETS)
}

/// Returns the latency in ms of each GET of `path`, `count` times.
pub(crate) fn times(api: &Api, path: &str, count: u32) -> Result<Vec<f64>> {
    block_on(async {
        let mut times = Vec::new();
        for _ in 0..count {
            let begin = Instant::now();
            api.send(Method::GET, path, None).await?.metadata()?;
            times.push(begin.elapsed().as_secs_f64() * 1000.0);
        }
        Ok(times)
    })
}

/// Returns the time in ms of each new TLS connection with a GET /1.0 of an untrusted client.
pub(crate) fn handshakes(host: &Host) -> Result<Vec<f64>> {
    let url = format!("https://{}/1.0", host.endpoint());
    host.namespace().enter_network(|| {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.context("start a runtime")?.block_on(async {
            let client = reqwest::Client::builder().tls_danger_accept_invalid_certs(true);
            let client = client.pool_max_idle_per_host(0).no_proxy().build()?;
            let mut times = Vec::new();
            for _ in 0..HANDSHAKES {
                let begin = Instant::now();
                let reply = client.get(&url).send().await?;
                ensure!(reply.status() == 200, "{url}: {}", reply.status());
                reply.bytes().await?;
                times.push(begin.elapsed().as_secs_f64() * 1000.0);
            }
            Ok(times)
        })
    })
}

/// Returns the writes per second. With POST, each client creates profiles. With PUT, it updates its first one of sample 0.
pub(crate) fn rate(api: &Api, clients: u32, method: &Method, sample: u32) -> Result<f64> {
    let done = Arc::new(AtomicU32::new(0));
    let creates = *method == Method::POST;
    let kind = format!("of{clients}-{}", if creates { sample } else { 0 });
    block_on(async {
        let mut tasks = JoinSet::new();
        let begin = Instant::now();
        for client in 0..clients {
            let api = api.clone();
            let method = method.clone();
            let done = done.clone();
            let kind = kind.clone();
            tasks.spawn(async move {
                let mut number = 0;
                while begin.elapsed() < DURATION {
                    let name = clients_name(&kind, client, if creates { number } else { 0 });
                    write(&api, method.clone(), name).await?;
                    done.fetch_add(1, Ordering::Relaxed);
                    number += 1;
                }
                anyhow::Ok(())
            });
        }
        while let Some(ended) = tasks.join_next().await {
            ended.context("a client panicked")??;
        }
        Ok(f64::from(done.load(Ordering::Relaxed)) / begin.elapsed().as_secs_f64())
    })
}

/// Runs `fault` and returns the time from its beginning until a new write has succeeded. The writes update the
/// profile `name`.
pub(crate) fn gap(api: &Api, name: &str, fault: impl FnOnce() -> Result<()>) -> Result<Gap> {
    block_on(write(api, Method::POST, name.to_owned()))?;
    let begin = Instant::now();
    let mut errors = 0;
    fault()?;
    loop {
        let written = block_on(write(api, Method::PUT, name.to_owned()));
        if written.is_ok() {
            return Ok(Gap { ms: begin.elapsed().as_secs_f64() * 1000.0, errors });
        }
        errors += 1;
        ensure!(begin.elapsed() < Duration::from_secs(120), "no write succeeds: {written:?}");
    }
}

/// Returns the longest period between two successful writes while `work` runs, and shortly afterwards.
pub(crate) fn longest_gap(api: &Api, name: &str, work: impl FnOnce() -> Result<()>) -> Result<Gap> {
    block_on(write(api, Method::POST, name.to_owned()))?;
    let done = Arc::new(AtomicU32::new(0));
    let end = Arc::new(AtomicBool::new(false));
    let writer = {
        let api = api.clone();
        let name = name.to_owned();
        let done = done.clone();
        let end = end.clone();
        tests::api::runtime().spawn(async move {
            let mut gap = Gap { ms: 0.0, errors: 0 };
            let mut last = Instant::now();
            while !end.load(Ordering::Relaxed) {
                if write(&api, Method::PUT, name.clone()).await.is_err() {
                    gap.errors += 1;
                    continue;
                }
                gap.ms = gap.ms.max(last.elapsed().as_secs_f64() * 1000.0);
                last = Instant::now();
                done.fetch_add(1, Ordering::Relaxed);
            }
            gap
        })
    };
    let writes_on = || {
        let target = done.load(Ordering::Relaxed) + AFTERWARDS;
        let reached = || (done.load(Ordering::Relaxed) >= target).then_some(());
        wait_until("the writer continues", 2 * LIMIT, reached)
    };
    let result = writes_on().and_then(|()| work()).and_then(|()| writes_on());
    end.store(true, Ordering::Relaxed);
    let gap = block_on(writer).context("the writer panicked")?;
    result.map(|()| gap)
}

/// Creates the profiles of these numbers with several clients.
pub(crate) fn fill(api: &Api, numbers: Range<u32>, clients: u32) -> Result<()> {
    let next = Arc::new(AtomicU32::new(numbers.start));
    let end = numbers.end;
    block_on(async {
        let mut tasks = JoinSet::new();
        for _ in 0..clients {
            let api = api.clone();
            let next = next.clone();
            tasks.spawn(async move {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= end {
                        return anyhow::Ok(());
                    }
                    write(&api, Method::POST, format!("grown-{number}")).await?;
                }
            });
        }
        while let Some(ended) = tasks.join_next().await {
            ended.context("a client panicked")??;
        }
        Ok(())
    })
}

/// Creates the profiles of these numbers one by one until `limit`, and returns the rate per second.
pub(crate) fn one_by_one(api: &Api, numbers: Range<u32>, limit: Duration) -> Result<f64> {
    let begin = Instant::now();
    let mut count = 0;
    block_on(async {
        for number in numbers {
            write(api, Method::POST, format!("grown-{number}")).await?;
            count += 1;
            if begin.elapsed() > limit {
                break;
            }
        }
        Ok(f64::from(count) / begin.elapsed().as_secs_f64())
    })
}

/// Creates and updates profiles alternately with several clients, until `writes` are done.
pub(crate) fn mix(api: &Api, writes: u32, clients: u32) -> Result<()> {
    block_on(async {
        let mut tasks = JoinSet::new();
        for client in 0..clients {
            let api = api.clone();
            let numbers = client..writes;
            tasks.spawn(async move {
                for number in numbers.step_by(clients as usize) {
                    let index = (number - client) / clients;
                    let method = if index.is_multiple_of(2) { Method::POST } else { Method::PUT };
                    write(&api, method, clients_name("mix", client, index / 2)).await?;
                }
                anyhow::Ok(())
            });
        }
        while let Some(ended) = tasks.join_next().await {
            ended.context("a client panicked")??;
        }
        Ok(())
    })
}

fn clients_name(kind: &str, client: u32, number: u32) -> String {
    format!("{kind}-{client}-{number}")
}

/// Creates a profile with POST, or replaces all its fields with PUT.
pub(crate) async fn write(api: &Api, method: Method, name: String) -> Result<()> {
    // Each update changes a value, because members have nothing to apply otherwise.
    static WRITES: AtomicU32 = AtomicU32::new(0);
    let written = format!("grown-{}", WRITES.fetch_add(1, Ordering::Relaxed));
    let path = match method {
        Method::POST => "/1.0/profiles".to_owned(),
        _ => format!("/1.0/profiles/{name}"),
    };
    let body = json!({
        "name": name, "description": "a profile of the benchmark",
        "config": {"limits.memory": "1GiB", "user.written": written}, "devices": {},
    });
    api.send(method, &path, Some(&body)).await?.metadata().map(drop)
}
