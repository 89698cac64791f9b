//! Runs the fault matrices of the database and of failovers, prints their results as tables, and checks the limits of
//! time.

mod failovers;

use std::{fmt::Write, fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use serde::Serialize;
use tests::{
    failover,
    faults::{Cell, Length, Row, TIME_LIMITS, matrix},
};

/// Inject faults into clusters under load and check the guarantees
#[derive(Parser)]
#[command(args_override_self = true)]
struct Arguments {
    /// Run the cells of the database only with this number of members: 3 or 5
    #[arg(long)]
    members: Option<u8>,
    /// Run only cells and limits of time whose name contains this text
    #[arg(long)]
    only: Option<String>,
    /// Number of cells of failovers that run at the same time
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// Also write the tables to this file
    #[arg(long)]
    markdown: Option<PathBuf>,
    /// Also write all results to this file, as JSON
    #[arg(long)]
    json: Option<PathBuf>,
}

/// A cell of the database, and the size of its cluster.
struct SizedCell {
    cell: Cell,
    members: u8,
}

impl SizedCell {
    fn name(&self) -> String {
        format!("{}, {} members", self.cell.name, self.members)
    }
}

#[derive(Default, Serialize)]
struct Results {
    database: Vec<Row>,
    failovers: Vec<failover::Row>,
}

#[allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the output is the result of this program"
)]
fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let chosen = |name: &str| name.contains(arguments.only.as_deref().unwrap_or_default());
    let sizes = arguments.members.map_or_else(|| vec![3, 5], |members| vec![members]);
    let cells = sizes
        .into_iter()
        .flat_map(|members| matrix().into_iter().map(move |cell| SizedCell { cell, members }));
    let cells: Vec<_> = cells.filter(|cell| chosen(&cell.name())).collect();
    let limits: Vec<_> = TIME_LIMITS.into_iter().filter(|limit| chosen(limit.name)).collect();
    let failovers: Vec<_> =
        failover::matrix().into_iter().filter(|cell| chosen(&cell.name)).collect();
    ensure!(cells.len() + failovers.len() + limits.len() > 0, "no name contains this text");
    let mut results = Results::default();
    for sized in &cells {
        eprintln!("{}", sized.name());
        let row = sized.cell.run(sized.members, Length::Full);
        let row = row.unwrap_or_else(|error| failed(&sized.cell, sized.members, &error));
        row.violations.iter().for_each(|violation| eprintln!("  {violation}"));
        results.database.push(row);
        save(&arguments, &results)?;
    }
    results.failovers = failovers::run(&failovers, arguments.jobs)?;
    save(&arguments, &results)?;
    println!("{}", results.markdown());
    let verdicts = results.verdicts();
    let failed_cells = verdicts.iter().filter(|holds| !**holds).count();
    println!("{} of {} cells hold", verdicts.len() - failed_cells, verdicts.len());
    let mut missed = 0;
    for limit in limits {
        match (limit.check)() {
            Ok(()) => println!("{}: holds", limit.name),
            Err(error) => {
                println!("{}: **fails**: {error:#}", limit.name);
                missed += 1;
            }
        }
    }
    ensure!(failed_cells + missed == 0, "{failed_cells} cells and {missed} limits of time failed");
    Ok(())
}

impl Results {
    /// Returns for each cell whether its guarantees hold.
    fn verdicts(&self) -> Vec<bool> {
        let database = self.database.iter().map(|row| row.violations.is_empty());
        database.chain(self.failovers.iter().map(|row| row.violations.is_empty())).collect()
    }

    /// Returns the tables that have rows.
    fn markdown(&self) -> String {
        let database = (!self.database.is_empty()).then(|| markdown(&self.database));
        let failovers = (!self.failovers.is_empty()).then(|| failovers::markdown(&self.failovers));
        Vec::from_iter(database.into_iter().chain(failovers)).join("\n")
    }
}

/// Returns the row of a cell that could not be completed.
fn failed(cell: &Cell, members: u8, error: &anyhow::Error) -> Row {
    Row {
        name: cell.name.to_owned(),
        members,
        operations: 0,
        unknown: 0,
        rejected: 0,
        errors: 0,
        gap_ms: None,
        recovery_ms: 0,
        violations: vec![format!("{error:#}")],
    }
}

fn save(arguments: &Arguments, results: &Results) -> Result<()> {
    if let Some(path) = &arguments.markdown {
        let write = fs::write(path, results.markdown());
        write.with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &arguments.json {
        let json = serde_json::to_vec_pretty(results).context("encode the results")?;
        fs::write(path, json).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

fn markdown(rows: &[Row]) -> String {
    let mut text = String::from(
        "| fault | members | operations | unknown | rejected | errors at majority members | \
         longest gap there | all ONLINE after | verdict |\n\
         | --- | --- | --- | --- | --- | --- | --- | --- | --- |\n",
    );
    for row in rows {
        let gap = row.gap_ms.map_or("–".to_owned(), |gap| format!("{gap} ms"));
        let verdict = if row.violations.is_empty() { "holds" } else { "**fails**" };
        let _ = writeln!(
            text,
            "| {} | {} | {} | {} | {} | {} | {gap} | {} ms | {verdict} |",
            row.name,
            row.members,
            row.operations,
            row.unknown,
            row.rejected,
            row.errors,
            row.recovery_ms,
        );
    }
    text
}
