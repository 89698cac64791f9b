//! The clients of one member: they send operations and classify the responses.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value as Json, json};

use super::Record;
use crate::{
    api::{Api, Reply},
    history::{Action, Answer, Event, Failure, Outcome, Value},
};

/// Number of profiles that are updated during the whole run.
const COUNTERS: u64 = 4;
/// Number of profiles that are created and deleted concurrently. Each period uses new names.
const TEMPORARY: u64 = 8;
const PERIOD: Duration = Duration::from_secs(5);
const PATH: &str = "/1.0/profiles";

#[derive(Debug)]
pub(super) struct Client {
    member: usize,
    api: Api,
    record: Arc<Record>,
    writes: AtomicU64,
}

impl Client {
    pub(super) fn new(member: usize, api: Api, record: Arc<Record>) -> Self {
        Self { member, api, record, writes: AtomicU64::new(0) }
    }

    pub(super) fn stopped(&self) -> bool {
        self.record.stop.load(Ordering::Relaxed)
    }

    /// Sends operation `number`, which is chosen pseudo-randomly. Clients of other members use the same profiles.
    pub(super) async fn operate(&self, number: u64) {
        let random = mix(number ^ (self.member as u64) << 32);
        let is_temporary = !random.is_multiple_of(3);
        let name = if is_temporary {
            let period = self.record.now().as_secs() / PERIOD.as_secs();
            format!("temporary{period}-{}", (random >> 8) % TEMPORARY)
        } else {
            format!("counter{}", (random >> 8) % COUNTERS)
        };
        match (random >> 16) % 10 {
            0 | 1 => self.create(&name).await,
            2..=4 => self.update(&name).await,
            5 => self.set(&name).await,
            6 if is_temporary => self.delete(&name).await,
            7 => self.read_all().await,
            _ => drop(self.get(&name).await),
        }
    }

    /// Reads all profiles.
    pub(super) async fn read_all(&self) {
        let path = format!("{PATH}?recursion=1");
        self.send("", Action::List, Method::GET, &path, None, None).await;
    }

    async fn create(&self, name: &str) {
        let value = self.new_value(0);
        let mut body = body(value);
        body["name"] = json!(name);
        self.send(name, Action::Create(value), Method::POST, PATH, Some(body), None).await;
    }

    /// Reads the value and increments its counter.
    async fn update(&self, name: &str) {
        let Some((from, etag)) = self.get(name).await else { return };
        let to = self.new_value(from.count + 1);
        let action = Action::Swap { from, to };
        self.send(name, action, Method::PUT, &path(name), Some(body(to)), Some(&etag)).await;
    }

    async fn set(&self, name: &str) {
        let value = self.new_value(0);
        let action = Action::Set(value);
        self.send(name, action, Method::PUT, &path(name), Some(body(value)), None).await;
    }

    async fn delete(&self, name: &str) {
        self.send(name, Action::Delete, Method::DELETE, &path(name), None, None).await;
    }

    /// Returns the value of a profile with its ETag.
    async fn get(&self, name: &str) -> Option<(Value, String)> {
        let reply = self.send(name, Action::Get, Method::GET, &path(name), None, None).await?;
        Some((value(&reply.body["metadata"])?, reply.etag?))
    }

    async fn send(
        &self,
        name: &str,
        action: Action,
        method: Method,
        path: &str,
        body: Option<Json>,
        etag: Option<&str>,
    ) -> Option<Reply> {
        let begin = self.record.now();
        let response = self.api.send_if(method, path, body.as_ref(), etag).await;
        let end = self.record.now();
        let outcome = match &response {
            Ok(reply) => outcome(action, reply),
            Err(error) => unanswered(error),
        };
        let member = self.member;
        let name = name.to_owned();
        self.record.add(Event { member, name, action, outcome, begin, end });
        response.ok()
    }

    /// Returns a value that no other request writes.
    fn new_value(&self, count: u32) -> Value {
        let number = self.writes.fetch_add(1, Ordering::Relaxed);
        Value { count, write: number * 100 + self.member as u64 }
    }
}

fn path(name: &str) -> String {
    format!("{PATH}/{name}")
}

fn body(value: Value) -> Json {
    let config = json!({
        "user.count": value.count.to_string(), "user.write": value.write.to_string(),
    });
    json!({"config": config, "description": format!("write {}", value.write), "devices": {}})
}

/// Returns the value of a profile, or `None` if its fields were written by different requests.
fn value(profile: &Json) -> Option<Value> {
    let number = |key: &str| profile["config"][key].as_str()?.parse::<u64>().ok();
    let write = number("user.write")?;
    let count = u32::try_from(number("user.count")?).ok()?;
    (profile["description"] == format!("write {write}")).then_some(Value { count, write })
}

fn outcome(action: Action, reply: &Reply) -> Outcome {
    let text = reply.error();
    let failure = || Failure { status: Some(reply.status), text: text.to_owned() };
    let answer = match (reply.status, action) {
        (200, Action::Get) => value(&reply.body["metadata"]).map(Answer::Found),
        (200, Action::List) => listed(&reply.body["metadata"]).map(Answer::Listed),
        (200 | 201, _) => Some(Answer::Done),
        (404, _) => Some(Answer::Absent),
        (412, Action::Swap { .. }) => Some(Answer::Changed),
        (409, Action::Create(_)) if text.contains("already exists") => Some(Answer::Exists),
        (503, _) if !text.contains("may still take effect") => {
            return Outcome::NotApplied(failure());
        }
        _ => None,
    };
    answer.map_or_else(|| Outcome::Unknown(failure()), Outcome::Answered)
}

/// Returns the values of the load's profiles, or `None` if one of them is inconsistent.
fn listed(profiles: &Json) -> Option<BTreeMap<String, Value>> {
    let named = profiles.as_array()?.iter().filter(|profile| profile["name"] != "default");
    let pair = |profile: &Json| Some((profile["name"].as_str()?.to_owned(), value(profile)?));
    named.map(pair).collect()
}

fn unanswered(error: &anyhow::Error) -> Outcome {
    let failure = Failure { status: None, text: format!("{error:#}") };
    let request = error.chain().find_map(|cause| cause.downcast_ref::<reqwest::Error>());
    // Without a connection the request was not sent.
    if request.is_some_and(reqwest::Error::is_connect) {
        Outcome::NotApplied(failure)
    } else {
        Outcome::Unknown(failure)
    }
}

/// SplitMix64: a hash that makes the operations the same in every run.
fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
