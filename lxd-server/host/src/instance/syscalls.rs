//! The rules for the system calls of containers.

use containers::Syscalls;
use shared_api::config::{Effective, Map, setting, syscalls};

use super::Error;

/// The keys with denied calls.
pub(super) const DENY: [&str; 2] = ["security.syscalls.blacklist", "security.syscalls.deny"];

/// Returns the rules that the configuration of an instance sets.
pub(super) fn of(config: &Map) -> Result<Syscalls, Error> {
    let config = Effective::instance(config);
    // The kernel allows these calls to privileged containers.
    let intercepts =
        |key| config.is_on(key) && !config.is_on(setting::instance::SECURITY_PRIVILEGED);
    let mut rules = Syscalls {
        mknod: intercepts(setting::instance::SECURITY_SYSCALLS_INTERCEPT_MKNOD),
        setxattr: intercepts(setting::instance::SECURITY_SYSCALLS_INTERCEPT_SETXATTR),
        ..Syscalls::default()
    };
    for key in DENY {
        let reason = "Each line must be \"NAME\" or \"NAME errno NUMBER\"";
        let denied = syscalls::denied(config.get(key));
        rules.denied.extend(denied.map_err(|_| Error::Key { key: key.to_owned(), reason })?);
    }
    Ok(rules)
}
