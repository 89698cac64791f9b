//! Interactive dialog of `lxd init`, with LXD's questions in LXD's order.
//!
//! The answers become a preseed. The dialog itself changes nothing; it reads the state of the host through [`Host`].

mod ask;
mod cluster;
mod console;
mod join;
mod local_host;
mod networks;
mod piped;
mod storage;

pub(super) use local_host::LocalHost;

use ask::Answer;
use console::Console;
use lxd_control::cluster::ClusterPreview;
use lxd_member::error::Result;
use piped::Questions;
use shared_api::address::Address;
use shared_api::cluster::ClusterPut;
use shared_api::config::server::{HTTPS_ADDRESS, TRUST_PASSWORD};
use shared_api::config::{Devices, Map};
use shared_api::init::{self, Preseed};
use shared_api::yaml;
use std::io::{self, IsTerminal};

/// The terminal of the user, or a transcript in tests.
pub(super) trait Terminal {
    /// Prints a question and reads a line.
    ///
    /// # Errors
    /// The input has ended.
    fn ask(&mut self, question: &str) -> Result<String>;

    /// Like [`Self::ask`], but does not show the answer.
    fn ask_hidden(&mut self, question: &str) -> Result<String>;

    /// Prints a text.
    fn print(&mut self, text: &str) -> Result<()>;

    /// Prints the reason why an answer is invalid.
    fn reject(&mut self, text: &str) -> Result<()> {
        self.print(text)
    }
}

/// LXD's question about MAAS.
const MAAS: &str = "Would you like to connect to a MAAS server? (yes/no) [default=no]: ";

/// The state of the host and the cluster, on which some questions depend.
pub(super) trait Host {
    /// Returns the reason why the API cannot listen at an address, or `None` if it can or already does.
    async fn bind_error(&self, address: &Address) -> Option<String>;

    /// Returns whether a storage pool exists.
    async fn has_pool(&self, name: &str) -> Result<bool>;

    /// Returns the kind of an interface, or `None` if it does not exist.
    async fn interface(&self, name: &str) -> Result<Option<Interface>>;

    /// Returns the reason why a path cannot be the device of a new storage pool, or `None` if it can.
    async fn device_error(&self, path: &str) -> Option<String>;

    /// Returns the address and the certificate of the cluster to join, and how the join would change this server.
    async fn inspect_cluster(&self, request: &ClusterPut) -> Result<ClusterPreview>;
}

/// The kind of a network interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interface {
    /// A network that LXD manages.
    Managed,
    /// A bridge that LXD does not manage.
    Bridge,
    /// Any other interface.
    Other,
}

/// Information about the host, from which the dialog derives its defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Facts {
    /// The host name.
    pub(super) name: String,
    /// An address at which other hosts can reach this one.
    pub(super) address: Option<String>,
    /// The supported storage drivers, with the default first.
    pub(super) drivers: Vec<String>,
    /// The daemon's directory, if it is on btrfs.
    pub(super) btrfs: Option<String>,
    /// The default size of a file that holds a storage pool, in GiB.
    pub(super) file_size: u64,
}

/// Asks all questions and returns the answers on standard input as a preseed.
///
/// # Errors
/// The input ended, the user did not agree to the loss of data, or the cluster rejected the server.
pub(super) async fn on_standard_input(host: &impl Host, facts: Facts) -> Result<Preseed> {
    if io::stdin().is_terminal() {
        return run(&mut Console::open(), host, facts, Questions::OWN).await;
    }
    let mut pipe = piped::Pipe::open();
    let questions = piped::choose(pipe.script(), host, &facts).await;
    run(&mut pipe, host, facts, questions).await
}

async fn run<T: Terminal, H: Host>(
    terminal: &mut T,
    host: &H,
    facts: Facts,
    questions: Questions,
) -> Result<Preseed> {
    let preseed = Preseed::default();
    let devices = Devices::new();
    let mut dialog = Dialog { terminal, host, facts, questions, preseed, devices };
    dialog.clustering().await?;
    if !dialog.preseed.is_join() {
        let name = "default".to_owned();
        let devices = std::mem::take(&mut dialog.devices);
        dialog.preseed.profiles = vec![init::Profile { devices, name, ..init::Profile::default() }];
    }
    dialog.offer_preseed()?;
    Ok(dialog.preseed)
}

/// The state of a dialog.
struct Dialog<'a, T, H> {
    terminal: &'a mut T,
    host: &'a H,
    facts: Facts,
    questions: Questions,
    preseed: Preseed,
    /// The devices of the default profile.
    devices: Devices,
}

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    async fn clustering(&mut self) -> Result<()> {
        let question = "Would you like to use LXD clustering? (yes/no) [default=no]: ";
        if !self.ask_yes_no(question, Answer::No)? {
            return self.standalone().await;
        }
        let address = self.member_address().await?;
        let question = "Are you joining an existing cluster? (yes/no) [default=no]: ";
        if self.ask_yes_no(question, Answer::No)? {
            return self.join(&address).await;
        }
        self.bootstrap(&address).await
    }

    /// Configures a standalone server.
    async fn standalone(&mut self) -> Result<()> {
        self.pool().await?;
        self.decline(MAAS)?;
        let question =
            "Would you like to create a new local network bridge? (yes/no) [default=yes]: ";
        if self.ask_yes_no(question, Answer::Yes)? {
            self.bridge().await?;
        } else {
            self.existing_interface().await?;
        }
        self.network_access()?;
        self.images()
    }

    /// Asks whether and at which address the API is available over the network.
    fn network_access(&mut self) -> Result<()> {
        let question = "Would you like the LXD server to be available over the network? (yes/no) [default=no]: ";
        if !self.ask_yes_no(question, Answer::No)? {
            return Ok(());
        }
        let question = "Address to bind LXD to (not including port) [default=all]: ";
        let host = self.ask_value(question, "all", |text| match text {
            "all" | "any" => Ok("::".to_owned()),
            _ => match text.parse::<std::net::IpAddr>() {
                Ok(address) => Ok(address.to_string()),
                Err(_) => Err(format!("{text:?} is not an IP address")),
            },
        })?;
        let question = "Port to bind LXD to [default=8443]: ";
        let port = self.ask_value(question, "8443", |text| match text.parse::<i64>() {
            Ok(number) => match u16::try_from(number) {
                Ok(port) if port > 0 => Ok(port),
                _ => Err("out of range".to_owned()),
            },
            Err(_) => Err(format!("strconv.ParseInt: parsing {text:?}: invalid syntax")),
        })?;
        self.set(HTTPS_ADDRESS, &Address { host, port }.to_string());
        if self.questions.has_password { self.trust_password() } else { Ok(()) }
    }

    /// Asks twice for the password with which clients add themselves to the trust list.
    fn trust_password(&mut self) -> Result<()> {
        loop {
            let password = self.terminal.ask_hidden("Trust password for new clients: ")?;
            if self.terminal.ask_hidden("Again: ")? != password {
                self.invalid_because("The passwords differ")?;
            } else if password.is_empty() && !self.questions.is_lxd {
                self.invalid()?;
            } else {
                self.set(TRUST_PASSWORD, &password);
                return Ok(());
            }
        }
    }

    fn images(&mut self) -> Result<()> {
        let question = "Would you like stale cached images to be updated automatically? (yes/no) [default=yes]: ";
        if !self.ask_yes_no(question, Answer::Yes)? {
            self.set("images.auto_update_interval", "0");
        }
        Ok(())
    }

    /// Prints the preseed if the user wants it, without the token or password of the cluster.
    fn offer_preseed(&mut self) -> Result<()> {
        let question =
            "Would you like a YAML \"lxd init\" preseed to be printed? (yes/no) [default=no]: ";
        if !self.ask_yes_no(question, Answer::No)? {
            return Ok(());
        }
        let mut printed = self.preseed.clone();
        if let Some(cluster) = &mut printed.cluster {
            cluster.cluster_password.clear();
            cluster.cluster_token.clear();
        }
        self.terminal.print(&format!("{}\n", yaml::to_string(&printed)))
    }

    fn set(&mut self, key: &str, value: &str) {
        self.preseed.config.insert(key.to_owned(), value.to_owned());
    }

    fn add_device(&mut self, name: &str, device: Map) {
        self.devices.insert(name.to_owned(), device);
    }
}

#[cfg(test)]
mod tests;
