//! Mode of `lxd init` according to its options. Invalid combinations give LXD's error messages.

use crate::args;
use lxd_member::error::{Error, Result};

use shared_api::address::{Address, PORT};
use shared_api::config::pool::{self, capabilities};
use shared_api::init;

/// The source of the preseed, or the request to print one.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Mode {
    /// Print the server's configuration.
    Dump,
    /// Ask the user.
    Dialog,
    /// Read a preseed from standard input.
    Preseed,
    /// Create a storage pool and a bridge, if there are none.
    Automatic(Choices),
}

/// Settings for `--auto` and `--minimal`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Choices {
    /// The address at which the API listens.
    pub(super) address: Option<Address>,
    /// The trust password, or an empty string for none.
    pub(super) trust_password: String,
    /// The storage pool to create if the server has none.
    pub(super) pool: init::Pool,
}

impl Mode {
    /// Returns the mode that the options select.
    ///
    /// # Errors
    /// The options exclude each other or name an unsupported storage driver.
    pub(super) fn of(arguments: &args::Init) -> Result<Self> {
        let args::Init { auto, minimal, preseed, dump, .. } = *arguments;
        let flags = has_configuration_flags(arguments);
        for (wrong, text) in [
            (auto && preseed, "Can't use --auto and --preseed together"),
            (minimal && preseed, "Can't use --minimal and --preseed together"),
            (minimal && auto, "Can't use --minimal and --auto together"),
            (!auto && flags, "Configuration flags require --auto"),
            (
                dump && (auto || minimal || preseed || flags || arguments.dry_run),
                "Can't use --dump with other flags",
            ),
        ] {
            if wrong {
                return Err(Error::invalid(text));
            }
        }
        match (dump, preseed, auto, minimal) {
            (true, ..) => Ok(Self::Dump),
            (_, true, ..) => Ok(Self::Preseed),
            (_, _, true, _) => choices(arguments).map(Self::Automatic),
            (.., true) => {
                Ok(Self::Automatic(Choices { pool: pool(arguments, "dir"), ..Choices::default() }))
            }
            _ => Ok(Self::Dialog),
        }
    }
}

fn has_configuration_flags(arguments: &args::Init) -> bool {
    arguments.network_address.is_some()
        || arguments.network_port.is_some()
        || arguments.trust_password.is_some()
        || arguments.storage_backend.is_some()
        || has_pool_flags(arguments)
}

fn has_pool_flags(arguments: &args::Init) -> bool {
    arguments.storage_create_device.is_some()
        || arguments.storage_create_loop.is_some()
        || arguments.storage_pool.is_some()
}

fn choices(arguments: &args::Init) -> Result<Choices> {
    let driver = arguments.storage_backend.as_deref().unwrap_or("dir");
    let supported = pool::driver(driver).is_ok() && !capabilities(driver).is_remote;
    let network = arguments.network_address.is_some();
    for (wrong, text) in [
        (!supported, format!("The requested backend '{driver}' isn't supported by lxd init")),
        (
            !capabilities(driver).formats_devices && has_pool_flags(arguments),
            format!(
                "None of --storage-pool, --storage-create-device or --storage-create-loop may be used with the '{driver}' backend"
            ),
        ),
        (
            arguments.storage_create_device.is_some() && arguments.storage_create_loop.is_some(),
            "Only one of --storage-create-device or --storage-create-loop can be specified"
                .to_owned(),
        ),
        (
            !network && arguments.network_port.is_some(),
            "--network-port can't be used without --network-address".to_owned(),
        ),
        (
            !network && arguments.trust_password.is_some(),
            "--trust-password can't be used without --network-address".to_owned(),
        ),
    ] {
        if wrong {
            return Err(Error::invalid(text));
        }
    }
    let port = arguments.network_port.unwrap_or(PORT);
    let address = arguments.network_address.clone().map(|host| {
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        Address { host, port }
    });
    let trust_password = arguments.trust_password.clone().unwrap_or_default();
    Ok(Choices { address, trust_password, pool: pool(arguments, driver) })
}

/// Returns the storage pool to create. `--storage-pool` is its name if a device or a size is given, otherwise its source.
fn pool(arguments: &args::Init, driver: &str) -> init::Pool {
    let args::Init { storage_create_device, storage_create_loop, storage_pool, .. } = arguments;
    let size = storage_create_loop.map(|size| ("size", format!("{size}GB")));
    let device_or_size = storage_create_device.clone().map(|device| ("source", device)).or(size);
    let (name, key) = match (device_or_size, storage_pool) {
        (None, Some(source)) => (None, Some(("source", source.clone()))),
        (key, name) => (name.as_deref(), key),
    };
    init::Pool {
        name: name.unwrap_or("default").to_owned(),
        driver: driver.to_owned(),
        config: key.map(|(key, value)| (key.to_owned(), value)).into_iter().collect(),
        ..init::Pool::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Arguments, Command};
    use clap::Parser;

    fn mode(flags: &str) -> Result<Mode, String> {
        let line = ["lxd", "init"].into_iter().chain(flags.split_whitespace());
        let Some(Command::Init(init)) = Arguments::parse_from(line).command else {
            panic!("not parsed as `lxd init`");
        };
        Mode::of(&init).map_err(|error| error.message)
    }

    #[test]
    fn conflicting_options_are_rejected_with_lxds_messages() {
        let btrfs_only = "None of --storage-pool, --storage-create-device or --storage-create-loop may be used with the 'dir' backend";
        for (flags, expected) in [
            ("--auto --preseed", "Can't use --auto and --preseed together"),
            ("--minimal --preseed", "Can't use --minimal and --preseed together"),
            ("--minimal --auto", "Can't use --minimal and --auto together"),
            ("--auto --dump", "Can't use --dump with other flags"),
            ("--dump --minimal", "Can't use --dump with other flags"),
            ("--dump --dry-run", "Can't use --dump with other flags"),
            ("--network-address 10.0.0.1", "Configuration flags require --auto"),
            ("--minimal --network-port 8443", "Configuration flags require --auto"),
            ("--preseed --storage-backend dir", "Configuration flags require --auto"),
            ("--auto --storage-create-loop 5", btrfs_only),
            ("--auto --storage-pool x", btrfs_only),
            ("--auto --storage-backend dir --storage-create-device /dev/sdb", btrfs_only),
            (
                "--auto --storage-backend btrfs --storage-create-loop 5 --storage-create-device x",
                "Only one of --storage-create-device or --storage-create-loop can be specified",
            ),
            (
                "--auto --storage-backend bogus",
                "The requested backend 'bogus' isn't supported by lxd init",
            ),
            ("--auto --network-port 99", "--network-port can't be used without --network-address"),
            (
                "--auto --trust-password x",
                "--trust-password can't be used without --network-address",
            ),
        ] {
            assert_eq!(mode(flags), Err(expected.to_owned()), "{flags}");
        }
    }

    #[test]
    fn options_select_the_mode_and_its_settings() {
        let pool = |name: &str, driver: &str, key: Option<(&str, &str)>| init::Pool {
            name: name.to_owned(),
            driver: driver.to_owned(),
            config: key.map(|(key, value)| (key.into(), value.into())).into_iter().collect(),
            ..init::Pool::default()
        };
        let dir = pool("default", "dir", None);
        let plain = Choices { pool: dir.clone(), ..Choices::default() };
        let btrfs = |name, key| {
            Mode::Automatic(Choices { pool: pool(name, "btrfs", key), ..Choices::default() })
        };
        let address = Some(Address { host: "::1".to_owned(), port: 444 });
        let trust_password = "x".to_owned();
        for (flags, expected) in [
            ("", Mode::Dialog),
            ("--dump", Mode::Dump),
            ("--preseed --dry-run --wait 3", Mode::Preseed),
            ("--minimal", Mode::Automatic(plain.clone())),
            ("--auto", Mode::Automatic(plain)),
            ("--auto --storage-backend btrfs", btrfs("default", None)),
            (
                "--auto --storage-backend btrfs --storage-create-loop 5",
                btrfs("default", Some(("size", "5GB"))),
            ),
            (
                "--auto --storage-backend btrfs --storage-create-device /dev/sdb --storage-pool p",
                btrfs("p", Some(("source", "/dev/sdb"))),
            ),
            (
                "--auto --storage-backend btrfs --storage-pool /srv/p",
                btrfs("default", Some(("source", "/srv/p"))),
            ),
            (
                "--auto --network-address [::1] --network-port 444 --trust-password x --storage-backend dir",
                Mode::Automatic(Choices { address, trust_password, pool: dir }),
            ),
        ] {
            assert_eq!(mode(flags), Ok(expected), "{flags}");
        }
    }
}
