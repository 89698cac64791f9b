//! The web console in Chromium, which `lxd-server/console/tests/measure.ts` drives.

use std::{env, process::Command};

use anyhow::{Context, Result};
use serde::Deserialize;
use tests::{flavour::workspace, host::Host, program, rack::Rack};

use super::{SETTLING, Site, Size, TIMES, fill};
use crate::{meter, report::Report, round::time_command, rows::Row};

/// The compiled script, in a place where it finds its packages.
const SCRIPT: &str = "node_modules/.cache/measure.mjs";

/// The output of the script.
#[derive(Deserialize)]
struct Measurement {
    bytes: f64,
    milliseconds: f64,
}

/// Lists the instances alternately with `lxc` and in the browser.
pub(super) fn measure(rack: &Rack, objects: Size, size: u32, report: &mut Report) -> Result<()> {
    compile_script()?;
    let _cluster = fill::cluster(rack, objects)?;
    meter::pause(report.scaled(SETTLING))?;

    let mut site = Site::new(rack, size, report)?;
    for _ in 0..TIMES {
        let mut list = site.member.client(site.member.flavour, &["list"])?;
        site.report.add_plain(Row::ConsoleList, size, time_command(site.member, &mut list, "")?);

        let measured = browse(site.member, site.report.scaled(size))?;
        site.add(Row::ConsoleBytes, measured.bytes / 1000.0);
        site.add(Row::ConsoleList, measured.milliseconds);
    }
    Ok(())
}

fn compile_script() -> Result<()> {
    program::stdout(tool("npm").args(["ci", "--ignore-scripts", "--no-audit"]), "")?;

    let mut esbuild = tool("npx");
    esbuild.args(["esbuild", "tests/measure.ts", &format!("--outfile={SCRIPT}")]);
    program::stdout(&mut esbuild, "").map(drop)
}

fn browse(member: &Host, instances: u32) -> Result<Measurement> {
    let link = member.lxc(&["webui"])?;
    let mut node = tool("node");
    node.args([SCRIPT, &instances.to_string()]);

    let output = member.namespace().enter_network(|| program::stdout(&mut node, &link))?;
    serde_json::from_str(&output).context("read the measurement of the console")
}

/// Returns a command in the folder of the console, with the user's `PATH` and settings of npm.
fn tool(name: &str) -> Command {
    let mut command = program::command(name);
    command.envs(env::vars_os()).current_dir(workspace().join("lxd-server/console"));
    command
}
