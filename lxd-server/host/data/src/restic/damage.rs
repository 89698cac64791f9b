//! Recognises damage of a repository in the messages of restic 0.14 to 0.18.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::check_id;
use super::messages::is_not_found;

/// The ids of one kind that are kept. They have to fit on a command line.
const IDS_MAX: usize = 5000;
/// The ends of the messages about a blob that cannot be read.
const UNREADABLE: [&str; 3] =
    ["ciphertext verification failed", "not found in index", "not found in repository"];

/// The parts of a repository that are missing or have changed. A message may name none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// The ids of files with data.
    pub packs: BTreeSet<String>,
    /// The ids of directories and of pieces of files.
    pub(super) blobs: BTreeSet<String>,
    /// The beginnings of the ids of index files.
    indexes: BTreeSet<String>,
    /// The beginnings of the ids of snapshots.
    pub(super) snapshots: BTreeSet<String>,
}

/// The damage that the commands of a [`Repository`](super::Repository) and of its clones have met.
#[derive(Clone, Debug, Default)]
pub struct Findings(Arc<Mutex<Option<Damage>>>);

impl Damage {
    /// Returns the paths of the damaged files in the repository, as patterns of the shell.
    pub fn files(&self) -> BTreeSet<String> {
        let packs = self.packs.iter().map(|id| format!("data/{id:.2}/{id}"));
        let indexes = self.indexes.iter().map(|id| format!("index/{id}*"));
        let snapshots = self.snapshots.iter().map(|id| format!("snapshots/{id}*"));
        packs.chain(indexes).chain(snapshots).collect()
    }
}

impl Findings {
    /// Returns the damage so far, and forgets it.
    pub fn take(&self) -> Option<Damage> {
        self.0.lock().take()
    }

    /// Records the damage that a line of restic's standard error reports, if any.
    pub(super) fn read(&self, line: &str) {
        let line = &line.to_lowercase();
        let mut found = self.0.lock();
        if let Some(pack) = damaged_pack(line) {
            add(&mut found.get_or_insert_default().packs, Some(pack));
        } else if line.ends_with("invalid data returned") {
            let damage = found.get_or_insert_default();
            add(&mut damage.indexes, id_after(line, "<index/"));
            add(&mut damage.snapshots, id_after(line, "<snapshot/"));
        } else if is_unreadable(line) {
            let blob = ["blob ", "<tree/", "id "].iter().find_map(|mark| id_after(line, mark));
            add(&mut found.get_or_insert_default().blobs, blob);
        }
    }
}

/// Returns the id with which a text begins.
pub(super) fn leading_id(text: &str) -> Option<&str> {
    let id = text.split(|letter: char| !letter.is_ascii_hexdigit()).next()?;
    check_id(id).is_ok().then_some(id)
}

/// Returns the id of the pack that a line in lower case reports as damaged.
fn damaged_pack(line: &str) -> Option<&str> {
    if let Some(rest) = line.strip_prefix("pack id does not match, want ") {
        return leading_id(rest);
    }

    // Interrupted backups leave packs without an index and in several ones, which are harmless.
    let rest = line.strip_prefix("pack ")?;
    let id = leading_id(rest)?;
    let faults = [": does not exist", ": unexpected file size", " contains "];
    faults.iter().any(|fault| rest[id.len()..].starts_with(fault)).then_some(id)
}

/// Returns whether a line in lower case reports data that cannot be read.
fn is_unreadable(line: &str) -> bool {
    UNREADABLE.iter().any(|end| line.ends_with(end))
        || line.starts_with("unknown blob ")
        || line.starts_with("load(<data/") && is_not_found(line)
}

fn id_after<'a>(line: &'a str, mark: &str) -> Option<&'a str> {
    leading_id(line.rsplit_once(mark)?.1)
}

fn add(ids: &mut BTreeSet<String>, id: Option<&str>) {
    if ids.len() < IDS_MAX {
        ids.extend(id.map(str::to_owned));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the files and blobs that a line reports as damaged.
    fn named(line: &str) -> Option<String> {
        let findings = Findings::default();
        findings.read(line);
        let damage = findings.take()?;
        Some(damage.files().into_iter().chain(damage.blobs).collect())
    }

    #[test]
    fn damage_is_recognised_in_the_messages_of_old_and_new_releases() {
        let pack = "data/a3/a3b7af07";
        for (line, expected) in [
            ("Pack ID does not match, want a3b7af07, got 0f3ddf11", pack),
            ("pack a3b7af07 contains 2 errors: [blob f64e6107: decrypting blob]", pack),
            ("pack a3b7af07: does not exist", pack),
            ("pack a3b7af07: unexpected file size: got 100, expected 9119", pack),
            ("tree 890fa7e5: file \"b\" blob f64e6107 not found in index", "f64e6107"),
            ("id fe0068b6 not found in repository", "fe0068b6"),
            ("Unknown blob f64e6107", "f64e6107"),
            ("error: load <snapshot/e17ce6b438>: invalid data returned", "snapshots/e17ce6b438*"),
            ("error: LoadRaw(<index/aa7106f79b>): invalid data returned", "index/aa7106f79b*"),
            ("ignoring error for /d/s/b: ciphertext verification failed", ""),
            ("Load(<data/a3b7af0765>, 9119, 0) failed: open x: no such file or directory", ""),
        ] {
            assert_eq!(named(line).as_deref(), Some(expected), "{line}");
        }
    }

    #[test]
    fn leftovers_and_failed_connections_are_no_damage() {
        for line in [
            "pack a3b7af07: not referenced in any index",
            "pack a3b7af07 contained in several indexes: {aa7106f7 bb7106f7}",
            "Load(<data/a3b7af0765>, 9119, 0) failed: connection reset",
            "Fatal: cannot dump file: path \"/not found in index\" not found in snapshot",
        ] {
            assert_eq!(named(line), None, "{line}");
        }
    }
}
