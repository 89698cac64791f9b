//! The names of vendors, products and classes of devices, from the databases `pci.ids` and `usb.ids`.

use super::text;
use std::path::Path;

/// The folders in which Debian and other distributions install the databases.
const FOLDERS: [&str; 2] = ["usr/share/misc", "usr/share/hwdata"];

/// A database of names, which is empty if the host has none.
#[derive(Default)]
pub(super) struct Ids(String);

impl Ids {
    pub(super) fn read(root: &Path, file: &str) -> Self {
        let mut texts = FOLDERS.iter().map(|folder| text(&root.join(folder).join(file)));
        Self(texts.find(|text| !text.is_empty()).unwrap_or_default())
    }

    /// Returns the name of a vendor or class, or an empty string.
    pub(super) fn name(&self, id: &str) -> String {
        self.section(id).next().and_then(|line| name(line, id)).unwrap_or_default()
    }

    /// Returns the name of a vendor's product or of a subclass, or an empty string.
    pub(super) fn name_within(&self, parent: &str, id: &str) -> String {
        let lines = self.section(parent).skip(1).take_while(|line| line.starts_with(['\t', '#']));
        let mut entries = lines.filter_map(|line| line.strip_prefix('\t'));
        entries.find_map(|line| name(line, id)).unwrap_or_default()
    }

    fn section(&self, id: &str) -> impl Iterator<Item = &str> {
        self.0.lines().skip_while(move |line| name(line, id).is_none())
    }
}

fn name(line: &str, id: &str) -> Option<String> {
    Some(line.strip_prefix(id)?.strip_prefix("  ")?.trim().to_owned())
}
