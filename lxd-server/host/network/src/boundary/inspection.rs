//! Sends the packets between the ports of a bridge through the firewall for IP, which tracks their connections.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::{Error, sysctl};
use host_system::programs::Program;

/// The settings of the module `br_netfilter` for all bridges.
const DEFAULTS: &str = "/proc/sys/net/bridge";
const PROGRAMS: [&str; 2] = ["iptables", "ip6tables"];

/// The names of the bridges that need the setting.
#[derive(Default)]
pub(super) struct Inspected(BTreeSet<String>);

impl Inspected {
    /// Replaces the bridges, and switches the setting off for the former ones.
    pub(super) fn select(&mut self, bridges: BTreeSet<&str>) -> Result<(), Error> {
        for former in self.0.iter().filter(|former| !bridges.contains(former.as_str())) {
            write(former, "0")?;
        }
        self.0 = bridges.into_iter().map(str::to_owned).collect();
        Ok(())
    }

    /// Switches the setting on for some of the bridges.
    pub(super) async fn enable(&self, is_wanted: impl Fn(&str) -> bool) -> Result<(), Error> {
        for bridge in &self.0 {
            if is_wanted(bridge) {
                enable(bridge).await?;
            }
        }
        Ok(())
    }
}

/// Returns whether the firewall for IP sees the packets of a bridge, even if it does not see those of all bridges.
pub(crate) fn is_inspected(bridge: &str) -> bool {
    fs::read(setting(bridge, PROGRAMS[0])).is_ok_and(|value| value.starts_with(b"1"))
}

async fn enable(bridge: &str) -> Result<(), Error> {
    let defaults = Path::new(DEFAULTS);
    if !defaults.exists() {
        Program::new("modprobe").arg("br_netfilter").run().await?;
        // The module would also subject the bridges of other programs to the firewall.
        for program in PROGRAMS.into_iter().chain(["arptables"]) {
            sysctl::set(&defaults.join(format!("bridge-nf-call-{program}")), "0")?;
        }
    }
    write(bridge, "1")
}

/// Changes the setting of a bridge, if that exists.
fn write(bridge: &str, value: &str) -> Result<(), Error> {
    for program in PROGRAMS {
        match sysctl::set(&setting(bridge, program), value) {
            Err(Error::Host { source, .. }) if source.kind() == ErrorKind::NotFound => {}
            written => written?,
        }
    }
    Ok(())
}

fn setting(bridge: &str, program: &str) -> PathBuf {
    format!("/sys/class/net/{bridge}/bridge/nf_call_{program}").into()
}
