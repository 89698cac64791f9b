//! The programs and devices that a host needs for virtual machines. They are optional, and can appear at any time.

use std::fs::File;
use std::path::{Path, PathBuf};

use machines::spec::{self, QEMU};
use serde_json::{Value, json};
use shared_api::config::Map;
use shared_api::config::hardware::{Demand, Platform};
use tokio::sync::OnceCell;

use crate::instance::ids;
use crate::programs::{self, Program};

pub(super) const KVM: &str = "/dev/kvm";

/// The directories of QEMU's modules in the common distributions.
const MODULES: [&str; 3] = ["/usr/lib/x86_64-linux-gnu/qemu", "/usr/lib64/qemu", "/usr/lib/qemu"];

/// The bytes that keep the memory of a guest from filling whole words of the dirty bitmap. With whole words, the emulator
/// of QEMU before 9.0 misses writes during a migration. The price is a pause at the beginning of each migration.
const EMULATOR_PADDING: u64 = 8 << 10;

/// The way in which QEMU runs guests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hypervisor {
    Kvm,
    /// Emulation is slow, and QEMU does not treat it as a security boundary.
    Emulator,
}

impl Hypervisor {
    /// Returns the reason why this host cannot run virtual machines.
    pub(in crate::instance) fn check(self) -> Result<(), String> {
        if !cfg!(target_arch = "x86_64") {
            return Err("Virtual machines need an x86_64 host".to_owned());
        }

        require_program(QEMU, "qemu-system-x86")?;
        if self == Self::Kvm {
            let opened = File::options().read(true).write(true).open(KVM);
            opened.map_err(|error| format!("KVM support is missing ({KVM}: {error})"))?;
        }
        if !agent().exists() {
            return Err(format!("The program {} is missing", agent().display()));
        }
        if !ids::can_isolate() {
            return Err("The range of root in /etc/subuid has no IDs for QEMU".to_owned());
        }
        Ok(())
    }

    /// Returns the version of QEMU, or the error of [`Self::check`].
    pub(in crate::instance) async fn version(self) -> Result<String, String> {
        static BANNER: OnceCell<String> = OnceCell::const_new();
        self.check()?;

        let banner = BANNER.get_or_try_init(|| Program::new(QEMU).arg("--version").run()).await;
        let mut words = banner.map_err(|failed| failed.to_string())?.split_whitespace();
        Ok(words.find(|word| word.starts_with(char::is_numeric)).unwrap_or_default().to_owned())
    }

    /// Returns the virtual hardware that this host can provide, or the error of [`Self::check`].
    pub(in crate::instance) async fn platform(self) -> Result<Platform, String> {
        static PLATFORM: OnceCell<Platform> = OnceCell::const_new();
        let version = self.version().await?;
        PLATFORM.get_or_try_init(|| self.probe(&version)).await.cloned()
    }

    /// Returns an error unless this host provides the virtual hardware that a configuration names.
    pub(in crate::instance) async fn require(self, config: &Map) -> Result<(), String> {
        let demand = Demand::of(config);
        if demand == Demand::default() {
            return Ok(());
        }
        self.platform().await?.lacks(&demand).map_or(Ok(()), |shortfall| Err(shortfall.to_string()))
    }

    /// Asks QEMU for the features of the CPU. KVM does not offer all those that Linux lists.
    async fn probe(self, version: &str) -> Result<Platform, String> {
        let is_emulated = self == Self::Emulator;
        let question = json!({"type": "static", "model": {"name": spec::host_model(is_emulated)}});
        let commands = [
            json!({"execute": "qmp_capabilities"}),
            json!({"execute": "query-cpu-model-expansion", "arguments": question}),
            json!({"execute": "quit"}),
        ];

        let qemu = Program::new(QEMU)
            .args(["-machine", "none", "-nodefaults", "-no-user-config", "-display", "none"])
            .args(["-accel", if is_emulated { "tcg" } else { "kvm" }, "-qmp", "stdio"])
            .stdin(commands.map(|command| command.to_string()).join("\n") + "\n");
        let output = qemu.run().await.map_err(|failed| failed.to_string())?;

        let answers = Vec::from_iter(output.lines().flat_map(serde_json::from_str::<Value>));
        let found =
            answers.iter().find_map(|answer| answer["return"]["model"]["props"].as_object());
        let platform = found.and_then(|properties| {
            let features = properties.iter().filter(|(_, value)| **value == true);
            let vendor = properties.get("vendor").and_then(Value::as_str).unwrap_or_default();
            Some(Platform::new(version, features.map(|(name, _)| name.as_str()))?.of_vendor(vendor))
        });
        platform.ok_or_else(|| "QEMU does not report the features of the CPU".to_owned())
    }

    /// Returns the bytes of memory that a guest gets beyond its limit with this version of QEMU.
    pub(super) fn padding(self, version: &str) -> u64 {
        if self == Self::Emulator && is_older(version, "9.0") { EMULATOR_PADDING } else { 0 }
    }
}

/// Returns whether a version of QEMU precedes another one.
pub(super) fn is_older(version: &str, other: &str) -> bool {
    let numbers =
        |text: &str| Vec::from_iter(text.split('.').map_while(|part| part.parse::<u32>().ok()));
    numbers(version) < numbers(other)
}

/// Returns the path of `lxd-agent`, which is installed beside the daemon.
pub(in crate::instance) fn agent() -> PathBuf {
    programs::own_path().unwrap_or_default().with_file_name("lxd-agent")
}

pub(super) fn has_spice() -> bool {
    MODULES.iter().any(|directory| Path::new(directory).join("ui-spice-core.so").exists())
}

pub(super) fn require_program(path: &str, package: &str) -> Result<(), String> {
    match Path::new(path).exists() {
        true => Ok(()),
        false => Err(format!("The program {path} is missing; install the package {package}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_emulators_before_9_0_pad_the_memory() {
        assert_eq!(Hypervisor::Emulator.padding("7.2.19"), 8192);
        assert_eq!(Hypervisor::Emulator.padding("8.2.2"), 8192);
        assert_eq!(Hypervisor::Emulator.padding("9.0.0"), 0);
        assert_eq!(Hypervisor::Emulator.padding("10.0.2"), 0);
        assert_eq!(Hypervisor::Kvm.padding("7.2.19"), 0);
    }
}
