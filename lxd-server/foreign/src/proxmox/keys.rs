//! The settings of Proxmox that become configuration keys.

use super::syntax::{Settings, scale};
use crate::{Destination, Translation};
use shared_api::config::parse_bool;

/// The priority for `order=0`. Proxmox starts low numbers first, and instances without a number last.
const FIRST_PRIORITY: i64 = 10_000;
const PRIVILEGED: &str = "security.privileged";

/// The name of a setting, its key here, and the conversion of its value.
type Rule = (&'static str, &'static str, fn(&str) -> Option<String>);

const COMMON: &[Rule] = &[
    ("onboot", "boot.autostart", switch),
    ("protection", "security.protection.delete", switch),
    ("tags", "user.tags", copy),
];
const CONTAINER: &[Rule] = &[("cores", "limits.cpu", copy), ("ostype", "image.os", copy)];
const FEATURES: &[Rule] = &[
    ("mknod", "security.syscalls.intercept.mknod", switch),
    ("nesting", "security.nesting", switch),
];
const STARTUP: &[Rule] =
    &[("down", "boot.host_shutdown_timeout", copy), ("up", "boot.autostart.delay", copy)];

pub(super) fn translate(settings: &mut Settings<'_>, to: &Destination, new: &mut Translation) {
    take_common(settings, new);
    apply(CONTAINER, settings, new);
    limits(settings, new);
    // Proxmox has written the time zone into the container.
    settings.ignore(&["timezone"]);

    let mut features = Settings::options(settings.take("features").unwrap_or_default(), "");
    apply(FEATURES, &mut features, new);
    // Every container here has these features.
    features.ignore(&["fuse", "keyctl"]);
    new.drop_rest("features", &features);

    settings.set_default("unprivileged", "0");
    if settings.take_with("unprivileged", parse_bool) == Some(false)
        && !to.overrides.config.contains_key(PRIVILEGED)
    {
        new.set(PRIVILEGED, "true");
        new.notes.push(format!(
            "The instance is privileged, as it was in Proxmox; unset {PRIVILEGED} unless it needs that"
        ));
    }
}

/// Takes the settings that containers and virtual machines share.
pub(super) fn take_common(settings: &mut Settings<'_>, new: &mut Translation) {
    apply(COMMON, settings, new);
    // These are state of the former server.
    settings.ignore(&["lock", "parent"]);

    let mut startup = Settings::options(settings.take("startup").unwrap_or_default(), "order");
    apply(STARTUP, &mut startup, new);
    if let Some(order) = startup.take_with("order", |value| value.parse::<u32>().ok()) {
        let priority = (FIRST_PRIORITY - i64::from(order)).max(1);
        new.set("boot.autostart.priority", &priority.to_string());
        new.set("boot.stop.priority", &(-priority).to_string());
    }
    new.drop_rest("startup", &startup);
}

fn limits(settings: &mut Settings<'_>, new: &mut Translation) {
    settings.take_with("cpulimit", |cpus| match scale(cpus, 100)? {
        0 => Some(()),
        time => new.set("limits.cpu.allowance", &format!("{time}ms/100ms")),
    });

    settings.set_default("memory", "512");
    let memory = settings.take_with("memory", |value| {
        let mebibytes = value.parse::<u64>().ok()?;
        new.set("limits.memory", &format!("{mebibytes}MiB")).map(|()| mebibytes)
    });

    // A container here has either no swap, or as much as it has memory.
    settings.take_with("swap", |value| match value.parse::<u64>().ok()? {
        0 => new.set("limits.memory.swap", "false"),
        swap => (memory == Some(swap)).then_some(()),
    });
}

fn apply(rules: &[Rule], settings: &mut Settings<'_>, new: &mut Translation) {
    for (name, key, convert) in rules {
        settings.take_with(name, |value| new.set(key, &convert(value)?));
    }
}

fn copy(value: &str) -> Option<String> {
    Some(value.to_owned())
}

fn switch(value: &str) -> Option<String> {
    parse_bool(value).map(|is_on| is_on.to_string())
}
