//! Builds the result rows: Conclave's ratio to each other system, then each system's own results.

use conclave_bench::ratio::Ratios;
use conclave_bench::report::{Row, Target};
use conclave_bench::sustained::work::{BATCHES, Batch};

use super::Sent;
use crate::comparison::{Turns, ratio_row};
use crate::nats::Fsync;
use crate::work::System;

const WORK: &str = "batches, one at a time by each of eight clients";

/// Results of one system: for each round, one result per batch size.
type Sizes = Turns<System, Vec<Sent>>;

pub fn rows(ours: &Sizes, peers: &[Sizes]) -> Vec<Row> {
    let mut rows = Vec::new();
    for peer in peers {
        rows.extend(BATCHES.iter().enumerate().map(|(place, batch)| ratio(place, *batch, ours, peer)));
    }
    for (place, batch) in BATCHES.into_iter().enumerate() {
        rows.extend([ours].into_iter().chain(peers).map(|turns| figures(place, batch, turns)));
    }
    rows
}

fn ratio(place: usize, batch: Batch, ours: &Sizes, peer: &Sizes) -> Row {
    let rates = |turns: &Sizes| each(turns, place).map(|sent| sent.phase.rate()).collect::<Vec<_>>();
    let others = disturbance(ours, place).max(disturbance(peer, place));
    let ratios = Ratios::of(rates(ours), rates(peer));
    let row = ratio_row("batches: rate", &batch.to_string(), &ratios, others, peer.system);
    match peer.system {
        // Only one NATS configuration is as durable as Conclave: the one with an fsync on every write. Only the ratio
        // to that configuration has a target.
        System::Nats(Fsync::Always) => row.target(Target::AtLeast(1.0)),
        _ => row,
    }
}

fn each(turns: &Sizes, place: usize) -> impl Iterator<Item = &Sent> {
    turns.turns.iter().map(move |turn| &turn[place])
}

/// Returns the largest share of the machine's CPU that unrelated processes used in any round, in percent.
fn disturbance(turns: &Sizes, place: usize) -> f64 {
    each(turns, place).map(|sent| sent.others * 100.0).fold(0.0, f64::max)
}

/// Builds the result row of one system for one batch size. The measurement is repeated several times, and the row shows
/// the repetition with the median rate.
fn figures(place: usize, batch: Batch, turns: &Sizes) -> Row {
    let mut rounds: Vec<_> = each(turns, place).map(|sent| &sent.phase).collect();
    rounds.sort_by(|a, b| a.rate().total_cmp(&b.rate()));
    let phase = rounds[rounds.len() / 2];
    let others = disturbance(turns, place);
    let detail = format!("{}; others took up to {others:.0}% of the machine", phase.summary(batch));
    let row = Row::new(WORK, &batch.to_string(), phase.rate(), "calls/s").latency(&phase.calls.latency_us);
    row.detail(detail).of(turns.system.name(), &turns.system.version(), turns.system.fsync())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use conclave_bench::sustained::calls::Calls;
    use conclave_bench::sustained::phase::Phase;

    use super::*;

    /// Returns made-up benchmark results, in which `system` ran once and completed `calls` calls for every batch size.
    fn turns(system: System, calls: u32) -> Sizes {
        let mut counted = Calls::default();
        (0..calls).for_each(|_| counted.acknowledge(Duration::from_millis(1)));
        let phase = Phase { calls: counted, seconds: 1.0, intervals: Vec::new(), ended_early: None };
        Turns { system, turns: vec![vec![Sent { phase, others: 0.0 }; BATCHES.len()]] }
    }

    #[test]
    fn ratio_to_nats_has_a_target_only_if_nats_syncs_every_write() {
        let peers = [turns(System::Nats(Fsync::ServerDefault), 200), turns(System::Nats(Fsync::Always), 50)];
        let rows = rows(&turns(System::Ours, 100), &peers);
        assert_eq!(rows.len(), BATCHES.len() * (2 + 3));
        let ratios: Vec<_> = rows.iter().filter(|row| row.unit == "x").map(|row| (row.value, row.target)).collect();
        assert_eq!(ratios[0], (0.5, None));
        assert_eq!(ratios[BATCHES.len()], (2.0, Some(Target::AtLeast(1.0))));
    }
}
