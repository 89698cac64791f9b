//! Decides when the host's side of the interfaces of running instances needs a check.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use base::id::InstanceId;
use containers::Container;

use crate::network::Watch;

/// The state of the repairs on one host.
pub(super) struct Repairs {
    watch: Watch,
    /// The count of the host's changes before the last complete check.
    verified: Option<u64>,
    /// The reasons why interfaces could not be repaired.
    failures: BTreeMap<InstanceId, String>,
}

impl Default for Repairs {
    fn default() -> Self {
        Self { watch: Watch::with_instances(), verified: None, failures: BTreeMap::new() }
    }
}

impl Repairs {
    /// Repairs the interfaces of these containers if the host has changed, and returns the failures that remain.
    pub(super) fn run(
        &mut self,
        containers: impl Iterator<Item = (InstanceId, Container)>,
    ) -> BTreeMap<InstanceId, String> {
        // The count is taken before the work, so that a change during it causes another check.
        let changes = self.watch.interfaces();
        if self.verified.replace(changes) == Some(changes) {
            return self.failures.clone();
        }

        self.failures.clear();
        for (id, container) in containers {
            match container.repair_interfaces() {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.verified = None,
                Err(error) => drop(self.failures.insert(id, error.to_string())),
            }
        }
        self.failures.clone()
    }
}
