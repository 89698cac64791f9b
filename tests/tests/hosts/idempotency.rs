//! Idempotency keys: requests are repeated at another member after the first one was killed, and while the leader
//! changes.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU32, Ordering},
};

use anyhow::{Context, Result, bail, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use tests::{
    api::{Api, Reply, block_on, runtime},
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};
use tokio::task::JoinHandle;

/// Number of times that a member is killed while it processes requests.
const ROUNDS: usize = 12;
const COUNTER: &str = "/1.0/profiles/counter";

#[test]
fn a_request_repeated_at_another_member_returns_the_first_response() -> Result<()> {
    let rack = Rack::new("repeats", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let first = Api::of(&rack.hosts[0]);
    first.post("/1.0/profiles", &json!({"name": "counter", "config": {"user.count": "0"}}))?;
    first.post("/1.0/profiles", &json!({"name": "old0"}))?;
    for round in 0..ROUNDS {
        let victim = round % 3;
        let other = (round + 1) % 3;
        let requests = requests(&rack, other, round)?;
        let in_progress = requests.iter().map(|request| request.start(&rack.hosts[victim]));
        let in_progress: Vec<_> = in_progress.collect();
        // The member is killed a little later in each round.
        for _ in 0..3 * round {
            Api::of(&rack.hosts[victim]).get("/1.0")?;
        }
        cluster.daemons.remove(victim).kill()?;
        let repeats: Vec<_> =
            requests.iter().map(|request| request.start(&rack.hosts[other])).collect();
        let mut outcomes = Vec::new();
        for ((request, first), repeat) in requests.iter().zip(in_progress).zip(repeats) {
            let repeat = block_on(repeat)?.with_context(|| format!("{round}: {request:?}"))?;
            ensure!(repeat.status == request.status, "{round}: {request:?}: {repeat:?}");
            if let Ok(first) = block_on(first)? {
                ensure!(same(&first, &repeat), "{round}: {request:?}: {first:?} and {repeat:?}");
            }
            outcomes.push(repeat);
        }
        cluster.daemons.insert(victim, Daemon::start_ready(&rack.hosts[victim])?);
        for (request, outcome) in requests.iter().zip(&outcomes) {
            let again = block_on(request.start(&rack.hosts[victim]))??;
            ensure!(same(&again, outcome), "{round}: {request:?}: {again:?} and {outcome:?}");
            let other = Request { body: Some(json!({"name": "x"})), ..request.clone() };
            let other = block_on(other.start(&rack.hosts[other_than(victim)]))??;
            ensure!(other.status == 422, "{round}: {request:?}: {other:?}");
        }
    }
    check_effects(&rack)?;
    rack.finish()
}

#[test]
fn a_repeated_request_waits_for_a_working_member_but_not_for_a_paused_one() -> Result<()> {
    let rack = Rack::new("repeats-join", Flavour::Ours, 3)?;
    let cluster = Cluster::form(&rack)?;
    let leader = cluster::leader(&rack, &rack.hosts[0])?;
    let second = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    let members = Members { rack: &rack, daemons: &cluster.daemons, leader, second, third };
    let mut names = vec!["net0".to_owned()];
    members.join(&names[0])?;
    members.take_over(&mut names)?;
    wait_for_links(&rack, &names)?;
    cluster::wait_online(&rack.hosts[leader], 3)?;
    cluster::check_tables(&rack)?;
    rack.finish()
}

/// Selects requests without a response.
const IN_PROGRESS: &str = "id NOT IN (SELECT request_id FROM requests_steps WHERE step = 'answer')";
/// Selects requests that were taken over by another member.
const TAKEN_OVER: &str = "runner_id <> node_id";

/// Three members. A request is sent to the second one and repeated at the leader.
struct Members<'a> {
    rack: &'a Rack,
    daemons: &'a [Daemon],
    leader: usize,
    second: usize,
    third: usize,
}

impl Members<'_> {
    /// Pauses the third member, for which the second one waits, so that the first request is still in progress when it
    /// is repeated.
    fn join(&self, name: &str) -> Result<()> {
        let request = define(self.rack, self.leader, name)?;
        self.daemons[self.third].pause()?;
        let first = request.start(&self.rack.hosts[self.second]);
        wait_until("the second member processes it", LIMIT, || self.find_request(IN_PROGRESS))?;
        let repeat = request.start(self.leader());
        let first = block_on(first)??;
        let repeat = block_on(repeat)??;
        self.daemons[self.third].resume()?;
        ensure!(first.status == 201 && same(&first, &repeat), "{first:?} and {repeat:?}");
        ensure!(
            self.find_request(TAKEN_OVER).is_none(),
            "the repeated request was not joined to the first"
        );
        Ok(())
    }

    /// Pauses the second member, so that the leader takes over its request. After the pause, two members process the
    /// same request.
    fn take_over(&self, names: &mut Vec<String>) -> Result<()> {
        let (request, first) = loop {
            names.push(format!("net{}", names.len()));
            let request = define(self.rack, self.leader, &names[names.len() - 1])?;
            self.daemons[self.third].pause()?;
            let first = request.start(&self.rack.hosts[self.second]);
            wait_until("the second member processes it", LIMIT, || {
                self.find_request(IN_PROGRESS).or_else(|| first.is_finished().then_some(()))
            })?;
            self.daemons[self.second].pause()?;
            self.daemons[self.third].resume()?;
            if self.find_request(IN_PROGRESS).is_some() {
                break (request, first);
            }
            // The request was completed before the pause.
            self.daemons[self.second].resume()?;
            ensure!(names.len() < 9, "the member was never paused during the request");
        };
        let repeat = request.start(self.leader());
        wait_until("the leader takes it over", LIMIT, || self.find_request(TAKEN_OVER))?;
        let repeat = block_on(repeat)??;
        self.daemons[self.second].resume()?;
        let mut first = block_on(first)??;
        if first.status == 503 {
            // The member rejects every change until it has reconnected to the majority.
            let second = &self.rack.hosts[self.second];
            let accepts_changes = || {
                Api::of(second)
                    .call(Method::PATCH, "/1.0", Some(&json!({"config": {"user.back": "1"}})))
                    .ok()
            };
            wait_until("the member is back", LIMIT, || {
                accepts_changes().filter(|reply| reply.status == 200)
            })?;
            first = block_on(request.start(second))??;
        }
        ensure!(repeat.status == 201 && same(&first, &repeat), "{first:?} and {repeat:?}");
        Ok(())
    }

    fn leader(&self) -> &Host {
        &self.rack.hosts[self.leader]
    }

    fn find_request(&self, which: &str) -> Option<()> {
        let query = format!("SELECT 'y' || 'es' AS found FROM requests WHERE {which}");
        let shown = self.leader().lxd(&["sql", "global", &query], "").ok()?;
        shown.contains("yes").then_some(())
    }
}

#[test]
fn writes_are_applied_once_when_the_leader_is_killed() -> Result<()> {
    let rack = Rack::new("counters", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    let api = Api::of(&rack.hosts[0]);
    api.post("/1.0/profiles", &json!({"name": "counter", "config": {"user.count": "0"}}))?;
    for _ in 0..3 {
        let leader = cluster::leader(&rack, &rack.hosts[0])?;
        let others = [1, 2].map(|step| Api::of(&rack.hosts[(leader + step) % 3]));
        let before = count(&others[0])?;
        let counters: Vec<_> =
            others.iter().flat_map(|api| [(); 4].map(|()| Counter::start(api))).collect();
        let done =
            || counters.iter().map(|counter| counter.done.load(Ordering::Relaxed)).sum::<u32>();
        let wait_for = |more: u32| {
            let enough = done() + more;
            let ended = || counters.iter().any(|counter| counter.task.is_finished());
            wait_until("the counters make progress", LIMIT, || {
                (done() >= enough || ended()).then_some(())
            })
        };
        wait_for(30)?;
        cluster.daemons.remove(leader).kill()?;
        wait_for(30)?;
        cluster.daemons.insert(leader, Daemon::start_ready(&rack.hosts[leader])?);
        let mut sum = 0;
        for counter in counters {
            sum += counter.stop()?;
        }
        let counted = count(&others[0])? - before;
        ensure!(
            counted == u64::from(sum),
            "{counted} increments, of which {sum} were acknowledged"
        );
    }
    cluster::check_tables(&rack)?;
    rack.finish()
}

/// A request with an idempotency key, and its expected status.
#[derive(Clone, Debug)]
struct Request {
    method: Method,
    path: String,
    body: Option<Value>,
    key: String,
    etag: String,
    status: u16,
}

impl Request {
    fn start(&self, host: &Host) -> JoinHandle<Result<Reply>> {
        let api = Api::of(host);
        let request = self.clone();
        runtime().spawn(async move {
            let Self { method, path, body, key, etag, .. } = request;
            let headers = [("Idempotency-Key", &*key), ("If-Match", &*etag)];
            api.send_with(method, &path, body.as_ref(), &headers).await
        })
    }
}

/// Returns the requests of a round. Objects that they need are created at `other`.
fn requests(rack: &Rack, other: usize, round: usize) -> Result<Vec<Request>> {
    let api = Api::of(&rack.hosts[other]);
    let network = define(rack, other, &format!("net{round}"))?;
    let counter = api.call(Method::GET, COUNTER, None)?;
    // This request is forwarded to a member that keeps running.
    let forwarded = format!("/1.0?target={}", rack.hosts[other_than(other)].name);
    let server = api.call(Method::GET, &forwarded, None)?;
    let update = json!({"config": {"user.count": (round + 1).to_string()}, "devices": {}});
    let request = |method: Method, path: &str, body: Option<Value>, status| Request {
        key: format!("{method} {path} {round}").replace(' ', "-"),
        path: path.to_owned(),
        etag: String::new(),
        method,
        body,
        status,
    };
    let post = |path: &str, body: Value, status| request(Method::POST, path, Some(body), status);
    let etag = counter.etag.context("a profile has an ETag")?;
    let config = json!({"config": {"user.round": round.to_string()}});
    Ok(vec![
        Request {
            etag: server.etag.context("a server has an ETag")?,
            ..request(Method::PATCH, &forwarded, Some(config), 200)
        },
        post("/1.0/profiles", json!({"name": format!("new{round}")}), 201),
        Request { etag, ..request(Method::PUT, COUNTER, Some(update), 200) },
        post("/1.0/cluster/members", json!({"server_name": format!("t{round}")}), 202),
        network,
        request(Method::DELETE, &format!("/1.0/profiles/old{round}"), None, 200),
        Request {
            key: format!("next-{round}"),
            ..post("/1.0/profiles", json!({"name": format!("old{}", round + 1)}), 201)
        },
    ])
}

/// Defines a network for each member and returns the request that creates it.
fn define(rack: &Rack, at: usize, name: &str) -> Result<Request> {
    for host in &rack.hosts {
        let body = json!({"name": name, "config": {}});
        let path = format!("/1.0/networks?target={}", host.name);
        Api::of(&rack.hosts[at]).post(&path, &body)?;
    }
    let config = json!({"ipv4.address": "none", "ipv6.address": "none"});
    Ok(Request {
        method: Method::POST,
        path: "/1.0/networks".to_owned(),
        body: Some(json!({"name": name, "config": config})),
        key: format!("create-{name}"),
        etag: String::new(),
        status: 201,
    })
}

/// Checks that the requests of each round took effect exactly once.
fn check_effects(rack: &Rack) -> Result<()> {
    for host in &rack.hosts {
        cluster::wait_online(host, 3)?;
        let api = Api::of(host);
        ensure!(count(&api)? == ROUNDS as u64, "{} counts {}", host.name, count(&api)?);
        let mut names: Vec<_> = (0..ROUNDS).map(|round| format!("new{round}")).collect();
        names.extend(["counter", "default"].map(str::to_owned));
        names.push(format!("old{ROUNDS}"));
        names.sort();
        let urls: Vec<_> = names.iter().map(|name| format!("/1.0/profiles/{name}")).collect();
        let profiles = api.get("/1.0/profiles")?;
        ensure!(profiles == json!(urls), "{}: {profiles}", host.name);
        let tokens = host.lxc(&["cluster", "list-tokens", "--format", "csv"])?;
        ensure!(tokens.lines().count() == ROUNDS, "{}: {tokens}", host.name);
    }
    let names: Vec<_> = (0..ROUNDS).map(|round| format!("net{round}")).collect();
    wait_for_links(rack, &names)?;
    cluster::check_tables(rack)
}

/// Waits until all hosts have these bridges. Members create missing ones automatically.
fn wait_for_links(rack: &Rack, names: &[String]) -> Result<()> {
    for host in &rack.hosts {
        wait_until(&format!("{} has its bridges", host.name), LIMIT, || {
            let links = host.sh("ip -brief link").ok()?;
            let has =
                |name: &String| links.lines().any(|line| line.starts_with(&format!("{name} ")));
            names.iter().all(has).then_some(())
        })?;
        let networks = Api::of(host).get("/1.0/networks?recursion=1")?;
        let networks = networks.as_array().context("networks are a list")?.clone();
        let created = networks.iter().filter(|network| network["status"] == "Created");
        // The bridge of every test cluster.
        ensure!(created.count() == names.len() + 1, "{}: {networks:?}", host.name);
    }
    Ok(())
}

/// A client that increments a counter until it is stopped.
struct Counter {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU32>,
    task: JoinHandle<Result<()>>,
}

impl Counter {
    fn start(api: &Api) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let done = Arc::new(AtomicU32::new(0));
        let work = count_until(api.clone(), stop.clone(), done.clone());
        Self { stop, done, task: runtime().spawn(work) }
    }

    /// Returns the number of acknowledged increments, or the first error.
    fn stop(self) -> Result<u32> {
        self.stop.store(true, Ordering::Relaxed);
        block_on(self.task).context("the counter panicked")??;
        Ok(self.done.load(Ordering::Relaxed))
    }
}

async fn count_until(api: Api, stop: Arc<AtomicBool>, done: Arc<AtomicU32>) -> Result<()> {
    while !stop.load(Ordering::Relaxed) {
        let seen = api.send(Method::GET, COUNTER, None).await?;
        let etag = seen.etag.clone().context("a profile has an ETag")?;
        let next = number(&seen.metadata()?)? + 1;
        let update = json!({"config": {"user.count": next.to_string()}, "devices": {}});
        let headers = [("If-Match", etag.as_str())];
        match api.send_with(Method::PUT, COUNTER, Some(&update), &headers).await? {
            Reply { status: 200, .. } => _ = done.fetch_add(1, Ordering::Relaxed),
            Reply { status: 412, .. } => {}
            reply => bail!("{} {}", reply.status, reply.error()),
        }
    }
    Ok(())
}

fn count(api: &Api) -> Result<u64> {
    number(&api.get(COUNTER)?)
}

fn number(profile: &Value) -> Result<u64> {
    let count = profile["config"]["user.count"].as_str().context("the counter counts")?;
    Ok(count.parse()?)
}

fn other_than(host: usize) -> usize {
    (host + 1) % 3
}

/// Returns whether two responses are equal, except for the member that reports an operation.
fn same(one: &Reply, other: &Reply) -> bool {
    let response = |reply: &Reply| {
        let mut body = reply.body.clone();
        if let Some(operation) = body["metadata"].as_object_mut() {
            operation.remove("location");
        }
        (reply.status, body)
    };
    response(one) == response(other)
}
