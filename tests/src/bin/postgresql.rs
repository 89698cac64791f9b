//! PostgreSQL under write load loses its host, and must recover from the replica. `tests/run postgresql` creates the image
//! and runs this.

#![allow(clippy::print_stdout, reason = "the output is the result of this program")]

use std::{fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use tests::{
    failover::{
        Driver, Site,
        protection::{self, LIMIT},
    },
    flavour,
    host::Host,
    image::Image,
    wait::wait_until,
};

/// Number of rounds under load before the power loss.
const ROUNDS: usize = 3;

/// Check that PostgreSQL is consistent after a failover, on btrfs and on dir
#[derive(Parser)]
struct Arguments {
    /// Folder with an image of Debian that has PostgreSQL
    image: PathBuf,
}

fn main() -> Result<()> {
    let image = Image::in_folder("debian", "12", Arguments::parse().image);
    Driver::ALL.into_iter().try_for_each(|driver| run(&image, driver).context(driver.name()))
}

fn run(image: &Image, driver: Driver) -> Result<()> {
    let mut site = Site::form(&format!("postgresql-{}", driver.name()), 3, driver)?;
    let owner = site.host(0);
    image.import(owner)?;
    owner.lxc(&["launch", "debian", "db", "--target", &owner.name])?;
    step(owner, "db", "prepare")?;
    owner.lxc(&["config", "set", "db", "replicas.count=1", "replicas.interval=10s"])?;
    protection::wait_guarded(owner, "db")?;
    step(owner, "db", "load")?;
    let mut committed = 0;
    for _ in 0..ROUNDS {
        protection::wait_round(owner, "db")?;
        committed = step(owner, "db", "count_under_load")?.parse()?;
    }

    site.power_off(0)?;
    let client = site.host(1);
    protection::wait(client, "db", "a takeover", |found| found.location != "node1")?;
    let replicated: u64 = step(client, "db", "check")?.parse()?;
    ensure!(replicated > 0, "the replica has no transaction of the load");

    site.power_on(0)?;
    let client = site.host(1);
    let failover = protection::wait_delivered(client, "db")?;
    client.lxc(&["copy", &format!("db/{}", failover.snapshot), "rescue"])?;
    client.lxc(&["start", "rescue"])?;
    let rescued: u64 = step(client, "rescue", "check")?.parse()?;
    ensure!(rescued >= committed.max(replicated), "{rescued} of {committed} were rescued");
    println!(
        "{}: consistent with {replicated} transactions after the failover, and with {rescued} in {}; stated loss {} s",
        driver.name(),
        failover.snapshot,
        failover.loss
    );
    site.rack.finish()
}

/// Waits until PostgreSQL accepts connections in an instance, and returns the output of a function of `postgresql.sh`.
fn step(host: &Host, instance: &str, function: &str) -> Result<String> {
    let is_ready = || host.lxc(&["exec", instance, "pg_isready"]).ok();
    wait_until("PostgreSQL accepts connections", LIMIT, is_ready)?;
    let mut bash = host.client(host.flavour, &["exec", instance, "--", "bash", "-s", function])?;
    let script = fs::read_to_string(flavour::workspace().join("tests/scripts/postgresql.sh"))?;
    Ok(host.stdout(&mut bash, &script)?.trim().to_owned())
}
