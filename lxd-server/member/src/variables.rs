//! The environment variables of `lxd`.

#![allow(clippy::disallowed_methods, reason = "only this file reads the environment")]

use std::num::NonZeroU32;
use std::path::PathBuf;

/// Returns the daemon's data directory: `LXD_DIR`, or `/var/lib/lxd` by default.
pub fn directory() -> PathBuf {
    // dnsmasq and the monitors of containers have other working directories. An empty path has no absolute form.
    std::env::var_os("LXD_DIR")
        .and_then(|dir| std::path::absolute(dir).ok())
        .unwrap_or_else(|| PathBuf::from("/var/lib/lxd"))
}

/// Returns whether systemd has passed the unix socket: `LISTEN_FDS`, which is removed when the socket is taken.
pub fn is_socket_activated() -> bool {
    std::env::var_os("LISTEN_FDS").is_some()
}

/// Returns the folder with a web interface that replaces the console: `LXD_UI`.
pub fn web_interface() -> Option<PathBuf> {
    std::env::var_os("LXD_UI").filter(|folder| !folder.is_empty()).map(PathBuf::from)
}

/// Returns the failpoint at which the daemon kills itself: `LXD_FAIL_AT`, only in debug builds.
pub fn fail_at() -> Option<String> {
    std::env::var("LXD_FAIL_AT").ok().filter(|_| cfg!(debug_assertions))
}

/// Returns the number by which the daemon divides its waits: `LXD_TIMER_SCALE`, only in debug builds.
pub fn timer_scale() -> Option<NonZeroU32> {
    std::env::var("LXD_TIMER_SCALE").ok().filter(|_| cfg!(debug_assertions))?.parse().ok()
}

/// Returns whether the daemon acts as the next release: `LXD_NEXT_RELEASE`, only in debug builds.
pub fn is_next_release() -> bool {
    cfg!(debug_assertions) && std::env::var_os("LXD_NEXT_RELEASE").is_some()
}

/// Returns a folder on a disk whose free space the daemon does not judge: `LXD_SHARED_DISK`, only in debug builds.
pub fn shared_disk() -> Option<PathBuf> {
    std::env::var_os("LXD_SHARED_DISK").filter(|_| cfg!(debug_assertions)).map(PathBuf::from)
}

/// Returns whether privileged containers are rejected: `LXD_UNPRIVILEGED_ONLY`.
pub fn is_unprivileged_only() -> bool {
    std::env::var("LXD_UNPRIVILEGED_ONLY").is_ok_and(|value| shared_api::config::is_true(&value))
}

/// Returns whether virtual machines are emulated instead of using KVM: `LXD_VM_EMULATION`.
pub fn emulates_machines() -> bool {
    std::env::var("LXD_VM_EMULATION").is_ok_and(|value| shared_api::config::is_true(&value))
}

/// Returns the proxies of `HTTPS_PROXY` and the related variables.
pub fn proxies() -> shared_api::download::Proxies {
    shared_api::download::Proxies::from_variables(|name| std::env::var(name).ok())
}
