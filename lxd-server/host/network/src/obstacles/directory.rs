//! The path to the files of a network. dnsmasq reads the addresses of new instances after it has given up root.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use shared_api::health::Code;
use shared_api::terminal::shell_word;

use super::Obstacle;
use crate::dnsmasq;
use crate::plan::Plan;

/// Returns an obstacle if dnsmasq cannot reach the directory of a network.
pub(super) fn check(plan: &Plan) -> Option<Obstacle> {
    if !plan.has_service() {
        return None;
    }

    // Both the symbolic links and their targets have to be reachable.
    let target = plan.dir.canonicalize().ok()?;
    let paths = plan.dir.ancestors().chain(target.ancestors());
    let closed = paths.filter(|path| is_closed(path)).filter_map(|path| path.canonicalize().ok());
    let mut words = Vec::new();
    super::add_new(&mut words, closed.map(|path| shell_word(&path.to_string_lossy())));
    (!words.is_empty()).then(|| Obstacle {
        code: Code::DirectoryInaccessible,
        network: Some(plan.name.clone()),
        problem: format!(
            "New instances in the network {} get no DHCP and DNS, because dnsmasq cannot enter {}",
            plan.name,
            words.join(" and ")
        ),
        commands: vec![format!("chmod o+x {}", words.join(" "))],
    })
}

/// Returns whether the mode of a directory excludes dnsmasq. An access control list is assumed to admit it.
fn is_closed(path: &Path) -> bool {
    let Ok(metadata) = path.metadata() else { return false };
    let is_own_group = || dnsmasq::group().is_some_and(|own| own.gid.as_raw() == metadata.gid());
    let has_list =
        || rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0][..]).is_ok();
    let is_open = metadata.mode() & 0o001 != 0 || (metadata.mode() & 0o010 != 0 && is_own_group());
    !is_open && !has_list()
}
