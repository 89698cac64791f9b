//! Translates `pct.conf`, the configuration in a container backup of Proxmox VE.
//!
//! Each step takes the settings that it understands. The rest is reported, so new settings are not lost silently.

mod disks;
mod interfaces;
mod keys;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use super::Overrides;
use crate::config::{Devices, Map};
use syntax::Settings;

/// The place of the new instance.
#[derive(Clone, Debug, Default)]
pub struct Destination {
    /// The devices of its profiles.
    pub inherited: Devices,
    /// The managed networks that it may use, by name.
    pub networks: BTreeMap<String, Network>,
    /// The changes that the caller applies after the translation.
    pub overrides: Overrides,
}

/// A managed network.
#[derive(Clone, Debug)]
pub struct Network {
    pub kind: String,
    pub config: Map,
}

/// The instance that corresponds to a container of Proxmox.
#[derive(Clone, Debug, Default)]
pub struct Container {
    /// The host name without its domain. It can be empty.
    pub name: String,
    pub architecture: String,
    pub description: String,
    pub config: Map,
    pub devices: Devices,
    /// Warnings for the client.
    pub notes: Vec<String>,
    /// The names of the settings that have no equivalent, or an unusable value.
    dropped: BTreeSet<String>,
}

/// The error for a file that does not describe a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Invalid backup of Proxmox: etc/vzdump/pct.conf has no \"rootfs\"")]
pub struct NoRootDisk;

/// Translates the text of `pct.conf`.
pub fn translate(text: &str, to: &Destination) -> Result<Container, NoRootDisk> {
    let syntax::File { description, mut settings, sections } = syntax::parse(text);
    let host_name = settings.take("hostname").unwrap_or_default();
    let mut new = Container {
        name: host_name.split('.').next().unwrap_or_default().to_owned(),
        architecture: settings.take("arch").unwrap_or("amd64").to_owned(),
        description,
        ..Container::default()
    };

    keys::translate(&mut settings, to, &mut new);
    disks::translate(&mut settings, to, &mut new)?;
    interfaces::translate(&mut settings, to, &mut new);

    new.dropped.extend(settings.names().map(str::to_owned));
    new.dropped.extend(sections.into_iter().map(str::to_owned));
    if !new.dropped.is_empty() {
        let names = Vec::from_iter(new.dropped.iter().map(String::as_str)).join(", ");
        new.notes.push(format!(
            "Dropped settings of Proxmox, which remain in /etc/vzdump/pct.conf of the instance: {names}"
        ));
    }
    Ok(new)
}

impl Container {
    /// Records the options of a setting that no step has taken.
    fn drop_rest(&mut self, setting: &str, options: &Settings<'_>) {
        self.dropped.extend(options.names().map(|option| format!("{setting}.{option}")));
    }
}

fn map<const N: usize>(pairs: [(&str, &str); N]) -> Map {
    Map::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
}

#[cfg(test)]
mod tests;
