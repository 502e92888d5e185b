//! Builds the result rows of the Yjs comparison.

use conclave_bench::probe::{Budget, Round};
use conclave_bench::ratio::{Ratios, median};
use conclave_bench::report::{OURS, Row};
use conclave_bench::summary::shown;

use super::Turn;
use super::ours::Memory;
use super::sites::Kit;
use super::work::{Figure, MEMORY, MEMORY_GOAL, System, Work, memory_workload_label};
use crate::comparison::Turns;

/// Returns all result rows, in this order: the ratios of Conclave's results to the other servers' results, Conclave's
/// results that have fixed targets, and each system's measurements.
pub fn rows(ours: &Turns<System, Turn>, peers: &[Turns<System, Turn>], kit: &Kit) -> Vec<Row> {
    let works: Vec<Work> = ours.turns[0].rounds.iter().map(|(work, _)| *work).collect();
    let mut rows = Vec::new();
    for peer in peers {
        for work in works.iter().filter(|work| rounds(peer, **work).next().is_some()) {
            rows.extend(work.figures().iter().map(|figure| ratio(*work, *figure, ours, peer, kit)));
        }
    }
    let goals = works.iter().filter_map(|work| Some((*work, work.goal()?)));
    rows.extend(goals.map(|(work, goal)| {
        let figure = work.figures()[0];
        let each: Vec<_> = rounds(ours, work).map(|round| format!("{:.1}", figure.of(round))).collect();
        let value = median(rounds(ours, work).map(|round| figure.of(round)));
        let title = format!("{}: {}", work.title(), figure.name());
        let detail = format!("rounds {}; others took up to {:.0}% of the machine", each.join(" "), others(ours, work));
        Row::new(&title, &work.config(), value, work.unit(figure)).detail(detail).target(goal)
    }));
    rows.extend(memory(ours.turns.iter().filter_map(|turn| turn.memory.as_ref()).collect()));
    for work in works {
        for turns in [ours].into_iter().chain(peers) {
            rows.extend(figures(work, turns, kit));
        }
    }
    rows
}

fn rounds(turns: &Turns<System, Turn>, work: Work) -> impl Iterator<Item = &Round> {
    turns.turns.iter().filter_map(move |turn| turn.round(work))
}

/// Returns the largest share of the machine's CPU that unrelated processes used in any round, in percent.
fn others(turns: &Turns<System, Turn>, work: Work) -> f64 {
    rounds(turns, work).map(|round| round.used.others * 100.0).fold(0.0, f64::max)
}

/// Builds the result row that divides Conclave's figure by another server's figure. Adds the target for that ratio, if
/// there is one.
fn ratio(work: Work, figure: Figure, ours: &Turns<System, Turn>, peer: &Turns<System, Turn>, kit: &Kit) -> Row {
    let values = |turns| rounds(turns, work).map(move |round| figure.of(round)).collect::<Vec<_>>();
    let (our, their) = (values(ours), values(peer));
    let ratios = Ratios::of(our.iter().copied(), their.iter().copied());
    let detail = format!(
        "ours {}, theirs {} {}; {}; others took up to {:.0}% of the machine",
        shown(median(our)),
        shown(median(their)),
        work.unit(figure),
        ratios.each(),
        others(ours, work).max(others(peer, work))
    );
    let title = format!("{}: {}, ours to theirs", work.title(), figure.name());
    let versions = format!("{} to {}", System::Ours.version(kit), peer.system.version(kit));
    let fsync = format!("{} to {}", System::Ours.fsync(), peer.system.fsync());
    let row = Row::new(&title, &work.config(), ratios.median(), "x").detail(detail);
    let row = row.of(&format!("{OURS} to {}", peer.system.name()), &versions, &fsync);
    match work.gate(figure, peer.system) {
        Some(gate) => row.target(gate),
        None => row,
    }
}

fn memory(measured: Vec<&Memory>) -> Option<Row> {
    if measured.is_empty() {
        return None;
    }
    let value = median(measured.iter().map(|memory| memory.host));
    let by_process = |memory: &&Memory| {
        let each: Vec<_> = memory.added.iter().map(|(name, mib)| format!("{name} {mib:.1}")).collect();
        each.join(", ")
    };
    let each: Vec<_> = measured.iter().map(by_process).collect();
    Some(Row::new(MEMORY, &memory_workload_label(), value, "MiB").detail(each.join(" | ")).target(MEMORY_GOAL))
}

/// Builds the result rows of one system for one workload: throughput and cost per operation. The workload is measured
/// several times, and the values come from the measurement with the median result.
fn figures(work: Work, turns: &Turns<System, Turn>, kit: &Kit) -> Vec<Row> {
    let figure = work.figures()[0];
    let mut all: Vec<&Round> = rounds(turns, work).collect();
    let each: Vec<_> = all.iter().map(|round| shown(figure.of(round))).collect();
    all.sort_by(|a, b| figure.of(a).total_cmp(&figure.of(b)));
    let Some(round) = all.get(all.len() / 2) else { return Vec::new() };
    let (title, config) = (work.title(), work.config());
    let detail = format!(
        "{}; {} operations; {} of rounds {}; others took up to {:.0}% of the machine",
        work.remark(turns.system),
        round.used.operations,
        figure.name(),
        each.join(" "),
        others(turns, work)
    );
    let row = Row::new(title, &config, round.rate(), work.unit(Figure::Rate)).detail(detail);
    let has_latency = !round.latency_us.is_empty();
    let mut rows = vec![if has_latency { row.latency(&round.latency_us) } else { row }];
    rows.extend(round.cpu_cost_rows(title, &config, &Budget::default()));
    let (name, version, fsync) = (turns.system.name(), turns.system.version(kit), turns.system.fsync());
    rows.into_iter().map(|row| row.of(name, &version, fsync)).collect()
}
