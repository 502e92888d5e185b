//! Writes the results folder's README: the newest results of each benchmark as tables, with the plots.

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::moves;
use crate::report::Row;

/// Names and titles of the benchmarks in the summary, in order. The benchmark `all` runs several others, such as
/// `send`, and those have no entry of their own.
const RUNS: [(&str, &str); 29] = [
    ("all", "A cluster of three hosts and a gateway"),
    ("curves", "Over load, listeners, documents and rooms"),
    ("nats", "Queues beside NATS JetStream"),
    ("rabbitmq", "Queues beside RabbitMQ"),
    ("yjs", "Documents beside Hocuspocus and y-websocket"),
    ("etcd", "Key-value state beside etcd"),
    ("etcd-rooms", "1,000 rooms beside etcd"),
    ("nats-rooms", "1,000 rooms beside NATS JetStream"),
    ("yjs-rooms", "1,000 rooms beside Hocuspocus"),
    ("neighbours", "A quiet project beside a busy one"),
    ("calls", "Calls beside NATS request-reply"),
    ("files", "Files beside the object store of NATS"),
    ("tables", "Tables beside LanceDB, and memories on LoCoMo"),
    ("libraries", "Client libraries beside BullMQ and nats-py"),
    ("chat", "Streams and idle pools"),
    ("commit", "Commits"),
    ("tls", "TLS and token verification"),
    ("mesh", "Agents that wait over MCP"),
    ("jobs", "Schedules"),
    ("backup", "Backups and forks"),
    ("parc", "parc and the HTTP API"),
    ("failover", "The leader's host is killed"),
    ("transfer", "The leader's host is stopped"),
    ("restart", "A host restarts"),
    ("moves", "Hosts are added and replaced"),
    ("wipe", "A host loses its data folder"),
    ("waiting", "A queue of a million items"),
    ("sustained", "Sustained load"),
    ("nats-sustained", "Sustained load beside NATS JetStream"),
];
const NAME: &str = "README.md";

/// Writes the summary into the results folder.
pub fn write(folder: &Path) -> Result<PathBuf> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let mut page = String::from(
        "# Results\n\nThe latest run of each benchmark, written by `cargo xtask bench summary`. \
         [Method and interpretation](../README.md).\n",
    );
    for (run, title) in RUNS {
        let Some(name) = names.iter().find(|name| **name == format!("{run}.json")) else { continue };
        let text = fs::read(folder.join(name)).with_context(|| format!("cannot read {name}"))?;
        let rows: Vec<Row> = serde_json::from_slice(&text).with_context(|| format!("{name} has other rows"))?;
        let Some(first) = rows.first() else { continue };
        write!(page, "\n## {title}\n\n{}, commit {} ([rows]({name})).\n\n", first.machine, first.commit)?;
        let plots: Vec<_> = names.iter().filter(|name| is_summary_plot_of_benchmark(name, run)).collect();
        for plot in &plots {
            writeln!(page, "![{}]({plot})", plot.trim_end_matches(".svg").replace('-', " "))?;
        }
        if !plots.is_empty() {
            page.push('\n');
        }
        page.push_str(&table(&rows)?);
    }
    let path = folder.join(NAME);
    fs::write(&path, page)?;
    Ok(path)
}

/// True if the file `name` is a plot that the summary shows for the benchmark `run`. False for the plot of an
/// individual sustained workload.
fn is_summary_plot_of_benchmark(name: &str, run: &str) -> bool {
    match run {
        "curves" => name.ends_with(".svg") && !name.starts_with("sustained") && name != moves::PLOT,
        "moves" => name == moves::PLOT,
        "sustained" => name == "sustained-latency.svg",
        _ => false,
    }
}

/// Formats a table with one line per workload and system. Extra measurements, such as the row `send: CPU leader`, share
/// one cell in the line of their workload (`send`).
fn table(rows: &[Row]) -> Result<String> {
    let mut table = String::from("| work | config | system | value | p50 ms | p99 ms | | conditions |\n");
    table.push_str("|---|---|---|---:|---:|---:|---|---|\n");
    let ms = |value: Option<f64>| value.map(shown).unwrap_or_default();
    let mut rows = rows.iter().peekable();
    while let Some(row) = rows.next() {
        let further = |next: &&Row| {
            let figure = next.work.strip_prefix(&row.work).is_some_and(|rest| rest.starts_with(": "));
            figure && next.config == row.config && next.system == row.system
        };
        let mut figures = Vec::new();
        while let Some(next) = rows.next_if(further) {
            let name = next.work.trim_start_matches(&row.work).trim_start_matches(": ");
            figures.push(format!("{name} {} {}", shown(next.value), next.unit));
        }
        let Row { work, config, system, unit, detail, .. } = row;
        let (value, figures, detail) = (shown(row.value), figures.join("; "), detail.replace('|', "/"));
        let (p50, p99) = (ms(row.p50_ms), ms(row.p99_ms));
        writeln!(table, "| {work} | `{config}` | {system} | {value} {unit} | {p50} | {p99} | {figures} | {detail} |")?;
    }
    Ok(table)
}

/// Formats a value with a precision that suits its magnitude.
pub fn shown(value: f64) -> String {
    match value.abs() {
        size if size >= 1_000.0 => thousands(value.round()),
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 0.1 || size == 0.0 => format!("{value:.2}"),
        _ => format!("{value:.4}"),
    }
}

/// Rounds to two decimals and adds thousands separators: `12500.0` becomes `12,500`, and `2.5` stays `2.5`.
pub fn thousands(number: f64) -> String {
    let text = ((number * 100.0).round() / 100.0).to_string();
    let (whole, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
    let groups: Vec<&str> = whole.as_bytes().rchunks(3).rev().filter_map(|group| str::from_utf8(group).ok()).collect();
    groups.join(",") + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_rounded_by_magnitude_with_thousands_separators() {
        let numbers = [0.1 + 0.2, 100.0, 1_000.0, 1_234_567.0];
        assert_eq!(numbers.map(thousands), ["0.3", "100", "1,000", "1,234,567"]);
        assert_eq!([0.0234, 2.5, 444.4, 82_659.3].map(shown), ["0.0234", "2.50", "444", "82,659"]);
    }

    #[test]
    fn table_shows_resource_usage_in_the_row_of_its_workload() -> Result<()> {
        let row = |work: &str, value| Row::new(work, "window=1", value, "us/op");
        let table = table(&[row("send", 9.0), row("send: CPU leader", 4.0), row("sender", 1.0)])?;
        let lines: Vec<&str> = table.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "| send | `window=1` | conclave | 9.00 us/op |  |  | CPU leader 4.00 us/op |  |",
                "| sender | `window=1` | conclave | 1.00 us/op |  |  |  |  |",
            ]
        );
        Ok(())
    }
}
