//! Storage pools in a Ceph cluster, which all members share. The functions block, unless they are async.
//!
//! The programs of Ceph read the addresses of the cluster and the key of the user from `/etc/ceph`, so the daemon never
//! sees a key.

pub(super) mod fs;
pub(super) mod rbd;
pub(super) mod stranded;

use serde_json::Value;
use shared_api::config::pool::{self, MEMBER_ID};
use shared_api::config::{Effective, Map};
use uuid::Uuid;

use super::{Error, Pool, device};
use base::limits;
use host_system::programs::{Failed, Program};

/// Returns the version of Ceph's programs, if they are installed and the kernel has this module. They load it when they
/// need it.
pub(super) async fn version(module: &str) -> Option<String> {
    Program::new("modprobe").args(["--dry-run", module]).run().await.ok()?;
    let printed = Program::new("rbd").arg("--version").run().await.ok()?;
    // For example "ceph version 16.2.15 (618f4408) pacific (stable)".
    printed.split_whitespace().nth(2).map(str::to_owned)
}

/// Returns the configuration of a member's new part of a pool. Its source is also stored in the shared key `key`, so that
/// all members use the same one.
fn plan(pool: &Pool, key: &'static str, default: Option<&str>) -> Result<Map, Error> {
    let source = pool.get("source").or(pool.get(key)).or(default).ok_or(Error::NoSource)?;
    if pool.get(key).is_some_and(|shared| shared != source) {
        return Err(Error::SourceDiffers(key));
    }
    let mut config = pool.config.clone();
    config.extend(["source", key].map(|key| (key.to_owned(), source.to_owned())));
    config.insert(MEMBER_ID.to_owned(), format!("{:016x}", Uuid::new_v4().as_u64_pair().1));
    pool::validate(&pool.driver, &config)?;
    Ok(config)
}

/// Returns the id that distinguishes the data of this member from that of the others.
fn member_id(pool: &Pool) -> &str {
    pool.get(MEMBER_ID).unwrap_or("none")
}

/// Returns the names of the Ceph cluster and of the user.
fn login(pool: &Pool) -> (&str, &str) {
    let get = |key| Effective::pool(&pool.config).get(&format!("{}.{key}", pool.driver));
    (get("cluster_name"), get("user.name"))
}

/// Returns `ceph`, `rados` or `rbd` with the options for the cluster of a pool.
fn program(pool: &Pool, name: &'static str) -> Program {
    let (cluster, user) = login(pool);
    // By default, they try to connect for five minutes.
    let timeout = format!("--client-mount-timeout={}", limits::CEPH_TIMEOUT.as_secs());
    let program = Program::new(name).args(["--cluster", cluster, "--id", user, &timeout]);
    program.limit(limits::CEPH_COMMAND_TIMEOUT)
}

fn ceph(pool: &Pool, arguments: &[&str]) -> Result<String, Failed> {
    device::run(program(pool, "ceph").args(arguments))
}

/// Runs a program and returns its output as JSON.
fn query(program: Program) -> Result<Value, Error> {
    serde_json::from_str(&device::run(program.arg("--format=json"))?).map_err(Error::Output)
}

/// Returns `None` if a program has failed with this error number, which the programs of Ceph use as their exit status.
fn unless<T>(errno: i32, result: Result<T, Failed>) -> Result<Option<T>, Failed> {
    match result {
        Err(failed) if failed.code() == Some(errno) => Ok(None),
        result => result.map(Some),
    }
}
