//! The commands, flags, routes and configuration keys that a release has offered.

use std::{collections::BTreeSet, fs};

use anyhow::{Context, Result, ensure};
use reqwest::Method;

use super::Release;
use crate::{
    api::{Api, block_on},
    daemon::Daemon,
    flavour::{Flavour, workspace},
    program,
    rack::Rack,
};

/// The file with command lines that use every command, alias, flag and listed value.
pub const COMMANDS: &str = "commands.txt";
/// The file with the method and the path of every public route.
pub const ROUTES: &str = "routes.txt";
/// The file with the keys in [`KEY_TABLES`].
pub const KEYS: &str = "keys.txt";
/// The module with the paths of the API, which has a file and a folder.
const PATHS: [&str; 2] = ["shared-api/src/paths.rs", "shared-api/src/paths"];
/// The generated reference of the configuration keys.
pub const KEY_TABLES: &str = "man/guide/configuration.md";

/// Values for flags whose help lists none. The first one that the release accepts is used.
const VALUES: [&str; 7] =
    ["1", "1h", "storage-pool.a.b=c", "2030-01-01T00:00:00Z", "pool/name", "pull", "192.0.2.1"];

/// Writes the files of a release.
pub fn record(release: Release) -> Result<()> {
    let flavour = Flavour::Released(release);
    let write = |name: &str, lines: BTreeSet<String>| {
        let text: String = lines.into_iter().map(|line| line + "\n").collect();
        fs::write(release.recorded(name), text).with_context(|| format!("write {name}"))
    };
    let mut commands = BTreeSet::new();
    ["lxc", "lxd"].iter().try_for_each(|name| add_commands(flavour, name, &mut commands))?;
    write(COMMANDS, commands)?;

    let rack = Rack::new(&format!("routes-{release}"), flavour, 1)?;
    Daemon::start_ready(&rack.hosts[0])?;
    let mut routes = BTreeSet::new();
    for path in released_paths(release)? {
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            let route = format!("{method} {path}");
            routes.extend(has_route(&Api::of(&rack.hosts[0]), &route)?.then_some(route));
        }
    }
    write(ROUTES, routes)?;
    rack.finish()?;

    // The first release has no reference of its keys.
    let Ok(tables) = source(release, KEY_TABLES) else { return write(KEYS, BTreeSet::new()) };
    let key = |line: &str| Some(line.strip_prefix("| `")?.split_once('`')?.0.to_owned());
    write(KEYS, tables.lines().filter_map(key).collect())
}

/// Returns the lines that any release has in this file.
pub fn recorded(name: &str) -> Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    for release in Release::all()? {
        let text = fs::read_to_string(release.recorded(name));
        let text = text.with_context(|| format!("read {name} of {release}"))?;
        lines.extend(text.lines().map(str::to_owned));
    }
    ensure!(!lines.is_empty(), "{name} is empty");
    Ok(lines)
}

/// Returns the help that a program prints after these arguments. Fails if it rejects one of them.
pub fn help(flavour: Flavour, line: &str) -> Result<String> {
    let mut words = line.split_whitespace();
    let mut command = program::command(flavour.program(words.next().unwrap_or_default())?);
    program::stdout(command.env("HOME", "/nonexistent").args(words).arg("--help"), "")
}

/// Returns the paths below `/1.0` of the present code.
pub fn present_paths() -> Result<Vec<String>> {
    let [file, folder] = PATHS.map(|path| workspace().join(path));
    let mut paths = public_paths(&fs::read_to_string(file)?);
    for entry in fs::read_dir(folder)? {
        paths.extend(public_paths(&fs::read_to_string(entry?.path())?));
    }
    Ok(paths)
}

/// Sends a request without a body to a route such as `GET /1.0/profiles/{name}`, and returns status and body. `name`
/// returns the value of a parameter for the segment before it.
pub fn request(api: &Api, route: &str, name: fn(&str) -> &str) -> Result<(u16, String)> {
    let (method, path) = route.split_once(' ').context("a route has a method")?;
    let mut segments: Vec<&str> = Vec::new();
    for segment in path.split('/') {
        let before = segments.last().copied().unwrap_or_default();
        segments.push(if segment.starts_with('{') { name(before) } else { segment });
    }
    let request = api.request(method.parse::<Method>()?, &(segments.join("/") + "?recursion=1"));
    block_on(async {
        let response = request.send().await.with_context(|| format!("call {route}"))?;
        Ok((response.status().as_u16(), response.text().await?))
    })
}

/// Returns whether a daemon has a handler for a route.
pub fn has_route(api: &Api, route: &str) -> Result<bool> {
    let (_, body) = request(api, route, |_| "missing")?;
    Ok(!body.contains(r#""error":"not found""#) && !body.contains(r#""error":"not implemented""#))
}

/// Adds the lines for a command and its subcommands. Flags of a command with subcommands are those before them.
fn add_commands(flavour: Flavour, command: &str, lines: &mut BTreeSet<String>) -> Result<()> {
    let text = help(flavour, command)?;
    let mut long = command.to_owned();
    let mut short = command.to_owned();
    for flag in flags(&text) {
        let accepted =
            |value: &&str| help(flavour, &format!("{command} {}={value}", flag.long)).is_ok();
        let value = match flag.values.first() {
            _ if !flag.has_value => String::new(),
            Some(first) => format!("={first}"),
            None => format!("={}", VALUES.into_iter().find(accepted).context(flag.long.clone())?),
        };
        long += &format!(" {}{value}", flag.long);
        short.extend(flag.short.map(|short| format!(" {short}{value}")));
        lines.extend(
            flag.values.iter().skip(1).map(|value| format!("{command} {}={value}", flag.long)),
        );
    }
    for line in [long, short] {
        help(flavour, &line)?;
        lines.insert(line);
    }
    let list = text.lines().skip_while(|line| !line.ends_with("Commands:")).skip(1);
    let list = list.take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n");
    for entry in format!("\n{list}").replace("\n   ", " ").lines().skip(1) {
        let name = entry.split_whitespace().next().context("a command has a name")?;
        let aliases = [listed(entry, "[alias:"), listed(entry, "[aliases:")].concat();
        lines.extend(aliases.iter().map(|alias| format!("{command} {alias}")));
        if name != "help" {
            add_commands(flavour, &format!("{command} {name}"), lines)?;
        }
    }
    Ok(())
}

/// A flag in a help text.
struct Flag {
    long: String,
    short: Option<String>,
    has_value: bool,
    values: Vec<String>,
}

/// Returns the flags in a help text, except for those that end the program at once.
fn flags(help: &str) -> Vec<Flag> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines() {
        if line.starts_with("  -") || line.starts_with("      --") {
            entries.push(line.trim().to_owned());
        } else if let Some(entry) = entries.last_mut() {
            *entry += &format!("  {}", line.trim());
        }
    }
    let flag = |entry: &String| {
        let head: Vec<_> = entry.split("  ").next()?.split([' ', ',', '[']).collect();
        let long = head.iter().find(|word| word.starts_with("--"))?.trim_end_matches('.');
        let short = head.first().filter(|word| word.len() == 2).map(|&word| word.to_owned());
        let has_value = head.iter().any(|word| word.contains('<'));
        let mut values = listed(entry, "[possible values:");
        // The first release lists them as (csv|json).
        let others =
            entry.split(['(', ')']).filter(|part| part.contains('|') && !part.contains(' '));
        values.extend(others.flat_map(|part| part.split('|')).map(str::to_owned));
        let is_final = ["--help", "--version"].contains(&long);
        (!is_final).then(|| Flag { long: long.to_owned(), short, has_value, values })
    };
    entries.iter().filter_map(flag).collect()
}

/// Returns the words between `opening` and the next closing bracket.
fn listed(text: &str, opening: &str) -> Vec<String> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let list = text.split_once(opening).and_then(|(_, rest)| rest.split_once(']'));
    list.into_iter()
        .flat_map(|(list, _)| list.split(','))
        .map(|word| word.trim().to_owned())
        .collect()
}

/// Returns the paths below `/1.0` of a release.
fn released_paths(release: Release) -> Result<Vec<String>> {
    let mut git = program::command("git");
    git.current_dir(workspace()).args(["ls-tree", "-r", "--name-only", &release.to_string()]);

    let mut paths = Vec::new();
    for file in program::stdout(git.args(PATHS), "")?.lines() {
        paths.extend(public_paths(&source(release, file)?));
    }
    Ok(paths)
}

/// Returns the paths below `/1.0` in a file of [`PATHS`].
fn public_paths(source: &str) -> Vec<String> {
    let constants = source.split("pub const ").skip(1);
    let values = constants.filter_map(|constant| constant.split(';').next()?.split('"').nth(1));
    values.filter(|path| path.starts_with("/1.0")).map(str::to_owned).collect()
}

/// Returns a file of the release's commit.
fn source(release: Release, path: &str) -> Result<String> {
    let mut git = program::command("git");
    program::stdout(git.current_dir(workspace()).args(["show", &format!("{release}:{path}")]), "")
}
