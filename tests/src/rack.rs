//! Hosts connected by a switch, and faults of the links between them.

use std::{fs, net::Ipv4Addr, path::PathBuf};

use anyhow::{Context, Result, ensure};

use crate::{
    flavour::Flavour,
    host::Host,
    image_server, keep,
    namespace::{Life, Namespace},
    program,
};

/// The address of the switch, at which the image server listens.
pub const SWITCH_ADDRESS: &str = "10.0.0.250";
/// The setup of the switch's namespaces. Argument: its address.
pub const SWITCH: &str = r#"
ip link set lo up
# Without an address of its own, the bridge would change it with its ports.
ip link add switch address 02:00:00:00:00:fa type bridge
ip link set switch up
ip address add "$1/24" dev switch
nft 'add table bridge cuts; add chain bridge cuts forward { type filter hook forward priority 0; }'
"#;

/// Hosts on a switch. Their logs and databases are kept for inspection, unless [`Rack::finish`] succeeds.
#[derive(Debug)]
pub struct Rack {
    name: String,
    /// All files of this run.
    pub folder: PathBuf,
    switch: Namespace,
    pub hosts: Vec<Host>,
    expected_errors: Vec<String>,
}

impl Rack {
    /// Creates a switch with `count` hosts: node1 at 10.0.0.1, node2 at 10.0.0.2, and so on.
    /// After a failure, their files are kept in `target/failed/NAME`.
    pub fn new(name: &str, flavour: Flavour, count: u8) -> Result<Self> {
        Self::of(name, &vec![flavour; count.into()])
    }

    /// Creates a switch with one host per flavour.
    pub fn of(name: &str, flavours: &[Flavour]) -> Result<Self> {
        let folder = keep::create()?;
        let switch = Namespace::create(Life::Creator, SWITCH, &[SWITCH_ADDRESS])?;
        let name = name.to_owned();
        let hosts = Vec::new();
        let mut rack = Self { name, folder, switch, hosts, expected_errors: Vec::new() };
        for flavour in flavours {
            rack.add(*flavour)?;
        }
        Ok(rack)
    }

    /// Adds a host.
    pub fn add(&mut self, flavour: Flavour) -> Result<&Host> {
        let number = u8::try_from(self.hosts.len() + 1).context("too many hosts")?;
        let name = format!("node{number}");
        let address = Ipv4Addr::new(10, 0, 0, number);
        let folder = self.folder.join(&name);
        let host = Host::create(&name, address, flavour, folder, Life::Creator)?;
        plug(&self.switch, number, &host)?;
        self.hosts.push(host);
        Ok(self.hosts.last().expect("just pushed"))
    }

    /// Starts an image server, which all hosts know as `demo:`.
    pub fn serve_images(&self) -> Result<()> {
        let folder = self.folder.join("images");
        image_server::start(&self.switch, &folder)?;
        self.hosts.iter().try_for_each(|host| image_server::add_remote(host, &folder))
    }

    /// Returns the network and the mounts of the switch, for services that do not belong to a host.
    #[must_use]
    pub fn switch(&self) -> &Namespace {
        &self.switch
    }

    /// Kills all processes of a host and creates it again with the same files and environment, but without a daemon.
    pub fn reboot(&mut self, index: usize) -> Result<()> {
        let number = u8::try_from(index + 1).context("too many hosts")?;
        let host = &mut self.hosts[index];
        host.end();
        let environment = std::mem::take(&mut host.environment);
        *host = Host::create(
            &host.name,
            host.address,
            host.flavour,
            host.folder.clone(),
            Life::Creator,
        )?;
        host.environment = environment;
        plug(&self.switch, number, host)
    }

    /// Cuts the link between two hosts, given by index, in both directions.
    pub fn cut(&self, one: usize, other: usize) -> Result<()> {
        self.cut_one_way(one, other)?;
        self.cut_one_way(other, one)
    }

    /// Drops all packets from one host to another.
    pub fn cut_one_way(&self, from: usize, to: usize) -> Result<()> {
        let from = from + 1;
        let to = to + 1;
        self.nft(&format!("add rule bridge cuts forward iifname p{from} oifname p{to} drop"))
    }

    /// Disconnects a host from all others.
    pub fn isolate(&self, host: usize) -> Result<()> {
        let port = host + 1;
        self.nft(&format!(
            "add rule bridge cuts forward iifname p{port} drop; \
             add rule bridge cuts forward oifname p{port} drop"
        ))
    }

    /// Blocks the port of a host's daemon for all others, as a firewall does. The host still reaches them.
    pub fn block_port(&self, host: usize) -> Result<()> {
        let port = host + 1;
        self.nft(&format!("add rule bridge cuts forward oifname p{port} tcp dport 8443 drop"))
    }

    /// Drops this percentage of all packets between hosts, chosen at random.
    pub fn drop_packets(&self, percent: u8) -> Result<()> {
        self.nft(&format!("add rule bridge cuts forward numgen random mod 100 < {percent} drop"))
    }

    /// Restores all links.
    pub fn restore_links(&self) -> Result<()> {
        self.nft("flush chain bridge cuts forward")
    }

    /// Accepts ERROR lines that contain this text in the daemons' logs.
    pub fn expect_error(&mut self, text: &str) {
        self.expected_errors.push(text.to_owned());
    }

    /// Ends the hosts. Fails if a daemon has logged an unexpected error.
    pub fn finish(mut self) -> Result<()> {
        self.end();
        self.check_logs()?;
        keep::remove(&self.folder)
    }

    /// Fails if a daemon has logged an unexpected error.
    pub fn check_logs(&self) -> Result<()> {
        let found = self.unexpected_errors();
        ensure!(found.is_empty(), "unexpected errors in the logs:\n{}", found.join("\n"));
        Ok(())
    }

    fn end(&mut self) {
        for host in &mut self.hosts {
            host.end();
        }
        self.switch.end();
    }

    fn unexpected_errors(&self) -> Vec<String> {
        let mut found = Vec::new();
        for host in self.hosts.iter().filter(|host| host.flavour == Flavour::Ours) {
            let log = fs::read_to_string(host.folder.join("lxd.log")).unwrap_or_default();
            let errors =
                log.lines().filter(|line| line.contains(" ERROR ") || line.contains("panicked"));
            let errors =
                errors.filter(|line| !self.expected_errors.iter().any(|text| line.contains(text)));
            found.extend(errors.map(|line| format!("{}: {line}", host.name)));
        }
        found
    }

    fn nft(&self, rules: &str) -> Result<()> {
        self.switch.enter(|| program::stdout(program::command("nft").arg(rules), "").map(drop))
    }
}

impl Drop for Rack {
    #[allow(clippy::print_stderr, reason = "adds to the output of a test that has failed already")]
    fn drop(&mut self) {
        if !self.folder.exists() {
            return;
        }
        self.end();
        if let Err(error) = keep::keep(&self.folder, &self.name) {
            eprintln!("the files of {} remain in {}: {error:#}", self.name, self.folder.display());
        }
    }
}

/// Connects a host to port `number` of the switch.
pub fn plug(switch: &Namespace, number: u8, host: &Host) -> Result<()> {
    let port = format!("p{number}");
    let init = host.namespace().init();
    let address = host.address;
    // With a new MAC address after a reboot, the other hosts could send to the former one for eight seconds.
    let hwaddr = format!("02:00:00:00:04:{number:02x}");

    // The port of a host that has just ended may still exist.
    let line = format!(
        "ip link delete {port} 2>/dev/null || :; \
         ip link add {port} type veth peer name eth0 address {hwaddr} netns {init} && ip link set {port} master switch up"
    );
    // The host's process id is valid outside its process namespace only, so only the network is entered.
    switch
        .enter_network(|| program::stdout(program::command("/bin/sh").args(["-ec", &line]), ""))?;
    host.sh(&format!("ip address add {address}/24 dev eth0 && ip link set eth0 up"))?;
    Ok(())
}
