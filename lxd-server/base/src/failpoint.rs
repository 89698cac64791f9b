//! Failpoints: places at which tests can have a debug build of the daemon killed or delayed.

use rustix::process::{Signal, getpid, kill_process};
use std::sync::OnceLock;

/// Names of all failpoints, in the order in which each use case passes them: bootstrap, disabling clustering, a join
/// (at the joiner, then at the member that handles it), removal, certificate replacement, key rotation, leaving, creating,
/// changing and deleting a pool or network, creating,
/// changing and deleting an instance, moving an instance, refreshing a copy, rebuilding,
/// creating, restoring and deleting a snapshot,
/// changing a network forward, creating, changing, renaming, restoring, moving and deleting a custom volume,
/// rounds, failovers, and the rounds and switchovers of sites.
pub const NAMES: [&str; 89] = [
    "create: listening",
    "create: certificate written",
    "disable: name removed",
    "join: started",
    "join: listening",
    "join: admitted",
    "join: checked",
    "join: pools created",
    "join: networks created",
    "join: accepted",
    "join: directory created",
    "join: replica opened",
    "join: replica received",
    "join: activated",
    "join: replica in use",
    "member: admitted",
    "member: preflight",
    "member: accepted",
    "member: activated",
    "member: join cancelled",
    "member: removed",
    "certificate: replaced",
    "keys: begun",
    "keys: trusted",
    "keys: signed",
    "keys: presented",
    "keys: finished",
    "keys: tunnel switched",
    "address: verified",
    "leave: pools deleted",
    "leave: replica replaced",
    "object: stored",
    "pool: planned",
    "pool: formatted",
    "pool: created",
    "network: created",
    "object: applied",
    "object: removed",
    "instance: inserted",
    "instance: volume created",
    "instance: changed",
    "instance: renamed",
    "instance: hidden",
    "move: begun",
    "move: copied",
    "move: stopped",
    "move: launched",
    "move: received",
    "move: completed",
    "move: answered",
    "refresh: copied",
    "rebuild: prepared",
    "rebuild: replaced",
    "backup: captured",
    "backup: uploaded",
    "backup: stored",
    "backup test: restored",
    "prune: forgotten",
    "restore: volumes restored",
    "restore: downloaded",
    "restore: replaced",
    "snapshot: copied",
    "snapshot: stored",
    "snapshot: restored",
    "snapshot: forgotten",
    "forward: stored",
    "floating address: removed",
    "volume: inserted",
    "volume: filled",
    "volume: resized",
    "volume: renamed",
    "volume: restored",
    "volume: moved",
    "volume: hidden",
    "round: received",
    "round: committed",
    "failover: activated",
    "failover: taken over",
    "salvage: delivered",
    "standby: received",
    "standby: replaced",
    "demotion: begun",
    "demotion: recorded",
    "demotion: stopped",
    "demotion: sent",
    "demotion: committed",
    "promotion: begun",
    "promotion: committed",
    "promotion: starting",
];

type Handler = Box<dyn Fn(&str) + Send + Sync>;

static HANDLER: OnceLock<Handler> = OnceLock::new();

/// Sets the function that this process calls at each failpoint, unless it has one.
pub fn set_handler(handler: impl Fn(&str) + Send + Sync + 'static) {
    HANDLER.get_or_init(|| Box::new(handler));
}

/// Selects the failpoint at which this process is killed as by `kill -9`. Fails for an unknown name.
pub fn choose(name: &str) -> Result<(), String> {
    let chosen = NAMES.into_iter().find(|known| *known == name);
    let chosen = chosen.ok_or_else(|| format!("Unknown failpoint {name:?}"))?;

    set_handler(move |name| {
        if name == chosen {
            let _ = kill_process(getpid(), Signal::KILL);
        }
    });
    Ok(())
}

/// Calls the handler. Does nothing in release builds.
pub fn reached(name: &str) {
    debug_assert!(NAMES.contains(&name), "unknown failpoint {name:?}");
    if let Some(handler) = HANDLER.get().filter(|_| cfg!(debug_assertions)) {
        handler(name);
    }
}
