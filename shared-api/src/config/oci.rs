//! The values of the keys `oci.*` and `healthcheck.*`, and the rules that only apply to applications.
//!
//! Commands can contain passwords, so errors do not quote them.

use super::check::{Checked, ensure, ip, list, seconds};
use super::device::get;
use super::{Invalid, Map};
use crate::instances::application::{KEY, PROTOCOL, is_application};

/// The value of `healthcheck.command` that disables the check of the image.
pub const NO_CHECK: &str = "none";

/// The longest interval, timeout and start period of health checks, in seconds.
pub const CHECK_SECONDS_MAX: u64 = 24 * 3600;

/// The kernel's limits for the name of a host and for a domain, in bytes.
const HOSTNAME_MAX: usize = 64;
const DOMAIN_MAX: usize = 253;

/// The capabilities of Linux in the order of their numbers.
const CAPABILITIES: &str = "CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID \
    SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER \
    SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE \
    SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN \
    SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE";

const SIGNALS: &str = "ABRT ALRM BUS CHLD CONT FPE HUP ILL INT IO KILL PIPE PROF PWR QUIT SEGV \
    STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ";

/// The first and last real-time signals, as glibc counts them.
const REAL_TIME_MIN: u8 = 34;
const REAL_TIME_MAX: u8 = 64;

/// Splits a command into words like a shell, without expanding anything.
pub fn words(command: &str) -> Result<Vec<String>, String> {
    shlex::split(command).ok_or_else(|| "The command has an unclosed quotation".to_owned())
}

/// Parses a list such as `NET_RAW,cap_chown` or `ALL` into one bit for each capability.
pub fn capabilities(list: &str) -> Result<u64, String> {
    let bits = |item: &str| {
        let name = item.to_ascii_uppercase();
        let name = name.strip_prefix("CAP_").unwrap_or(&name);
        match CAPABILITIES.split(' ').position(|known| known == name) {
            Some(number) => Ok(1 << number),
            None if name == "ALL" => Ok(u64::MAX),
            None => Err(format!("Unknown capability \"{item}\"")),
        }
    };
    items(list).try_fold(0, |all, item| Ok(all | bits(item)?))
}

/// Returns a signal such as `quit`, `SIGRTMIN+3` or `15` as a number or a name with `SIG`.
pub fn signal(value: &str) -> Result<String, String> {
    let name = value.to_ascii_uppercase();
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    if SIGNALS.split(' ').any(|known| known == name) {
        return Ok(format!("SIG{name}"));
    }

    let offset = |text: &str| if text.is_empty() { Some(0) } else { text.parse::<i8>().ok() };
    let number = match (name.strip_prefix("RTMIN"), name.strip_prefix("RTMAX")) {
        (Some(rest), _) => offset(rest).and_then(|by| REAL_TIME_MIN.checked_add_signed(by)),
        (_, Some(rest)) => offset(rest).and_then(|by| REAL_TIME_MAX.checked_add_signed(by)),
        _ => name.parse().ok(),
    };
    let number = number.filter(|number| (1..=REAL_TIME_MAX).contains(number));
    number.map(|number| number.to_string()).ok_or_else(|| format!("Unknown signal {value:?}"))
}

/// Returns the items of a list with commas.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Sets or removes the key of applications according to `image.type`. Without that, `was_application` decides.
pub fn follow_image(config: &mut Map, was_application: bool) {
    match get(config, "image.type").map_or(was_application, |kind| kind == PROTOCOL) {
        true => config.insert(KEY.to_owned(), "true".to_owned()),
        false => config.remove(KEY),
    };
}

/// Removes the keys without a value from an instance. An empty variable of an application stays, because it replaces
/// that of the image.
pub fn remove_empty(config: &mut Map, is_application: bool) {
    config.retain(|key, value| {
        let name = key.strip_prefix("environment.").filter(|_| is_application);
        !value.is_empty() || name.is_some_and(is_variable)
    });
}

/// Rejects the keys `oci.*` among the `changed` own keys of an instance that is no application.
pub fn check_own_keys(config: &Map, changed: &Map) -> Result<(), Invalid> {
    let mut keys = changed.keys().filter(|key| key.starts_with("oci."));
    match keys.next().filter(|_| !is_application(config)) {
        Some(key) => Err(Invalid::new(format_args!(
            "The configuration key \"{key}\" only applies to instances from OCI images"
        ))),
        None => Ok(()),
    }
}

/// Returns the `changed` keys of an instance for the checks of values. The variables of an application may have line
/// breaks, because they bypass the configuration of liblxc.
pub fn checkable(config: &Map, changed: &Map) -> Map {
    let mut keys = changed.clone();
    if is_application(config) {
        let variables = keys.iter_mut().filter(|(key, _)| key.starts_with("environment."));
        variables.for_each(|(_, value)| *value = value.replace(['\n', '\r'], " "));
    }
    keys
}

/// Returns whether a variable can have this name. The checks of keys skip those without a value.
fn is_variable(name: &str) -> bool {
    !name.is_empty() && !name.contains(|char: char| char == '=' || char.is_control())
}

pub(super) fn check_command(value: &str) -> Checked {
    words(value).map(drop)
}

pub(super) fn check_capabilities(value: &str) -> Checked {
    capabilities(value).map(drop)
}

pub(super) fn check_signal(value: &str) -> Checked {
    signal(value).map(drop)
}

pub(super) fn check_seconds(value: &str) -> Checked {
    seconds(value, 0..=CHECK_SECONDS_MAX)
}

pub(super) fn check_directory(value: &str) -> Checked {
    ensure(value.starts_with('/'), || "The path must be absolute".to_owned())
}

/// Checks the name or number of a user or group.
pub(super) fn check_account(value: &str) -> Checked {
    let is_plain = |char: char| char != ':' && !char.is_whitespace() && !char.is_control();
    ensure(value.chars().all(is_plain), || format!("Invalid name or number {value:?}"))
}

pub(super) fn check_accounts(value: &str) -> Checked {
    list(value, check_account)
}

pub(super) fn check_hostname(value: &str) -> Checked {
    check_domain(value)?;
    ensure(value.len() <= HOSTNAME_MAX, || format!("The name is longer than {HOSTNAME_MAX} bytes"))
}

pub(super) fn check_domain(value: &str) -> Checked {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
    let is_valid = (1..=DOMAIN_MAX).contains(&value.len()) && value.chars().all(is_plain);
    ensure(is_valid, || format!("Invalid name {value:?}"))
}

pub(super) fn check_domains(value: &str) -> Checked {
    list(value, check_domain)
}

pub(super) fn check_addresses(value: &str) -> Checked {
    list(value, ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{instance, usable};

    fn map<const N: usize>(pairs: [(&str, &str); N]) -> Map {
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
    }

    #[test]
    fn capabilities_and_signals_have_the_spellings_of_docker() {
        assert_eq!(capabilities("chown, CAP_NET_RAW"), Ok(1 | 1 << 13));
        assert_eq!(capabilities("SYS_ADMIN,CHECKPOINT_RESTORE"), Ok(1 << 21 | 1 << 40));
        assert_eq!(capabilities("ALL"), Ok(u64::MAX));

        for (value, wanted) in [("quit", "SIGQUIT"), ("SIGRTMIN+3", "37"), ("RTMAX-1", "63")] {
            assert_eq!(signal(value).as_deref(), Ok(wanted));
        }
    }

    #[test]
    fn invalid_values_are_rejected_without_quoting_commands() {
        for (key, value) in [
            ("boot.autorestart", "always"),
            ("healthcheck.command", "curl 'secret"),
            ("healthcheck.interval", "2d"),
            ("oci.capabilities.drop", "FLY"),
            ("oci.command", "\"secret"),
            ("oci.cwd", "srv"),
            ("oci.dns.nameservers", "dns.example"),
            ("oci.dns.search", "a\nnameserver 192.0.2.1"),
            ("oci.hostname", "a b"),
            ("oci.hosts", "a b=192.0.2.1"),
            ("oci.hosts", "a=b"),
            ("oci.stop_signal", "65"),
            ("oci.uid", "1:1"),
        ] {
            let error = instance::validate(&map([(key, value)])).unwrap_err().to_string();
            assert!(error.contains(key) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn only_applications_have_their_keys_and_line_breaks() {
        let keys = map([("environment.KEY", "a\nb"), ("oci.cwd", "/")]);
        let mut config = map([("image.type", "oci")]);

        follow_image(&mut config, false);
        check_own_keys(&config, &keys).unwrap();
        usable::check_keys(&checkable(&config, &keys)).unwrap();

        config.extend(map([("image.type", "squashfs")]));
        follow_image(&mut config, true);
        let error = check_own_keys(&config, &keys).unwrap_err();
        assert!(error.to_string().contains("only applies to instances from OCI images"), "{error}");
        let error = usable::check_keys(&checkable(&config, &keys)).unwrap_err();
        assert!(error.to_string().contains("cannot contain line breaks"), "{error}");
    }
}
