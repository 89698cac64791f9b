//! The demo's hosts, which remain after the program that created them has ended. `hosts.json` lists them.

use std::{
    env,
    fs::{self, File},
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    os::fd::{AsFd, OwnedFd},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use serde::{Deserialize, Serialize};

use crate::{
    cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    image::Image,
    image_server, ingress, keep,
    mail_server::Mailbox,
    namespace::{Life, Namespace},
    ovn::{self, Parent},
    program, rack,
    registry::{Access, Registry, Server},
    relay, sites,
    wait::wait_until,
};

const MEMBERS: u8 = 3;
/// The number of the host that [`add_site`] creates.
const SITE: u8 = 5;

/// The variable with a folder that the members serve instead of their console.
const CONSOLE: &str = "LXD_UI";
const API_PORT: u16 = 8443;
/// The network that [`add_ovn`] creates.
pub const OVN_NETWORK: &str = "ovn0";

/// The namespaces of a host, identified by their first process. Process ids are reused, so its start time is stored,
/// too.
#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    name: String,
    address: Ipv4Addr,
    init: u32,
    started: u64,
    /// The directories of its separate cgroups.
    #[serde(default)]
    cgroups: Vec<String>,
}

/// The contents of `hosts.json`: first the switch, then the hosts.
#[derive(Debug, Serialize, Deserialize)]
struct State {
    flavour: Flavour,
    entries: Vec<Entry>,
    /// Whether the hosts run OVN.
    #[serde(default)]
    has_ovn: bool,
    /// The address on this machine that leads to the members.
    relay: Option<SocketAddr>,
}

/// Creates the hosts and the cluster, and reports each member to `progress`. If this fails, only the log of the first
/// member is kept.
pub fn up(folder: &Path, flavour: Flavour, progress: impl Fn(&str)) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
    let _lock = lock(folder)?;

    if let Ok(state) = State::load(folder) {
        ensure!(!state.is_running(), "the demo is already running");
    }
    remove(folder)?;
    for name in ["lxd", "lxc"] {
        flavour.program(name)?;
    }
    let Err(cause) = form(folder, flavour, &progress) else { return Ok(()) };
    let log = folder.with_extension("log");
    let has_log = fs::copy(folder.join("node1/lxd.log"), &log).is_ok();
    if let Err(error) = remove(folder) {
        progress(&format!("The hosts were not removed: {error:#}"));
    }
    if has_log {
        progress(&format!("The first member's log is {}", log.display()));
    }
    Err(cause)
}

/// Ends the hosts and removes their files, if there are any.
pub fn down(folder: &Path) -> Result<()> {
    if !folder.exists() {
        return Ok(());
    }

    let _lock = lock(folder)?;
    remove(folder)
}

/// Returns a directory for backups, which all hosts share and [`down`] keeps.
#[must_use]
pub fn backups(folder: &Path) -> PathBuf {
    folder.with_extension("backups")
}

/// Kills all processes of a host at once and silences it on the network. Its files remain.
pub fn power_off(folder: &Path, name: &str) -> Result<()> {
    let _lock = lock(folder)?;
    let state = State::running(folder)?;
    let entry = state.member(name)?;
    ensure!(entry.is_running(), "{name} is already powered off");
    let mut host = state.host(folder, entry);
    host.power_off()?;
    wait_end(&host, entry)
}

/// Boots a host from its files and starts its daemon. Without a quorum, the daemon is not ready yet.
pub fn power_on(folder: &Path, name: &str) -> Result<()> {
    let _lock = lock(folder)?;
    let mut state = State::running(folder)?;
    let entry = state.member(name)?;
    ensure!(!entry.is_running(), "{name} is already powered on");
    let number = entry.address.octets()[3];
    let switch = Namespace::existing(state.entries[0].init);
    let host = state.boot(folder, &switch, number)?;
    Daemon::start(&host)?.wait_answer(&host)
}

/// Returns the switch, which is in the network of the hosts but outside the cluster.
pub fn switch(folder: &Path) -> Result<Namespace> {
    Ok(Namespace::existing(State::running(folder)?.entries[0].init))
}

/// Returns a new link that opens the web console in a browser of this machine.
pub fn login_link(folder: &Path) -> Result<String> {
    let state = State::running(folder)?;
    let relay = state.relay.context("this demo has no web console; start it again")?;

    // The relay prefers the same member. Without a quorum, no other would accept the link.
    let member = state.cluster().find(|entry| entry.is_running());
    let member = member.context("all hosts are powered off")?;
    let link = state.host(folder, member).lxc(&["webui"])?;

    let (_, fragment) = link.trim().split_once('#').context("lxc webui has printed no link")?;
    Ok(format!("https://{relay}/ui/#{fragment}"))
}

/// Relays connections to the members. The standard input of this process is the listening socket.
pub fn run_relay() -> Result<()> {
    let listener = io::stdin().as_fd().try_clone_to_owned()?;
    let members = (1..=MEMBERS).map(|number| SocketAddr::from((address(number), API_PORT)));
    relay::run(listener.into(), &Vec::from_iter(members))
}

/// Returns the mail that the hosts have sent to their switch. This waits for the first one.
pub fn mail(folder: &Path) -> Result<Vec<String>> {
    State::running(folder)?;
    let mailbox = Mailbox::in_folder(folder);

    mailbox
        .wait_for("Subject:")
        .context("no mail has arrived; see \"lxc notification target list\"")?;
    Ok(mailbox.read())
}

/// Adds an image to the image server. If the server is not running, it finds the image when it starts.
pub fn add_image(folder: &Path, image: &Image) -> Result<()> {
    match State::load(folder) {
        Ok(_) => image_server::offer(&folder.join("images"), image),
        Err(_) => Ok(()),
    }
}

/// Adds the image of a server to the registry.
pub fn add_application(folder: &Path, server: Server) -> Result<()> {
    State::running(folder)?;
    Registry::in_folder(folder, Access::Public).push(server.name(), &server.image()?).map(drop)
}

/// Starts OVN on all hosts, and creates an uplink and an OVN network.
pub fn add_ovn(folder: &Path) -> Result<()> {
    let _lock = lock(folder)?;
    let mut state = State::running(folder)?;
    ensure!(!state.has_ovn, "the demo already has OVN");
    let members = state.cluster().map(|entry| host(folder, &entry.name));
    let members = members.collect::<Result<Vec<_>>>()?;
    let switch = Namespace::existing(state.entries[0].init);
    ovn::prepare_switch(&switch, folder)?;
    state.has_ovn = true;
    state.save(folder)?;
    members.iter().try_for_each(|host| ovn::start_host(&switch, host))?;
    let is_ours = state.flavour == Flavour::Ours;
    ovn::create_uplink(&members, if is_ours { Parent::Interface } else { Parent::SwitchBridge })?;
    let uplink = format!("network={}", ovn::UPLINK);
    members[0].lxc(&["network", "create", OVN_NETWORK, "--type=ovn", &uplink]).map(drop)
}

/// Adds a host with a separate cluster. The clients of all hosts then know the two as `a` and `b`.
pub fn add_site(folder: &Path) -> Result<()> {
    let _lock = lock(folder)?;
    let mut state = State::running(folder)?;
    ensure!(state.entries.len() <= usize::from(MEMBERS) + 1, "the demo already has a second site");
    let members = state.cluster().map(|entry| host(folder, &entry.name));
    let members = members.collect::<Result<Vec<_>>>()?;

    let second = state.boot(folder, &Namespace::existing(state.entries[0].init), SITE)?;
    Daemon::start_ready(&second)?;
    cluster::bootstrap(&second)?;
    let mut clients = members.iter().chain([&second]);
    clients.try_for_each(|client| sites::add_remotes(client, &members[0], &second))
}

/// Returns a running host by name.
pub fn host(folder: &Path, name: &str) -> Result<Host> {
    let state = State::running(folder)?;
    let entry = state.member(name)?;
    ensure!(entry.is_running(), "{name} is powered off; run ./tests/demo power-on {name}");
    Ok(state.host(folder, entry))
}

/// Waits for other commands that change the demo, and blocks later ones until the file is closed.
fn lock(folder: &Path) -> Result<File> {
    // `down` removes the folder, so the file is next to it.
    let path = folder.with_extension("lock");
    let file = File::create(&path).with_context(|| format!("create {}", path.display()))?;

    file.lock().context("lock the demo")?;
    Ok(file)
}

/// Ends the hosts and removes their files. The caller holds the [`lock`].
fn remove(folder: &Path) -> Result<()> {
    if let Ok(state) = State::load(folder) {
        for entry in state.entries.iter().filter(|entry| entry.is_running()) {
            let mut host = state.host(folder, entry);
            host.end();
            wait_end(&host, entry)?;
        }
    }
    keep::remove(folder)
}

/// Waits until the processes of a killed host have ended, and removes their cgroups.
fn wait_end(host: &Host, entry: &Entry) -> Result<()> {
    wait_until("the host ends", LIMIT, || {
        reap_children();
        (!entry.is_running()).then_some(())
    })?;
    host.remove_cgroups();
    Ok(())
}

/// Reaps the programs that a failed `up` has started on the hosts, because a host does not end before.
fn reap_children() {
    while waitpid(None, Some(WaitPidFlag::WNOHANG))
        .is_ok_and(|status| status != WaitStatus::StillAlive)
    {}
}

/// Creates the hosts and the cluster. Each host is recorded immediately, so that `down` finds it after an interruption.
fn form(folder: &Path, flavour: Flavour, progress: impl Fn(&str)) -> Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("listen on loopback")?;
    let relay = Some(listener.local_addr()?);
    let mut state = State { flavour, entries: Vec::new(), has_ovn: false, relay };

    let switch = Namespace::create(Life::Detached, rack::SWITCH, &[rack::SWITCH_ADDRESS])?;
    state.add(folder, "switch", Ipv4Addr::UNSPECIFIED, &switch, Vec::new())?;
    serve(folder, &switch, "relay", OwnedFd::from(listener).into())?;
    serve(folder, &switch, "images", Stdio::null())?;
    image_server::wait_ready(&folder.join("images"))?;
    Mailbox::in_folder(folder).serve(&switch)?;
    Registry::in_folder(folder, Access::Public).serve(&switch)?;
    let authority = ingress::start_authority(folder, &switch)?;
    authority.resolve_in(&switch)?;

    let mut hosts: Vec<Host> = Vec::new();
    for number in 1..=MEMBERS {
        let begin = Instant::now();
        let host = state.boot(folder, &switch, number)?;
        let name = &host.name;
        Daemon::start_ready(&host)?;
        let done = match hosts.first() {
            None => cluster::bootstrap(&host).map(|()| "formed a cluster"),
            Some(first) => cluster::join(&host, &cluster::token(first, name)?).map(|()| "joined"),
        }?;
        progress(&format!("{name} started and {done} in {:.1} s", begin.elapsed().as_secs_f64()));
        hosts.push(host);
    }

    if flavour == Flavour::Ours {
        authority.configure(&hosts[0])?;
    }
    cluster::wait_online(&hosts[0], hosts.len())
}

/// Runs a hidden command of this program as a process of the switch, so that it ends with the demo.
fn serve(folder: &Path, switch: &Namespace, name: &str, input: Stdio) -> Result<()> {
    let log = File::create(folder.join(format!("{name}.log"))).context("create a server's log")?;
    let mut server = program::command(env::current_exe().context("find the running program")?);
    server.arg("--folder").arg(folder).arg(format!("serve-{name}"));
    server.stdin(input).stdout(log.try_clone()?).stderr(log);

    // Ctrl-C in the terminal of the demo must not reach the server.
    server.process_group(0);
    switch.spawn(&mut server).map(drop)
}

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, number)
}

impl Entry {
    fn is_running(&self) -> bool {
        keep::started(self.init) == Some(self.started)
    }
}

impl State {
    fn load(folder: &Path) -> Result<Self> {
        let text =
            fs::read(folder.join("hosts.json")).context("read the list of the demo's hosts")?;
        serde_json::from_slice(&text).context("parse the list of the demo's hosts")
    }

    fn running(folder: &Path) -> Result<Self> {
        let state = Self::load(folder).ok().filter(Self::is_running);
        state.context("the demo is not running; start it with ./tests/demo")
    }

    /// Returns whether the switch runs. Hosts may be powered off.
    fn is_running(&self) -> bool {
        self.entries.first().is_some_and(Entry::is_running)
    }

    /// Returns the hosts of the first site.
    fn cluster(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().skip(1).take(MEMBERS.into())
    }

    fn member(&self, name: &str) -> Result<&Entry> {
        let members = &self.entries[1..];
        members.iter().find(|entry| entry.name == name).with_context(|| {
            let names: Vec<_> = members.iter().map(|entry| entry.name.as_str()).collect();
            format!("host {name} does not exist; the hosts are {}", names.join(", "))
        })
    }

    /// Creates the namespaces of a host, records them and connects them to the switch.
    fn boot(&mut self, folder: &Path, switch: &Namespace, number: u8) -> Result<Host> {
        let name = format!("node{number}");
        let address = address(number);
        let mut host =
            Host::create(&name, address, self.flavour, folder.join(&name), Life::Detached)?;
        host.emulate_machines();
        #[allow(clippy::disallowed_methods, reason = "a switch for authors of the console")]
        let console = env::var(CONSOLE);
        host.environment.extend(console.map(|folder| (CONSOLE.to_owned(), folder)));
        // During a live move, two hosts have a container for the machine.
        host.separate_cgroups()?;
        self.add(folder, &name, address, host.namespace(), host.cgroups.clone())?;
        rack::plug(switch, number, &host)?;
        image_server::add_remote(&host, &folder.join("images"))?;
        if self.flavour == Flavour::Ours {
            Registry::in_folder(folder, Access::Public).add_remote(&host, "hub")?;
        }
        if self.has_ovn && number != SITE {
            ovn::start_host(switch, &host)?;
        }
        Ok(host)
    }

    fn host(&self, folder: &Path, entry: &Entry) -> Host {
        let folder = folder.join(&entry.name);
        let mut host = Host::existing(&entry.name, entry.address, self.flavour, folder, entry.init);
        host.cgroups.clone_from(&entry.cgroups);
        host
    }

    fn add(
        &mut self,
        folder: &Path,
        name: &str,
        address: Ipv4Addr,
        namespace: &Namespace,
        cgroups: Vec<String>,
    ) -> Result<()> {
        let init = namespace.init();
        let started = keep::started(init).context("the host ended at once")?;
        let entry = Entry { name: name.to_owned(), address, init, started, cgroups };
        match self.entries.iter_mut().find(|earlier| earlier.name == name) {
            Some(earlier) => *earlier = entry,
            None => self.entries.push(entry),
        }
        self.save(folder)
    }

    fn save(&self, folder: &Path) -> Result<()> {
        // Readers do not take the lock, so the file is replaced in one step.
        let new = folder.join("hosts.new");
        fs::write(&new, serde_json::to_vec(&self)?)
            .and_then(|()| fs::rename(&new, folder.join("hosts.json")))
            .context("write the list of the demo's hosts")
    }
}
