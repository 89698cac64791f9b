//! Backups that are much smaller than their predecessors, which suggests that files were lost before the backup.

use super::duties::Occasion;
use host::restic::Stored;
use lxd_member::db::tables::backup_records::Sizes;
use shared_api::size::Size;

/// The factor by which a volume may shrink between two backups.
const FACTOR_MAX: u64 = 10;
/// Smaller volumes are not compared.
const BYTES_MIN: u64 = 1 << 20;

/// Adds a problem to a backup for each volume that has shrunk, and returns the sizes for the next comparison.
///
/// The former sizes stay until a client requests another backup. Otherwise, further empty backups would displace the good ones.
pub(super) fn compare(former: &Sizes, stored: &mut Stored, occasion: Occasion) -> Sizes {
    let mut next = Sizes { expected: stored.sizes.clone(), has_shrunk: false };
    if former.has_shrunk && !occasion.is_scheduled() {
        return next;
    }

    let size = |bytes| Size::from_bytes(bytes).unwrap_or(Size::MAX).human();
    for (tree, &bytes) in &stored.sizes {
        let expected = former.expected.get(tree).copied().unwrap_or_default();
        if expected < BYTES_MIN || bytes >= expected / FACTOR_MAX {
            continue;
        }

        let name = match tree.strip_prefix("volumes") {
            Ok(key) => format!("Volume {key:?}"),
            Err(_) => "The root disk".to_owned(),
        };
        stored.problems.push(format!(
            "{name} has shrunk from {} to {}",
            size(expected),
            size(bytes)
        ));

        next.expected.insert(tree.clone(), expected);
        next.has_shrunk = true;
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emptied_disk_is_reported_until_a_further_request_accepts_it() {
        let mut known = Sizes::default();
        for (root, occasion, problems) in [
            (8 << 20, Occasion::Schedule, 0),
            (2 << 20, Occasion::Schedule, 0),
            (9 << 10, Occasion::Request, 1),
            (9 << 10, Occasion::Schedule, 1),
            (9 << 10, Occasion::Request, 0),
            (0, Occasion::Schedule, 0),
        ] {
            let sizes = [("instance".into(), root), ("volumes/local/large".into(), 1 << 30)].into();
            let mut stored = Stored { id: String::new(), problems: Vec::new(), sizes };
            known = compare(&known, &mut stored, occasion);
            assert_eq!(stored.problems.len(), problems, "{root} {occasion:?}");
            assert_eq!(known.has_shrunk, problems > 0);
        }
    }
}
