//! The settings of Proxmox that become configuration keys.

use super::syntax::{Settings, scale};
use super::{Container, Destination, map};
use crate::config::{instance, parse_bool, usable};

/// The priority for `order=0`. Proxmox starts low numbers first, and containers without a number last.
const FIRST_PRIORITY: i64 = 10_000;
const PRIVILEGED: &str = "security.privileged";

/// The name of a setting, its key here, and the conversion of its value.
type Rule = (&'static str, &'static str, fn(&str) -> Option<String>);

const GENERAL: &[Rule] = &[
    ("cores", "limits.cpu", copy),
    ("onboot", "boot.autostart", switch),
    ("ostype", "image.os", copy),
    ("protection", "security.protection.delete", switch),
    ("tags", "user.tags", copy),
];
const FEATURES: &[Rule] = &[
    ("mknod", "security.syscalls.intercept.mknod", switch),
    ("nesting", "security.nesting", switch),
];
const STARTUP: &[Rule] =
    &[("down", "boot.host_shutdown_timeout", copy), ("up", "boot.autostart.delay", copy)];

pub(super) fn translate(settings: &mut Settings<'_>, to: &Destination, new: &mut Container) {
    apply(GENERAL, settings, new);
    limits(settings, new);
    // Proxmox has written the time zone into the container. The others are state of the former server.
    settings.ignore(&["timezone", "lock", "parent"]);

    let mut features = Settings::options(settings.take("features").unwrap_or_default(), "");
    apply(FEATURES, &mut features, new);
    // Every container here has these features.
    features.ignore(&["fuse", "keyctl"]);
    new.drop_rest("features", &features);

    let mut startup = Settings::options(settings.take("startup").unwrap_or_default(), "order");
    apply(STARTUP, &mut startup, new);
    if let Some(order) = startup.take_with("order", |value| value.parse::<u32>().ok()) {
        let priority = (FIRST_PRIORITY - i64::from(order)).max(1);
        set(new, "boot.autostart.priority", &priority.to_string());
        set(new, "boot.stop.priority", &(-priority).to_string());
    }
    new.drop_rest("startup", &startup);

    settings.set_default("unprivileged", "0");
    if settings.take_with("unprivileged", parse_bool) == Some(false)
        && !to.overrides.config.contains_key(PRIVILEGED)
    {
        set(new, PRIVILEGED, "true");
        new.notes.push(format!(
            "The instance is privileged, as it was in Proxmox; unset {PRIVILEGED} unless it needs that"
        ));
    }
}

fn limits(settings: &mut Settings<'_>, new: &mut Container) {
    settings.take_with("cpulimit", |cpus| match scale(cpus, 100)? {
        0 => Some(()),
        time => set(new, "limits.cpu.allowance", &format!("{time}ms/100ms")),
    });

    settings.set_default("memory", "512");
    let memory = settings.take_with("memory", |value| {
        let mebibytes = value.parse::<u64>().ok()?;
        set(new, "limits.memory", &format!("{mebibytes}MiB")).map(|()| mebibytes)
    });

    // A container here has either no swap, or as much as it has memory.
    settings.take_with("swap", |value| match value.parse::<u64>().ok()? {
        0 => set(new, "limits.memory.swap", "false"),
        swap => (memory == Some(swap)).then_some(()),
    });
}

fn apply(rules: &[Rule], settings: &mut Settings<'_>, new: &mut Container) {
    for (name, key, convert) in rules {
        settings.take_with(name, |value| set(new, key, &convert(value)?));
    }
}

/// Sets a key, or returns `None` if the value is unusable.
fn set(new: &mut Container, key: &str, value: &str) -> Option<()> {
    let single = map([(key, value)]);
    instance::validate(&single).ok()?;
    usable::check_keys(&single).ok()?;

    new.config.extend(single);
    Some(())
}

fn copy(value: &str) -> Option<String> {
    Some(value.to_owned())
}

fn switch(value: &str) -> Option<String> {
    parse_bool(value).map(|is_on| is_on.to_string())
}
