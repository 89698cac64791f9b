//! The syntax of `pct.conf` and `qemu-server.conf`: lines of `name: value`, whose values can be lists of `option=value`.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

use shared_api::config::parse_bool;

/// The parts of the file.
#[derive(Default)]
pub(super) struct File<'a> {
    /// The comments, in which Proxmox stores the description.
    pub(super) description: String,
    pub(super) settings: Settings<'a>,
    /// The headings of snapshots and of pending changes.
    pub(super) sections: Vec<&'a str>,
}

/// The settings of the file, or the options of one setting, that are not translated yet.
#[derive(Default)]
pub(super) struct Settings<'a>(BTreeMap<&'a str, &'a str>);

/// Splits the file. A malformed line becomes an unknown setting.
pub(super) fn parse(text: &str) -> File<'_> {
    let mut file = File::default();
    let mut comments = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if line.starts_with('[') {
            file.sections.push(line);
        }
        if !file.sections.is_empty() {
            continue;
        }

        if let Some(comment) = line.strip_prefix('#') {
            comments.push(percent_decode_str(comment).decode_utf8_lossy().into_owned());
            continue;
        }

        // Settings of liblxc can also have the form `lxc.name = value`.
        let (name, value) = line.split_once([':', '=']).unwrap_or((line, ""));
        file.settings.0.insert(name.trim(), value.trim());
    }

    file.description = comments.join("\n");
    file
}

/// Multiplies a decimal number such as `1.5` by a unit, and rounds down.
pub(super) fn scale(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = [whole, fraction].concat().parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(u128::from(unit))? / divisor).ok()
}

impl<'a> Settings<'a> {
    /// Splits a list of options. A value without a name belongs to the option `unnamed`.
    pub(super) fn options(list: &'a str, unnamed: &'a str) -> Self {
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        Self(items.map(|item| item.split_once('=').unwrap_or((unnamed, item))).collect())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.0.keys().copied()
    }

    pub(super) fn take(&mut self, name: &str) -> Option<&'a str> {
        self.0.remove(name)
    }

    /// Takes a setting if `read` accepts its value.
    pub(super) fn take_with<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        let value = read(self.0.get(name).copied()?)?;
        self.0.remove(name);
        Some(value)
    }

    /// Takes a switch that is off by default.
    pub(super) fn take_switch(&mut self, name: &str) -> bool {
        self.take_with(name, parse_bool) == Some(true)
    }

    /// Takes settings such as `net2` and `net10`, in the order of their numbers.
    pub(super) fn take_numbered(&mut self, prefix: &str) -> Vec<(&'a str, &'a str)> {
        let number = |name: &str| name.strip_prefix(prefix)?.parse::<u8>().ok();
        let mut taken = Vec::from_iter(self.0.extract_if(.., |name, _| number(name).is_some()));
        taken.sort_by_key(|(name, _)| number(name));
        taken
    }

    /// Supplies the default of a setting.
    pub(super) fn set_default(&mut self, name: &'a str, value: &'a str) {
        self.0.entry(name).or_insert(value);
    }

    /// Takes settings that need no translation.
    pub(super) fn ignore(&mut self, names: &[&str]) {
        for name in names {
            self.take(name);
        }
    }
}
