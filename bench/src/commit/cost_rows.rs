//! Builds the result rows that compare commits with single writes.

use super::cost::{CLIENTS, Measurement};
use super::writer::{Form, Grouping, PAYLOAD_BYTES};
use crate::probe::{Round, median};
use crate::ratio::Ratios;
use crate::report::{OURS, Row, Target};

/// A commit of eight writes. The benchmark's target for CPU time applies to commits of this size.
const COMMIT_OF_EIGHT: Grouping = Grouping::Commits { writes: 8 };
/// Target: one commit of eight writes must cost no more CPU time than this number of single writes.
const SINGLE_WRITES_PER_COMMIT_OF_EIGHT: f64 = 3.0;
const GROUPINGS: [Grouping; 4] =
    [Grouping::SingleWrites, Grouping::Commits { writes: 1 }, COMMIT_OF_EIGHT, Grouping::Commits { writes: 64 }];

pub fn build(measurements: &[Measurement]) -> Vec<Row> {
    let mut rows = Vec::new();
    for (form, name) in [(Form::Calls, "calls"), (Form::Frames, "frames")] {
        let rounds = |grouping| {
            let matching = measurements.iter().filter(|one| one.form == form && one.grouping == grouping);
            matching.map(|one| one.round.clone()).collect::<Vec<Round>>()
        };
        let workloads = GROUPINGS.into_iter().flat_map(|grouping| workload_rows(grouping, &median(rounds(grouping))));
        let ratio = ratio_row(&rounds(COMMIT_OF_EIGHT), &rounds(Grouping::SingleWrites));
        rows.extend(workloads.chain([ratio]).map(|row| Row { system: format!("{OURS}, {name}"), ..row }));
    }
    rows
}

/// Builds the report rows with the throughput and the CPU time of one workload. Latency is measured per request, even
/// if a request has several writes.
fn workload_rows(grouping: Grouping, round: &Round) -> Vec<Row> {
    let (writes, cpu_us) = (grouping.writes_per_request() as f64, server_cpu_us_per_request(round));
    let work = match grouping {
        Grouping::SingleWrites => "writes one by one".to_owned(),
        Grouping::Commits { writes: 1 } => "commits of 1 write".to_owned(),
        Grouping::Commits { writes } => format!("commits of {writes} writes"),
    };
    let figure = |name: &str, value, unit| Row::new(&format!("{work}: {name}"), &config(), value, unit);
    let throughput = Row::new(&work, &config(), round.rate() * writes, "write/s");
    let mut rows = vec![throughput.latency(&round.latency_us).detail(round.conditions())];
    if grouping != Grouping::SingleWrites {
        rows.push(figure("commits", round.rate(), "/s"));
        rows.push(figure("server CPU per commit", cpu_us, "us"));
    }
    rows.push(figure("server CPU per write", cpu_us / writes, "us").detail(format_cpu_shares(round)));
    rows
}

fn ratio_row(commits: &[Round], single_writes: &[Round]) -> Row {
    let ratios =
        Ratios::of(commits.iter().map(server_cpu_us_per_request), single_writes.iter().map(server_cpu_us_per_request));
    let row = Row::new("server CPU of a commit of 8, in single writes", &config(), ratios.median(), "x");
    row.detail(ratios.each()).target(Target::AtMost(SINGLE_WRITES_PER_COMMIT_OF_EIGHT))
}

fn config() -> String {
    format!("clients={CLIENTS},{PAYLOAD_BYTES}B")
}

/// Returns the name and the CPU seconds of the gateway and of each host.
fn servers(round: &Round) -> impl Iterator<Item = &(String, f64)> {
    round.used.cpu.iter().filter(|(process, _)| process != "generator")
}

fn server_cpu_seconds(round: &Round) -> f64 {
    servers(round).map(|(_, seconds)| seconds).sum()
}

fn server_cpu_us_per_request(round: &Round) -> f64 {
    server_cpu_seconds(round) * 1e6 / round.used.operations.max(1) as f64
}

/// Formats each server's share of the servers' CPU time.
fn format_cpu_shares(round: &Round) -> String {
    let all = server_cpu_seconds(round);
    let shares = servers(round).map(|(process, seconds)| format!("{process} {:.0}%", seconds / all * 100.0));
    shares.collect::<Vec<_>>().join(", ")
}
