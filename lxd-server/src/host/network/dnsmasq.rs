//! DHCP and DNS service of a network: starts dnsmasq with LXD's command line and restarts it when it exits.

use std::fs;
use std::io::ErrorKind;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Group, Pid};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr};
use tokio::task::JoinHandle;
use tokio::time::{self, Instant};
use tokio_util::sync::CancellationToken;

use super::plan::{Dhcp6, MTU, Plan, V4, V6};
use super::{Error, bridge, leases, names};
use crate::host::programs::Program;

/// Time to wait for the message that dnsmasq has started. After this time it is assumed to be running.
const START_TIME_MAX: Duration = Duration::from_secs(5);
/// Time after SIGTERM until a dnsmasq that has not exited is killed.
pub(super) const STOP_TIME_MAX: Duration = Duration::from_secs(5);
/// Delay before the first restart. It doubles with each further restart.
const RESTART_DELAY_MIN: Duration = Duration::from_secs(1);
/// Longest delay before a restart. A dnsmasq that ran longer than this restarts with the shortest delay again.
const RESTART_DELAY_MAX: Duration = Duration::from_secs(60);
/// Length to which lines of dnsmasq's log are cut, in bytes.
const LOG_LINE_BYTES_MAX: usize = 1024;

/// A supervised dnsmasq. Dropping this ends the supervision, but dnsmasq keeps running.
#[derive(Debug)]
pub(super) struct Service {
    stop: CancellationToken,
    supervisor: JoinHandle<()>,
}

/// Writes the configuration of dnsmasq, starts it and waits until it serves.
pub(super) async fn start(plan: &Plan) -> Result<Service, Error> {
    write_files(plan)?;
    let process = Process::start(program(plan)).await?;
    let stop = CancellationToken::new();
    let supervisor = tokio::spawn(supervise(plan.clone(), process, stop.clone()));
    Ok(Service { stop, supervisor })
}

/// Returns whether dnsmasq serves both plans in the same way.
pub(super) fn has_same_settings(one: &Plan, other: &Plan) -> bool {
    let settings = |plan: &Plan| (plan.has_service(), args(plan, None), plan.raw_dnsmasq.clone());
    settings(one) == settings(other)
}

/// Removes the lease and PID files of a network that no longer has a dnsmasq.
pub(super) fn remove_files(plan: &Plan) -> Result<(), Error> {
    for name in ["dnsmasq.leases", "dnsmasq.pid"] {
        let path = plan.dir.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::host("remove", &path)(error));
            }
            _ => {}
        }
    }
    Ok(())
}

impl Service {
    /// Stops dnsmasq and waits until it has exited.
    pub(super) async fn stop(mut self) {
        self.stop.cancel();
        if let Err(error) = (&mut self.supervisor).await {
            tracing::error!(%error, "The supervisor of dnsmasq failed");
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.supervisor.abort();
    }
}

/// Restarts dnsmasq whenever it exits, until `stop` is cancelled.
async fn supervise(plan: Plan, mut process: Process, stop: CancellationToken) {
    let mut delay = RESTART_DELAY_MIN;
    loop {
        let started = Instant::now();
        let status = tokio::select! {
            () = stop.cancelled() => return process.terminate().await,
            status = process.exit_status() => status,
        };
        tracing::warn!(network = plan.name, status, message = process.last_line, "dnsmasq exited");
        if started.elapsed() > RESTART_DELAY_MAX {
            delay = RESTART_DELAY_MIN;
        }
        process = loop {
            tokio::select! {
                () = stop.cancelled() => return,
                () = time::sleep(delay) => {}
            }
            delay = (delay * 2).min(RESTART_DELAY_MAX);
            match Process::start(program(&plan)).await {
                Ok(process) => break process,
                Err(error) => {
                    tracing::warn!(network = plan.name, %error, "Failed to restart dnsmasq");
                }
            }
        };
        tracing::info!(network = plan.name, "dnsmasq restarted");
    }
}

/// A dnsmasq process and its log.
struct Process {
    child: Child,
    log: Lines<BufReader<ChildStderr>>,
    /// The last log line that is not empty.
    last_line: String,
}

impl Process {
    async fn start(program: Program) -> Result<Self, Error> {
        let mut child = program.start()?;
        let stderr = child.stderr.take().expect("stderr is piped");
        let log = BufReader::new(stderr).lines();
        let mut process = Self { child, log, last_line: String::new() };
        match time::timeout(START_TIME_MAX, process.early_exit()).await {
            Err(_) | Ok(None) => Ok(process),
            Ok(Some(status)) => Err(Error::Service { status, message: process.last_line }),
        }
    }

    /// Waits until the log reports the start. Returns the exit status if dnsmasq exits instead.
    async fn early_exit(&mut self) -> Option<i32> {
        while self.read_line().await {
            if self.last_line.contains("]: started, version ") {
                return None;
            }
        }
        Some(self.exit_status().await)
    }

    /// Reads the log until dnsmasq exits. Returns its exit status, or −1 after a signal.
    async fn exit_status(&mut self) -> i32 {
        while self.read_line().await {}
        self.child.wait().await.ok().and_then(|status| status.code()).unwrap_or(-1)
    }

    /// Reads a log line. Returns false at the end of the log.
    async fn read_line(&mut self) -> bool {
        let Ok(Some(mut line)) = self.log.next_line().await else { return false };
        tracing::debug!(line, "dnsmasq");
        if !line.is_empty() {
            line.truncate(line.floor_char_boundary(LOG_LINE_BYTES_MAX));
            self.last_line = line;
        }
        true
    }

    async fn terminate(mut self) {
        let pid = self.child.id().and_then(|pid| i32::try_from(pid).ok());
        let sent = pid.is_some_and(|pid| kill(Pid::from_raw(pid), Signal::SIGTERM).is_ok());
        if !sent || time::timeout(STOP_TIME_MAX, self.exit_status()).await.is_err() {
            let _ = self.child.kill().await;
        }
    }
}

fn write_files(plan: &Plan) -> Result<(), Error> {
    for directory in [leases::DIRECTORY, names::DIRECTORY] {
        bridge::ensure_dir(&plan.dir.join(directory), 0o755)?;
    }
    let path = plan.conf_file();
    let mut raw = plan.raw_dnsmasq.clone();
    raw.push('\n');
    fs::write(&path, raw).map_err(Error::host("write", &path))
}

fn program(plan: &Plan) -> Program {
    let group = Group::from_name("lxd").ok().flatten().map(|group| group.name);
    Program::new("dnsmasq").args(args(plan, group.as_deref()))
}

/// Returns the arguments in LXD's order. dnsmasq runs with this group instead of root's.
fn args(plan: &Plan, group: Option<&str>) -> Vec<String> {
    let mut args: Vec<String> = [
        "--keep-in-foreground",
        "--strict-order",
        "--bind-interfaces",
        "--except-interface=lo",
        "--log-facility=-",
        "--no-ping",
    ]
    .map(str::to_owned)
    .to_vec();
    args.push(format!("--pid-file={}", plan.dir.join("dnsmasq.pid").display()));
    args.push(format!("--interface={}", plan.name));
    args.push("--dhcp-rapid-commit".to_owned());
    args.extend(["--quiet-dhcp", "--quiet-dhcp6", "--quiet-ra"].map(str::to_owned));
    if let Some(v4) = &plan.ipv4 {
        v4_args(&mut args, plan, v4);
    }
    if let Some(v6) = &plan.ipv6 {
        v6_args(&mut args, plan, v6);
    }
    if plan.dns.names {
        let domain = &plan.dns.domain;
        let gateway = format!("_gateway.{domain},{}", plan.name);
        let words = ["-s", domain, "--interface-name", &gateway, "-S", &format!("/{domain}/")];
        args.extend(words.map(str::to_owned));
        args.push(format!("--hostsdir={}", plan.dir.join(names::DIRECTORY).display()));
    }
    args.push(format!("--conf-file={}", plan.conf_file().display()));
    args.extend(["-u", "nobody"].map(str::to_owned));
    if let Some(group) = group {
        args.extend(["-g", group].map(str::to_owned));
    }
    args
}

/// Returns the options for the lease file and for the directory with static leases of instances.
fn lease_args(plan: &Plan) -> [String; 4] {
    let file = |name: &str| plan.dir.join(name).display().to_string();
    [
        "--dhcp-no-override".to_owned(),
        "--dhcp-authoritative".to_owned(),
        format!("--dhcp-leasefile={}", file("dnsmasq.leases")),
        // LXD uses --dhcp-hostsfile, but only in this directory dnsmasq detects new files.
        format!("--dhcp-hostsdir={}", file(leases::DIRECTORY)),
    ]
}

fn v4_args(args: &mut Vec<String>, plan: &Plan, v4: &V4) {
    args.push(format!("--listen-address={}", v4.address.addr()));
    let Some(dhcp) = &v4.dhcp else { return };
    args.extend(lease_args(plan));
    let gateway = plan.tunnel.is_some().then(|| v4.address.addr());
    if let Some(gateway) = dhcp.gateway.or(gateway) {
        args.push(format!("--dhcp-option-force=3,{gateway}"));
    }
    // The default would be the member's own address, which an instance loses when it moves.
    if let Some(gateway) = gateway {
        args.push(format!("--dhcp-option-force=6,{gateway}"));
    }
    if plan.mtu != MTU {
        args.push(format!("--dhcp-option-force=26,{}", plan.mtu));
    }
    if !plan.dns.search.is_empty() {
        args.push(format!("--dhcp-option-force=119,{}", plan.dns.search));
    }
    if plan.tunnel.is_some() {
        // The servers of different members would assign the same addresses. Those of instances are in the database.
        let (subnet, mask) = (v4.address.network(), v4.address.netmask());
        let range = format!("{subnet},static,{mask},{}", dhcp.expiry);
        args.extend(["--dhcp-range".to_owned(), range]);
        return;
    }
    for (from, to) in &dhcp.ranges {
        args.extend(["--dhcp-range".to_owned(), format!("{from},{to},{}", dhcp.expiry)]);
    }
}

fn v6_args(args: &mut Vec<String>, plan: &Plan, v6: &V6) {
    args.push(format!("--listen-address={}", v6.address.addr()));
    args.push("--enable-ra".to_owned());
    let leases_v4 = plan.ipv4.as_ref().is_some_and(|v4| v4.dhcp.is_some());
    if v6.dhcp != Dhcp6::Off && !leases_v4 {
        args.extend(lease_args(plan));
    }
    let mut range = |range: String| args.extend(["--dhcp-range".to_owned(), range]);
    match &v6.dhcp {
        Dhcp6::Off => range(format!("::,constructor:{},ra-only", plan.name)),
        Dhcp6::Stateless => range(format!("::,constructor:{},ra-stateless,ra-names", plan.name)),
        // As with IPv4, the addresses are in the database.
        Dhcp6::Stateful { expiry, .. } if plan.tunnel.is_some() => {
            range(format!("{},static,{},{expiry}", v6.address.network(), v6.address.prefix_len()));
        }
        Dhcp6::Stateful { ranges, expiry } => {
            let length = v6.address.prefix_len();
            ranges.iter().for_each(|(from, to)| range(format!("{from},{to},{length},{expiry}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::network::{Network, Traffic};

    /// Returns the part of the command line that depends on the configuration.
    fn line(words: &str) -> String {
        let pairs = words.split_whitespace().map(|word| word.split_once('=').unwrap());
        let config = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let name = "br0".parse().unwrap();
        let (root, traffic) = ("/lxd".into(), Traffic::default());
        let network = Network { name, config, root, tunnel: None, traffic };
        let args = args(&Plan::of(&network).unwrap(), Some("lxd")).join(" ");
        let (_, args) = args.split_once(" --quiet-ra ").unwrap();
        let end = " --conf-file=/lxd/networks/br0/dnsmasq.raw -u nobody -g lxd";
        args.strip_suffix(end).unwrap().replace(LEASES, "LEASES").replace(NAMES, "NAMES")
    }

    const LEASES: &str = "--dhcp-no-override --dhcp-authoritative \
                          --dhcp-leasefile=/lxd/networks/br0/dnsmasq.leases \
                          --dhcp-hostsdir=/lxd/networks/br0/dnsmasq.hosts";
    const NAMES: &str = "-s lxd --interface-name _gateway.lxd,br0 -S /lxd/ \
                         --hostsdir=/lxd/networks/br0/dnsmasq.names";

    #[test]
    fn command_line_matches_lxd() {
        let v4 = "ipv4.address=10.99.1.1/24";
        let v6 = "ipv6.address=fd42:1:2:3::1/64";
        for (words, expected) in [
            (
                format!("{v4} {v6}"),
                "--listen-address=10.99.1.1 LEASES --dhcp-range 10.99.1.2,10.99.1.254,1h \
                 --listen-address=fd42:1:2:3::1 --enable-ra \
                 --dhcp-range ::,constructor:br0,ra-stateless,ra-names NAMES",
            ),
            (format!("{v4} ipv4.dhcp=false"), "--listen-address=10.99.1.1 NAMES"),
            (
                format!(
                    "{v4} ipv4.dhcp.ranges=10.99.1.10-10.99.1.20,10.99.1.30-10.99.1.40 \
                     ipv4.dhcp.expiry=5m ipv4.dhcp.gateway=10.99.1.254 bridge.mtu=1400"
                ),
                "--listen-address=10.99.1.1 LEASES --dhcp-option-force=3,10.99.1.254 \
                 --dhcp-option-force=26,1400 --dhcp-range 10.99.1.10,10.99.1.20,5m \
                 --dhcp-range 10.99.1.30,10.99.1.40,5m NAMES",
            ),
            (
                format!("{v4} dns.domain=foo.test dns.search=a.b,c.d"),
                "--listen-address=10.99.1.1 LEASES --dhcp-option-force=119,a.b,c.d \
                 --dhcp-range 10.99.1.2,10.99.1.254,1h \
                 -s foo.test --interface-name _gateway.foo.test,br0 -S /foo.test/ \
                 --hostsdir=/lxd/networks/br0/dnsmasq.names",
            ),
            (
                format!("{v4} dns.mode=none"),
                "--listen-address=10.99.1.1 LEASES --dhcp-range 10.99.1.2,10.99.1.254,1h",
            ),
            (
                format!("{v6} ipv6.dhcp=false"),
                "--listen-address=fd42:1:2:3::1 --enable-ra --dhcp-range ::,constructor:br0,ra-only \
                 NAMES",
            ),
            (
                format!("{v6} ipv6.dhcp.stateful=true ipv6.dhcp.expiry=7m"),
                "--listen-address=fd42:1:2:3::1 --enable-ra LEASES \
                 --dhcp-range fd42:1:2:3::2,fd42:1:2:3:ffff:ffff:ffff:ffff,64,7m NAMES",
            ),
        ] {
            assert_eq!(line(&words), expected, "{words}");
        }
    }
}
