//! Translates the configurations in backups of Proxmox VE: `pct.conf` of containers, and that of virtual machines.
//!
//! Each step takes the settings that it understands. The rest is reported, so new settings are not lost silently.

mod disks;
mod interfaces;
mod keys;
mod machine;
mod syntax;

pub use machine::translate_machine;

use crate::{Destination, Translation};
use syntax::Settings;

/// The error for a file that does not describe a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Invalid backup of Proxmox: etc/vzdump/pct.conf has no \"rootfs\"")]
pub struct NoRootDisk;

/// Translates the text of `pct.conf`.
pub fn translate(text: &str, to: &Destination) -> Result<Translation, NoRootDisk> {
    let syntax::File { description, mut settings, sections } = syntax::parse(text);
    let host_name = settings.take("hostname").unwrap_or_default();
    let mut new = Translation {
        name: host_name.split('.').next().unwrap_or_default().to_owned(),
        architecture: settings.take("arch").unwrap_or("amd64").to_owned(),
        description,
        ..Translation::default()
    };

    keys::translate(&mut settings, to, &mut new);
    disks::translate(&mut settings, to, &mut new)?;
    interfaces::translate(&mut settings, to, &mut new);

    new.dropped.extend(settings.names().map(str::to_owned));
    new.dropped.extend(sections.into_iter().map(str::to_owned));
    new.report_dropped(
        "Dropped settings of Proxmox, which remain in /etc/vzdump/pct.conf of the instance",
    );
    Ok(new)
}

impl Translation {
    /// Records the options of a setting that no step has taken.
    fn drop_rest(&mut self, setting: &str, options: &Settings<'_>) {
        self.dropped.extend(options.names().map(|option| format!("{setting}.{option}")));
    }
}

#[cfg(test)]
mod tests;
