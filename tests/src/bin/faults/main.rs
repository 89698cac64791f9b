//! Runs the fault matrix, prints its results as a table, and checks the limits of time.

use std::{fmt::Write, fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use tests::faults::{Cell, Length, Row, TIME_LIMITS, matrix};

/// Inject faults into clusters under load and check the guarantees
#[derive(Parser)]
struct Arguments {
    /// Run only clusters of this size: 3 or 5
    #[arg(long)]
    members: Option<u8>,
    /// Run only cells and limits of time whose name contains this text
    #[arg(long)]
    only: Option<String>,
    /// Also write the table to this file
    #[arg(long)]
    markdown: Option<PathBuf>,
    /// Also write all results to this file, as JSON
    #[arg(long)]
    json: Option<PathBuf>,
}

#[allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the output is the result of this program"
)]
fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let chosen = |name: &str| name.contains(arguments.only.as_deref().unwrap_or_default());
    let cells: Vec<_> = matrix().into_iter().filter(|cell| chosen(cell.name)).collect();
    let limits: Vec<_> = TIME_LIMITS.into_iter().filter(|limit| chosen(limit.name)).collect();
    ensure!(!cells.is_empty() || !limits.is_empty(), "no name contains this text");
    let mut rows = Vec::new();
    for members in arguments.members.map_or_else(|| vec![3, 5], |members| vec![members]) {
        for cell in &cells {
            eprintln!("{}, {members} members", cell.name);
            let row = cell.run(members, Length::Full);
            let row = row.unwrap_or_else(|error| failed(cell, members, &error));
            row.violations.iter().for_each(|violation| eprintln!("  {violation}"));
            rows.push(row);
            save(&arguments, &rows)?;
        }
    }
    println!("{}", markdown(&rows));
    let failed_cells = rows.iter().filter(|row| !row.violations.is_empty()).count();
    println!("{} of {} cells hold", rows.len() - failed_cells, rows.len());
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

fn save(arguments: &Arguments, rows: &[Row]) -> Result<()> {
    if let Some(path) = &arguments.markdown {
        let write = fs::write(path, markdown(rows));
        write.with_context(|| format!("write {}", path.display()))?;
    }
    if let Some(path) = &arguments.json {
        let json = serde_json::to_vec_pretty(rows).context("encode the results")?;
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
