//! Builds the result rows: Conclave's ratio to each other system, then each system's own results.

use conclave_bench::ratio::Ratios;
use conclave_bench::report::{Row, Target};
use conclave_bench::sustained::work::Batch;

use super::{BatchResults, Sent};
use crate::comparison::{Turns, ratio_row};
use crate::nats::Fsync;
use crate::work::System;

const WORK: &str = "batches, one at a time by each of eight clients";

/// Results of one system with one batch size, one for each round.
type Rounds = Turns<System, Sent>;

pub fn rows(sizes: &[BatchResults]) -> Vec<Row> {
    let mut rows = Vec::new();
    for BatchResults { batch, ours, peers } in sizes {
        rows.extend(peers.iter().map(|peer| ratio(*batch, ours, peer)));
    }
    for BatchResults { batch, ours, peers } in sizes {
        rows.extend([ours].into_iter().chain(peers).map(|rounds| figures(*batch, rounds)));
    }
    rows
}

fn ratio(batch: Batch, ours: &Rounds, peer: &Rounds) -> Row {
    let rates = |rounds: &Rounds| rounds.turns.iter().map(|sent| sent.phase.rate()).collect::<Vec<_>>();
    let others = disturbance(ours).max(disturbance(peer));
    let ratios = Ratios::of(rates(ours), rates(peer));
    let row = ratio_row("batches: rate", &batch.to_string(), &ratios, others, peer.system);
    match peer.system {
        // Only one NATS configuration is as durable as Conclave: the one with an fsync on every write. Only the ratio
        // to that configuration has a target.
        System::Nats(Fsync::Always) => row.target(Target::AtLeast(1.0)),
        _ => row,
    }
}

/// Returns the largest share of the machine's CPU that unrelated processes used in any round, in percent.
fn disturbance(rounds: &Rounds) -> f64 {
    rounds.turns.iter().map(|sent| sent.others * 100.0).fold(0.0, f64::max)
}

/// Builds the result row of one system for one batch size. The measurement is repeated several times, and the row shows
/// the repetition with the median rate.
fn figures(batch: Batch, turns: &Rounds) -> Row {
    let mut rounds: Vec<_> = turns.turns.iter().map(|sent| &sent.phase).collect();
    rounds.sort_by(|a, b| a.rate().total_cmp(&b.rate()));
    let phase = rounds[rounds.len() / 2];
    let others = disturbance(turns);
    let detail = format!("{}; others took up to {others:.0}% of the machine", phase.summary(batch));
    let row = Row::new(WORK, &batch.to_string(), phase.rate(), "calls/s").latency(&phase.calls.latency_us);
    row.detail(detail).of(turns.system.name(), &turns.system.version(), turns.system.fsync())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use conclave_bench::sustained::calls::Calls;
    use conclave_bench::sustained::phase::Phase;
    use conclave_bench::sustained::work::BATCHES;

    use super::*;

    /// Returns made-up benchmark results, in which `system` ran once and completed `calls` calls.
    fn turns(system: System, calls: u32) -> Rounds {
        let mut counted = Calls::default();
        (0..calls).for_each(|_| counted.acknowledge(Duration::from_millis(1)));
        let phase = Phase { calls: counted, seconds: 1.0, intervals: Vec::new(), ended_early: None };
        Turns { system, turns: vec![Sent { phase, others: 0.0 }] }
    }

    #[test]
    fn ratio_to_nats_has_a_target_only_if_nats_syncs_every_write() {
        let peers = || vec![turns(System::Nats(Fsync::ServerDefault), 200), turns(System::Nats(Fsync::Always), 50)];
        let rows = rows(&BATCHES.map(|batch| BatchResults { batch, ours: turns(System::Ours, 100), peers: peers() }));
        assert_eq!(rows.len(), BATCHES.len() * (2 + 3));
        let ratios: Vec<_> = rows.iter().filter(|row| row.unit == "x").map(|row| (row.value, row.target)).collect();
        assert_eq!(ratios[0], (0.5, None));
        assert_eq!(ratios[1], (2.0, Some(Target::AtLeast(1.0))));
    }
}
