//! Upgrades clusters of the releases to the present programs. `tests/run upgrade` builds the releases and runs this.

use std::{fs, time::Instant};

use anyhow::{Result, ensure};
use clap::Parser;
use tests::releases::{Release, interface, scenarios, stored};

/// Upgrade clusters of each release in CONTRIBUTING.md
#[derive(Parser)]
struct Arguments {
    /// Run only scenarios whose name, such as "be8298b all-at-once", contains this text
    #[arg(long, default_value = "")]
    only: String,
    /// Write the data directories and interfaces in tests/releases instead
    #[arg(long)]
    record: bool,
}

#[allow(clippy::print_stdout, reason = "the output is the result of this program")]
fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let recording: [(&str, scenarios::Scenario); 2] =
        [("data", stored::record), ("interface", interface::record)];
    let mut outcomes = Vec::new();
    for release in Release::all()? {
        let chosen = if arguments.record { recording.to_vec() } else { scenarios::of(release)? };
        for (name, scenario) in chosen {
            let name = format!("{release} {name}");
            let start = Instant::now();
            if !name.contains(&arguments.only) {
                continue;
            }
            if arguments.record {
                fs::create_dir_all(release.recorded(""))?;
            }
            let outcome = scenario(release);
            match &outcome {
                Ok(()) => println!("{name}: passed in {} s", start.elapsed().as_secs()),
                Err(error) => println!("{name}: FAILED: {error:#}"),
            }
            outcomes.push(outcome);
        }
    }
    ensure!(!outcomes.is_empty(), "no scenario has a name with this text");
    ensure!(outcomes.iter().all(Result::is_ok), "a scenario has failed");
    Ok(())
}
