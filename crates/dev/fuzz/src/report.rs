//! Formats the report of a fuzz run: a table of targets, and the findings.

use std::fmt::Write;

use crate::supervisor::{Finding, Tally};

/// Maximum number of hex digits with which the report shows a failing input. The fuzzer prints the full input at the
/// moment when it finds the failure.
const MAX_HEX: usize = 2_000;

/// Formats a fuzzing run as Markdown: a table with one row per fuzz target, followed by the failures that were found.
pub fn markdown(seed: u64, tallies: &[Tally]) -> String {
    let findings: Vec<&Finding> = tallies.iter().flat_map(|tally| &tally.findings).collect();
    let inputs: u64 = tallies.iter().map(|tally| tally.progress.inputs).sum();
    let mut text = format!("- seed: {seed}\n- inputs: {inputs}\n- findings: {}\n\n", findings.len());
    text += "| target | inputs | a second | passed | passed, not compacted | slowest | findings |\n";
    text += "| --- | ---: | ---: | ---: | ---: | ---: | ---: |\n";
    for Tally { target, progress, took, findings } in tallies {
        let a_second = progress.inputs as f64 / took.as_secs_f64().max(1e-3);
        let slowest = progress.slowest.as_secs_f64() * 1_000.0;
        let (inputs, passed, unread) = (progress.inputs, progress.passed, progress.unread);
        let found = findings.len();
        let _ =
            writeln!(text, "| {target} | {inputs} | {a_second:.0} | {passed} | {unread} | {slowest:.1} ms | {found} |");
    }
    for finding in findings {
        let _ = write!(text, "\n{}\n", told(finding, MAX_HEX));
    }
    text
}

/// Formats one finding, with the target and input needed to replay it.
pub fn told(finding: &Finding, max_hex: usize) -> String {
    let Finding { target, seed, input, what } = finding;
    let Some(hex) = input.as_ref().map(crate::input::Input::to_hex) else {
        return format!("{target}, seed {seed}: {what}; before any input");
    };
    let shown = &hex[..hex.len().min(max_hex)];
    let more = if shown.len() < hex.len() { format!(" … ({} digits)", hex.len()) } else { String::new() };
    format!("{target}, seed {seed}: {what}\n\n    {target} {shown}{more}")
}
