//! Adapts the preseeds that releases of LXD print, which describe the host and the features of that release.

use shared_api::config::pool::INITIAL_SOURCE;
use shared_api::init::{Pool, Preseed};
use shared_api::projects::DEFAULT;
use std::path::Path;

/// The data directories of LXD's snap and of its packages.
const DIRECTORIES: [&str; 2] = ["/var/snap/lxd/common/lxd", "/var/lib/lxd"];
/// The features of projects that LXD 5.21 prints and this server lacks.
const FEATURES: [&str; 2] = ["features.networks.zones", "features.storage.buckets"];

/// Replaces the parts of a preseed that only apply to LXD. `directory` is that of this daemon. Returns a notice for
/// each change that the operator could miss later.
pub(super) fn adapt(preseed: &mut Preseed, directory: &Path) -> Vec<String> {
    let mut notices = Vec::new();
    // LXD generates this key for each server.
    preseed.config.remove("volatile.uuid");
    for pool in &mut preseed.storage_pools {
        notices.extend(relocate(pool, directory));
    }
    for network in &mut preseed.networks {
        network.config.remove("volatile.bridge.hwaddr");
    }
    for project in &mut preseed.projects {
        for key in FEATURES {
            let was_on = project.config.remove(key).is_some_and(|value| value == "true");
            if was_on && project.name != DEFAULT {
                let name = &project.name;
                notices.push(format!("Project \"{name}\": {key} is not supported and is left out"));
            }
        }
    }
    notices
}

/// Moves a pool from its default place in a directory of LXD to that in the directory of this daemon.
fn relocate(pool: &mut Pool, directory: &Path) -> Option<String> {
    let source = pool.config.get("source")?.clone();
    let is_at = |place: &str| {
        let mut directories = DIRECTORIES.iter().map(Path::new).chain([directory]);
        directories.any(|directory| directory.join(place) == Path::new(&source))
    };
    let file = format!("disks/{}.img", pool.name);
    let folder = format!("storage-pools/{}", pool.name);
    let place = directory.join([&file, &folder].into_iter().find(|place| is_at(place))?);
    let is_same = place == Path::new(&source);
    if is_same && place.exists() {
        return None;
    }
    pool.config.retain(|key, _| key != "source" && key != INITIAL_SOURCE);
    // Without a source, the daemon creates the file.
    if is_at(&folder) {
        pool.config.insert("source".to_owned(), place.display().to_string());
    }
    let name = &pool.name;
    let place = place.display();
    (!is_same).then(|| format!("Storage pool \"{name}\" uses {place} instead of {source}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::init::preseed::parse;

    #[test]
    fn pools_in_the_directory_of_lxd_move_to_that_of_the_daemon() {
        let mut preseed = parse(
            "storage_pools:
- {name: a, config: {size: 5GB, source: /var/snap/lxd/common/lxd/disks/a.img}}
- {name: b, config: {source: /var/lib/lxd/storage-pools/b}}
- {name: c, config: {source: /var/lib/lxd/storage-pools/other}}",
        )
        .unwrap();
        let notices = adapt(&mut preseed, Path::new("/data"));
        let sources = preseed.storage_pools.iter().map(|pool| pool.config.get("source"));
        assert_eq!(
            Vec::from_iter(sources.map(|source| source.map(String::as_str))),
            [None, Some("/data/storage-pools/b"), Some("/var/lib/lxd/storage-pools/other")]
        );
        assert_eq!(preseed.storage_pools[0].config["size"], "5GB");
        assert_eq!(notices.len(), 2);
    }
}
