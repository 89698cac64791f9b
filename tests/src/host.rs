//! A simulated host: namespaces with a network card, a data directory and a home directory.

use std::{
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{Child, Command, Output},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};

use crate::{
    flavour::Flavour,
    namespace::{Life, Namespace, pid},
    program, timers,
};

/// The value of LXD_DIR on every host; each has a private `/run`.
pub const DATA: &str = "/run/lxd";

/// Arguments: data directory, host name.
const SETUP: &str = r#"
mount -t tmpfs tmpfs /run
mkdir /run/lxd /run/cgroup
mount --bind "$1" /run/lxd
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --rbind /run/cgroup /sys/fs/cgroup
umount -l /run/cgroup
rmdir /run/cgroup
hostname "$2"
ip link set lo up
# Networks have the same ports and MTUs on kernels with and without WireGuard.
for file in $(command -v wg); do mount --bind /dev/null "$file"; done
"#;

/// Moves the first process into a new cgroup below its present one, in each hierarchy, and prints their paths.
/// Argument: the name.
const SEPARATE_CGROUPS: &str = r#"
set -e
while IFS=: read -r _ controllers path; do
    hierarchy=/sys/fs/cgroup/${controllers#name=}
    [ -n "$controllers" ] || [ ! -d "$hierarchy/unified" ] || hierarchy=$hierarchy/unified
    group=$hierarchy$path/$1
    mkdir -p "$group"
    [ "$controllers" != cpuset ] || cp "$group"/../cpuset.{cpus,mems} "$group"
    # Daemons have this weight on other hosts, too.
    [ ! -e "$group/cpu.shares" ] || echo 10240 >"$group/cpu.shares"
    echo 1 >"$group/cgroup.procs"
    echo "$group"
done <<<"$(cat /proc/1/cgroup)"
"#;

/// The time after which the containers of a host that has not ended are resumed again.
const THAW_PERIOD: Duration = Duration::from_secs(1);

/// Resumes the processes in cgroups. Arguments: a regular expression for their paths, and the directories to search.
const THAW: &str = r#"
find "${@:2}" -regextype posix-extended -regex "$1" \( \
    -name freezer.state -exec sh -c 'echo THAWED >"$0"' {} \; -o \
    -name cgroup.freeze -exec sh -c 'echo 0 >"$0"' {} \; \) 2>/dev/null
"#;

/// Removes cgroups, with the same arguments.
const REMOVE_CGROUPS: &str = r#"
find "${@:2}" -regextype posix-extended -depth -type d -regex "$1" -exec rmdir {} + 2>/dev/null
"#;

#[derive(Debug)]
pub struct Host {
    pub name: String,
    pub address: Ipv4Addr,
    pub flavour: Flavour,
    /// The folder of `data`, `home` and the daemon's log, outside the namespaces.
    pub folder: PathBuf,
    /// Additional environment variables of its daemons.
    pub environment: Vec<(String, String)>,
    namespace: Namespace,
    /// The directories of its separate cgroups. It shares those of the other hosts if there are none.
    pub(crate) cgroups: Vec<String>,
}

impl Host {
    /// Creates the namespaces. The rack connects them to the switch.
    pub fn create(
        name: &str,
        address: Ipv4Addr,
        flavour: Flavour,
        folder: PathBuf,
        life: Life,
    ) -> Result<Self> {
        for part in ["data", "home"] {
            let path = folder.join(part);
            fs::create_dir_all(&path).with_context(|| format!("create {}", path.display()))?;
        }
        let data = folder.join("data").display().to_string();
        let namespace = Namespace::create(life, SETUP, &[&data, name])?;
        let name = name.to_owned();
        let environment = Vec::new();
        let host =
            Self { name, address, flavour, folder, environment, namespace, cgroups: Vec::new() };

        host.mount_disks()?;
        Ok(host)
    }

    /// Returns a host that another process has created.
    #[must_use]
    pub fn existing(
        name: &str,
        address: Ipv4Addr,
        flavour: Flavour,
        folder: PathBuf,
        init: u32,
    ) -> Self {
        let namespace = Namespace::existing(init);
        let name = name.to_owned();
        let environment = Vec::new();
        Self { name, address, flavour, folder, environment, namespace, cgroups: Vec::new() }
    }

    /// Returns the data directory, outside the namespaces.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        if self.has_disk(Self::DATA_DISK) {
            return format!("/proc/{}/root{DATA}", self.namespace.init()).into();
        }

        self.folder.join("data")
    }

    /// Returns the address at which the daemon listens, with its port.
    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("{}:8443", self.address)
    }

    #[must_use]
    pub fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Gives later containers of this host separate cgroups. Otherwise an instance cannot start while it runs on another
    /// host, which hides the faults that tests of failovers look for.
    pub fn separate_cgroups(&mut self) -> Result<()> {
        let name = format!("lxd-test-cgroups-{}", self.namespace.init());
        let mut separate = self.command("/bin/bash")?;
        separate.args(["-c", SEPARATE_CGROUPS, "cgroups", &name]);
        self.cgroups = self.stdout(&mut separate, "")?.lines().map(str::to_owned).collect();
        Ok(())
    }

    /// Ends the host like a power failure. The link goes down first, so that no peer sees a connection close. The disks
    /// of [`Host::add_disk`] lose all data that was not flushed.
    pub fn power_off(&mut self) -> Result<()> {
        self.sh("ip link set eth0 down")?;
        self.disconnect_disks()?;
        // `end` first looks for the containers. On a busy machine, the daemon could notice the isolation meanwhile.
        kill(pid(self.namespace.init()), Signal::SIGKILL).context("kill the host")?;
        self.end();
        Ok(())
    }

    /// Kills all processes of the host.
    pub fn end(&mut self) {
        let mut thaw = self.change_of_cgroups(THAW);
        let namespace = &mut self.namespace;
        let (done, ended) = mpsc::channel();

        // The kernel cannot end frozen processes, and the daemon can freeze some until the kill reaches it.
        thread::scope(|scope| {
            scope.spawn(move || {
                namespace.end();
                let _ = done.send(());
            });
            loop {
                let _ = thaw.as_mut().map(Command::status);
                if ended.recv_timeout(THAW_PERIOD) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
        self.remove_cgroups();
    }

    /// Removes the cgroups of the host's containers, which the kernel keeps after the processes have ended.
    pub fn remove_cgroups(&self) {
        let _ = self.change_of_cgroups(REMOVE_CGROUPS).as_mut().map(Command::status);
    }

    /// Returns the command that runs a script on the cgroups of the host's containers, if it has any.
    fn change_of_cgroups(&self, script: &str) -> Option<Command> {
        let containers = fs::read_dir(self.data().join("run")).into_iter().flatten().flatten();
        let ids: Vec<_> = containers.map(|entry| entry.file_name().display().to_string()).collect();
        let mut change = program::command("/bin/bash");
        change.args(["-c", script, "cgroups"]);
        if !self.cgroups.is_empty() {
            change.arg(".*").args(&self.cgroups);
        } else if ids.is_empty() {
            return None;
        } else {
            let paths = format!(r".*/lxd\.(monitor|payload)/({}).*", ids.join("|"));
            change.args([&paths, "/sys/fs/cgroup"]);
        }
        Some(change)
    }

    /// Hides all storage drivers except `dir` from daemons that are started later, because `lxd init` asks additional
    /// questions if others are installed.
    pub fn hide_drivers(&self) -> Result<()> {
        let hide = "for tool in btrfs lvm zpool ceph radosgw-admin; do path=$(command -v $tool) || continue; mount --bind /dev/null $path; done";
        self.sh(hide).map(drop)
    }

    /// Lets the daemons that start from now on run virtual machines without KVM.
    pub fn emulate_machines(&mut self) {
        self.environment.push(("LXD_VM_EMULATION".to_owned(), "true".to_owned()));
    }

    /// Returns a command with the host's environment. To run it on the host, pass it to one of the methods below.
    pub fn command(&self, program: impl AsRef<Path>) -> Result<Command> {
        let folder = self.flavour.folder()?;
        let path = format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", folder.display());
        let mut command = program::command(program.as_ref());
        command
            .current_dir("/")
            .env("PATH", path)
            .env("HOME", self.folder.join("home"))
            .env("LXD_DIR", DATA)
            .env("LXD_SHARED_DISK", &self.folder)
            .envs(timers::variable())
            .env("LANG", "C.UTF-8")
            .env("RUST_BACKTRACE", "1");
        Ok(command)
    }

    /// Returns a command of this flavour's `lxc`, connected to the host's daemon.
    pub fn client(&self, flavour: Flavour, arguments: &[&str]) -> Result<Command> {
        let mut command = self.command(flavour.program("lxc")?)?;
        command.args(arguments);
        Ok(command)
    }

    /// Runs a command on the host until it ends, with `input` on stdin.
    pub fn capture(&self, command: &mut Command, input: &str) -> Result<Output> {
        self.namespace.enter(|| program::capture(command, input))
    }

    /// Starts a command on the host.
    pub fn spawn(&self, command: &mut Command) -> Result<Child> {
        let child = self.namespace.spawn(command)?;
        // A daemon cannot raise its priority from outside the cgroup of the first process.
        for group in self.cgroups.iter().map(Path::new) {
            if group.join("cpu.shares").exists() {
                // The command may have ended already.
                let _ = fs::write(group.join("cgroup.procs"), child.id().to_string());
            }
        }
        Ok(child)
    }

    /// Returns the stdout of a command that succeeds on the host.
    pub fn stdout(&self, command: &mut Command, input: &str) -> Result<String> {
        self.namespace
            .enter(|| program::stdout(command, input))
            .with_context(|| format!("on {}", self.name))
    }

    /// Returns the stdout of `lxc ARGUMENTS`.
    pub fn lxc(&self, arguments: &[&str]) -> Result<String> {
        self.stdout(&mut self.client(self.flavour, arguments)?, "")
    }

    /// Returns the stdout of `lxd ARGUMENTS`.
    pub fn lxd(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut command = self.command(self.flavour.program("lxd")?)?;
        self.stdout(command.args(arguments), input)
    }

    /// Returns the bytes that the host has received from the network.
    pub fn received_bytes(&self) -> Result<u64> {
        Ok(self.sh("cat /sys/class/net/eth0/statistics/rx_bytes")?.trim().parse()?)
    }

    /// Returns the stdout of a shell script, which stops at its first failure.
    pub fn sh(&self, line: &str) -> Result<String> {
        self.stdout(self.command("/bin/sh")?.args(["-ec", line]), "")
    }
}
