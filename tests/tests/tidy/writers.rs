//! Each syntax has one writer, and YAML has one parser, so that text of clients stays text.

use crate::{
    files::{File, is_use_case},
    imports::paths,
};

/// Pieces of code, and the only files that may contain them.
const WRITERS: &[(&[&str], &[&str], &str)] = &[
    (
        &["format!(\"lxc.", "\"lxc.environment", "\"lxc.prlimit", "\"lxc.sysctl", "\"lxc.mount"],
        &["containers/src/config.rs", "containers/src/setting.rs", "shared-api/src/config/"],
        "lines of lxc.conf are built by Setting and Config",
    ),
    (
        &["Program::new(\"nft\")", ".with_checked_text("],
        &["host/network/src/nft.rs"],
        "nft only receives scripts from nft!",
    ),
    (
        &["\"--dhcp-", "\"--interface", "\"--listen-address"],
        &["host/network/src/dnsmasq_syntax.rs"],
        "arguments of dnsmasq are built in dnsmasq_syntax.rs",
    ),
    (
        &["io::stdout", "io::stderr", "ProgressBar"],
        &[
            "lxc-cli/src/ui.rs",
            "lxc-cli/src/commands/instance/console.rs",
            "lxc-cli/src/commands/instance/exec/",
            "lxd-server/commands/src/lib.rs",
            "lxd-server/src/logging.rs",
            // Helpers write to the daemon.
            "lxd-server/host/data/src/gzip.rs",
            "lxd-server/host/src/instance/render.rs",
            "lxd-server/oci/src/layer/mod.rs",
            "lxd-server/containers/",
            "lxd-server/machines/src/process.rs",
            "lxd-server/machines/src/relay.rs",
        ],
        "text is printed by ui.rs and commands/mod.rs, which escape control characters",
    ),
    (
        &["ui.bytes("],
        &["commands/file/pull.rs", "commands/instance/console.rs", "commands/exports.rs"],
        "only streams and files are printed unchanged",
    ),
];

/// The functions of serde_yaml that read text.
const PARSERS: [&str; 4] = ["from_str", "from_slice", "from_reader", "Deserializer"];

/// The file of the host that turns names of objects into paths.
const NAMED_PATHS: &str = "lxd-server/host/data/src/storage/volumes/mod.rs";

/// Rejects code that violates [`WRITERS`].
pub(crate) fn writers(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for (file, line, text) in lines(files) {
        for (pieces, homes, reason) in WRITERS {
            let is_home = homes.iter().any(|home| file.contains(home));
            if !is_home && pieces.iter().any(|piece| text.contains(piece)) {
                violations.push(format!("{file}:{line}: {reason}"));
            }
        }
    }
    violations
}

/// Rejects the parsers of serde_yaml, which do not limit the expansion of aliases.
pub(crate) fn yaml(files: &[File]) -> Vec<String> {
    let mut violations = Vec::new();
    for file in product(files).filter(|file| file.path != "shared-api/src/yaml/parse.rs") {
        for (line, path) in paths(file.product()) {
            let name = path.strip_prefix("serde_yaml::").unwrap_or_default();
            if PARSERS.iter().any(|parser| name.starts_with(parser)) {
                violations.push(format!("{}:{line}: use shared_api::yaml::from_str", file.path));
            }
        }
    }
    violations
}

/// Rejects `join` with anything but literals, constants, ids and UUIDs in use cases and [`NAMED_PATHS`].
pub(crate) fn names_in_paths(files: &[File]) -> Vec<String> {
    let is_fixed = |argument: &str| {
        argument.starts_with(|first: char| first.is_ascii_uppercase() || "\"')".contains(first))
            || argument.starts_with("id.to_string()")
    };
    let named = lines(files).filter(|(file, ..)| is_use_case(file) || *file == NAMED_PATHS);
    let joined = named.filter(|(.., text)| !text.split(".join(").skip(1).all(is_fixed));
    joined.map(|(file, line, _)| format!("{file}:{line}: use Directory::entry for names")).collect()
}

fn product(files: &[File]) -> impl Iterator<Item = &File> {
    files.iter().filter(|file| file.is_rust() && !file.is_test())
}

fn lines(files: &[File]) -> impl Iterator<Item = (&str, usize, &str)> {
    product(files).flat_map(|file| file.product().map(|(line, text)| (&*file.path, line, text)))
}

#[test]
fn other_writers_and_parsers_are_rejected() {
    use crate::check;
    let app = "lxd-server/workloads/src/x.rs";
    check(writers, app, "raw += &format!(\"lxc.sysctl.{key} = {value}\");\n", 1);
    check(writers, app, "Program::new(\"nft\").stdin(rules)\n", 1);
    check(writers, "lxd-server/host/network/src/nft.rs", "Program::new(\"nft\")\n", 0);
    check(writers, "lxc-cli/src/commands/x.rs", "write!(io::stdout(), \"{name}\")\n", 1);
    check(yaml, app, "let value = serde_yaml::from_str::<Value>(text);\n", 1);
    check(yaml, app, "use serde_yaml::{Value, from_slice};\n", 1);
    check(yaml, app, "let text = serde_yaml::to_string(&value);\n", 0);
    check(names_in_paths, app, "ctx.dir.join(\"images\").join(fingerprint)\n", 1);
    check(names_in_paths, app, "ctx.dir.join(RUN).join(id.to_string()).entry(name)\n", 0);
}
