//! Writes the summary of a multi-seed run to a file as a Markdown table, replacing the file's previous content.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};

use super::summary::Summary;
use crate::options::Options;

/// Environment variable with the date and commit for the report. `cargo xtask sim` sets it.
const LABEL: &str = "CONCLAVE_SIMULATION_LABEL";

const HEAD: &str = "\
# Simulation

The latest run of `cargo xtask sim --seeds FROM..TO`, which overwrites this file.

| date, commit | seeds | seconds each | verdict | simulated hours | real minutes | faults | acknowledged operations | simulated seconds a second, by hosts |
|---|---|---|---|---|---|---|---|---|
";

pub fn write(path: &Path, options: &Options, summary: &Summary) -> Result<()> {
    let mut file = File::create(path).with_context(|| format!("report {}", path.display()))?;
    file.write_all(HEAD.as_bytes())?;
    let label = std::env::var(LABEL).unwrap_or_else(|_| "unknown".to_owned());
    let speeds = summary.speeds.iter().map(|(hosts, (_, simulated, real))| format!("{hosts}: {:.0}", simulated / real));
    let operations: u64 = summary.operations.values().map(|[ok, ..]| ok).sum();
    writeln!(
        file,
        "| {label} | {} to {} ({}){} | {} | {} | {:.2} | {:.1} | {} | {operations} | {} |",
        summary.first,
        summary.last,
        summary.seeds,
        if options.twice { ", twice" } else { "" },
        summary.seconds,
        summary.verdict(),
        summary.hours(),
        summary.took.as_secs_f64() / 60.0,
        summary.faults.values().sum::<u64>(),
        speeds.collect::<Vec<_>>().join(", "),
    )?;
    if !summary.scenario_events.is_empty() {
        writeln!(file, "\n| event | times |\n|---|---|")?;
        summary.scenario_events.iter().try_for_each(|(event, count)| writeln!(file, "| {event} | {count} |"))?;
    }
    Ok(())
}
