//! New addresses of members, which an operator has set while the daemons were stopped. Replicas connect to them until
//! the database contains them.

use crate::error::{ErrorContext, Result};
use crate::tls::{NewFile, write_files};
use base::id::MemberId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

/// The file in the replica's directory.
const FILE: &str = "addresses.json";

/// The members that have new addresses. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct MovedMembers(Arc<Mutex<BTreeMap<MemberId, NewAddress>>>);

/// The change of a member's address, `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAddress {
    pub from: String,
    pub to: String,
}

impl MovedMembers {
    /// Reads the addresses from a replica's directory.
    pub fn load(dir: &Path) -> Result<Self> {
        let moved = match std::fs::read(dir.join(FILE)) {
            Ok(text) => serde_json::from_slice(&text).context("read the new addresses")?,
            Err(error) if error.kind() == ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(error).context("read the new addresses"),
        };
        Ok(Self(Arc::new(Mutex::new(moved))))
    }

    /// Writes the addresses to a replica's directory.
    pub fn save(dir: &Path, moved: &BTreeMap<MemberId, NewAddress>) -> Result<()> {
        let content = serde_json::to_string(moved).context("write the new addresses")?;
        write_files(dir, &[NewFile { name: FILE.into(), content: &content, mode: 0o600 }])
    }

    /// Adds the change of a running member.
    pub fn add(&self, dir: &Path, node: MemberId, new: NewAddress) -> Result<()> {
        let mut all = self.all();
        all.insert(node, new);
        Self::save(dir, &all)?;
        *self.0.lock() = all;
        Ok(())
    }

    /// Returns all changes.
    pub fn all(&self) -> BTreeMap<MemberId, NewAddress> {
        self.0.lock().clone()
    }

    /// Returns the address at which to connect to a member. `known` is the address in the database.
    pub fn address(&self, node: MemberId, known: &str) -> String {
        let moved = self.all().remove(&node).filter(|moved| moved.from == known);
        moved.map_or_else(|| known.to_owned(), |moved| moved.to)
    }

    /// Forgets all changes, because the database contains them.
    pub fn forget(&self, dir: &Path) {
        self.0.lock().clear();
        let _ = std::fs::remove_file(dir.join(FILE));
    }
}
