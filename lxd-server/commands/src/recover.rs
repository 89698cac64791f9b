//! `lxd recover`, with LXD's questions in LXD's order.

use super::{Client, print};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_workloads::instances::{Recovery, RecoveryReport, RecoveryStep};
use shared_api::config::device::get;
use shared_api::paths;
use shared_api::server::Server;
use shared_api::storage::PoolsPost;
use std::io::stdin;

const SOURCE: &str =
    "Source of the storage pool (block device, volume group, dataset, path, ... as applicable): ";
const PROPERTY: &str =
    "Additional storage pool configuration property (KEY=VALUE, empty when done): ";

/// Runs `lxd recover`.
///
/// # Errors
/// Some data stays unknown. The other volumes have been recovered.
pub fn recover() -> Result<()> {
    super::run(async |client| {
        let Some(pools) = choose_pools(&client).await? else { return Ok(()) };
        print("Scanning for unknown volumes...\n")?;
        let send = async |step| {
            let request = Recovery { pools: pools.clone(), step };
            client.post::<RecoveryReport>(paths::INTERNAL_RECOVER, &request).await
        };
        let report = loop {
            let report = send(RecoveryStep::Scan).await?;
            print_list("The following unknown volumes have been found:", &report.found)?;
            if report.missing.is_empty() {
                break report;
            }
            print_list("You are currently missing the following:", &report.missing)?;
            ask("Please create those missing entries and then hit ENTER: ")?;
        };
        if report.found.is_empty() && pools.is_empty() {
            require_complete(&report)?;
            return print("No unknown volumes found. Nothing to do.\n");
        }
        if !confirm("Would you like those to be recovered?", "no")? {
            return Ok(());
        }
        print("Starting recovery...\n")?;
        require_complete(&send(RecoveryStep::Adopt).await?)
    })
}

/// Returns the unknown pools, or `None` if the operator does not want to continue.
async fn choose_pools(client: &Client) -> Result<Option<Vec<PoolsPost>>> {
    let existing: Vec<PoolsPost> = client.get(paths::INTERNAL_RECOVER).await?;
    let source = |pool: &PoolsPost| {
        let source = get(&pool.config, "source").unwrap_or_default();
        format!("(backend={:?}, source={source:?})", pool.driver)
    };
    print("This LXD server currently has the following storage pools:\n")?;
    existing.iter().try_for_each(|pool| print(&format!(" - {} {}\n", pool.name, source(pool))))?;
    let server: Server = client.get(paths::API).await?;
    let drivers = server.environment.storage_supported_drivers;
    let drivers = Vec::from_iter(drivers.into_iter().map(|driver| driver.name));
    let mut new = Vec::new();
    while confirm("Would you like to recover another storage pool?", "no")? {
        new.push(ask_pool(&[&existing[..], &new[..]].concat(), &drivers)?);
    }
    print("The recovery process will be scanning the following storage pools:\n")?;
    for (word, pools) in [("EXISTING", &existing), ("NEW", &new)] {
        for pool in pools {
            print(&format!(" - {word}: {:?} {}\n", pool.name, source(pool)))?;
        }
    }
    Ok(confirm("Would you like to continue with scanning for lost volumes?", "yes")?.then_some(new))
}

fn ask_pool(others: &[PoolsPost], drivers: &[String]) -> Result<PoolsPost> {
    let name = ask_valid("Name of the storage pool: ", |name| {
        !name.is_empty() && others.iter().all(|other| other.name != name)
    })?;
    let question = format!("Name of the storage backend ({}): ", drivers.join(", "));
    let driver = ask_valid(&question, |driver| drivers.iter().any(|known| known == driver))?;
    let mut pool = PoolsPost { name, driver, ..PoolsPost::default() };
    pool.config.insert("source".to_owned(), ask(SOURCE)?);
    loop {
        let property = ask_valid(PROPERTY, |text| text.is_empty() || text.contains('='))?;
        let Some((key, value)) = property.split_once('=') else { return Ok(pool) };
        pool.config.insert(key.to_owned(), value.to_owned());
    }
}

/// Returns an error that names the data that stays unknown.
fn require_complete(report: &RecoveryReport) -> Result<()> {
    let missing = report.missing.iter().map(|object| format!("{object} is missing"));
    let lines = Vec::from_iter(missing.chain(report.skipped.iter().cloned()));
    match lines.is_empty() {
        true => Ok(()),
        false => Err(Error::invalid(format_args!(
            "The following was not recovered, and its data is unchanged:\n - {}",
            lines.join("\n - ")
        ))),
    }
}

/// Prints a list, unless it is empty.
fn print_list<'a>(heading: &str, lines: impl IntoIterator<Item = &'a String>) -> Result<()> {
    let lines = String::from_iter(lines.into_iter().map(|line| format!(" - {line}\n")));
    if lines.is_empty() { Ok(()) } else { print(&format!("{heading}\n{lines}")) }
}

fn confirm(question: &str, default: &str) -> Result<bool> {
    let question = format!("{question} (yes/no) [default={default}]: ");
    let is_valid = |text: &str| ["", "y", "yes", "n", "no"].contains(&text.to_lowercase().as_str());
    let answer = ask_valid(&question, is_valid)?;
    Ok(if answer.is_empty() { default } else { &answer }.starts_with(['y', 'Y']))
}

/// Repeats a question until the answer is valid.
fn ask_valid(question: &str, is_valid: impl Fn(&str) -> bool) -> Result<String> {
    loop {
        match ask(question)? {
            answer if is_valid(&answer) => return Ok(answer),
            _ => print("Invalid input, try again.\n\n")?,
        }
    }
}

fn ask(question: &str) -> Result<String> {
    print(question)?;
    let mut line = String::new();
    match stdin().read_line(&mut line).context("read the answer")? {
        0 => Err(Error::invalid("EOF")),
        _ => Ok(line.trim().to_owned()),
    }
}
