//! Failpoints: places at which tests can have a debug build of the daemon killed.

/// Names of all failpoints, in the order in which each use case passes them: bootstrap, disabling clustering, a join
/// (at the joiner, then at the member that handles it), removal, certificate replacement, key rotation, leaving, creating,
/// changing and deleting a pool or network, creating,
/// changing and deleting an instance, moving an instance, refreshing a copy, rebuilding,
/// creating, restoring and deleting a snapshot,
/// changing a network forward, creating, changing, renaming, restoring, moving and deleting a custom volume, and
/// rounds and failovers.
pub const NAMES: [&str; 79] = [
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
];

/// The failpoint of this process, which is chosen once at its start.
#[cfg(debug_assertions)]
mod chosen {
    use super::NAMES;
    use std::sync::OnceLock;

    static CHOSEN: OnceLock<String> = OnceLock::new();

    pub(super) fn choose(name: &str) -> Result<(), String> {
        if !NAMES.contains(&name) {
            return Err(format!("Unknown failpoint {name:?}"));
        }
        CHOSEN.get_or_init(|| name.to_owned());
        Ok(())
    }

    pub(super) fn reached(name: &str) {
        debug_assert!(NAMES.contains(&name), "unknown failpoint {name:?}");
        if CHOSEN.get().is_some_and(|chosen| chosen == name) {
            let own = rustix::process::getpid();
            let _ = rustix::process::kill_process(own, rustix::process::Signal::KILL);
        }
    }
}

/// Selects the failpoint at which this process is killed. Fails for an unknown name.
#[cfg(debug_assertions)]
pub fn choose(name: &str) -> Result<(), String> {
    chosen::choose(name)
}

/// Kills the process as `kill -9` does if this failpoint was chosen. Does nothing in release builds.
#[cfg_attr(
    not(debug_assertions),
    allow(clippy::missing_const_for_fn, reason = "not const in debug builds")
)]
pub fn reached(name: &str) {
    #[cfg(debug_assertions)]
    chosen::reached(name);
    #[cfg(not(debug_assertions))]
    let _ = name;
}
