//! The mounts of shared directories in the guest. All functions block.

use std::fs;
use std::io::{Error, Result};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::mount::{self, MountFlags, UnmountFlags};

use crate::spec::Share;

/// The list of the shares that the agent has mounted. It outlives a restart of the agent.
const MOUNTED: &str = "/run/lxd-agent.shares";

/// The time in which the kernel finds a new device.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(15);

/// Mounts the wanted shares, and unmounts the others.
pub(super) fn replace(wanted: &[Share]) -> Result<()> {
    let text = fs::read(MOUNTED).unwrap_or_default();
    let former: Vec<Share> = serde_json::from_slice(&text).unwrap_or_default();
    let (mut mounted, removed): (Vec<_>, Vec<_>) =
        former.into_iter().partition(|share| wanted.contains(share));
    for share in removed.iter().rev() {
        // A user may have unmounted the share already.
        let _ = mount::unmount(&share.path, UnmountFlags::DETACH);
    }

    let mut missing = Vec::from_iter(wanted.iter().filter(|share| !mounted.contains(share)));
    missing.sort_by_key(|share| &share.path);
    let mut outcome = Ok(());
    for share in missing {
        match add(share) {
            Ok(()) => mounted.push(share.clone()),
            Err(error) => {
                outcome = Err(Error::other(format!(
                    "The guest cannot mount {}: {error}",
                    share.path.display()
                )));
            }
        }
    }

    fs::write(MOUNTED, serde_json::to_vec(&mounted)?).and(outcome)
}

fn add(share: &Share) -> Result<()> {
    fs::create_dir_all(&share.path)?;
    let flags = if share.is_readonly { MountFlags::RDONLY } else { MountFlags::empty() };

    let start = Instant::now();
    loop {
        match mount::mount(share.tag.as_str(), &share.path, "virtiofs", flags, None) {
            Err(Errno::INVAL) if start.elapsed() < DEVICE_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(100));
            }
            mounted => return Ok(mounted?),
        }
    }
}
