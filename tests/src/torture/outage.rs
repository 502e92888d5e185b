//! Computes the outage that each fault caused, from the recorded requests and responses. An outage is the longest time
//! without an acknowledged write.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_workload::history::{Fault, History};

/// Time after a fault is healed during which a gap in the writes still counts as caused by that fault.
const AFTERMATH_US: u64 = 5_000_000;
/// Maximum time after a kill at which a response from the killed host can still arrive.
const ON_ITS_WAY_US: u64 = 300_000;
/// The failover after a leader kill is measured only if no other fault was active for this long before the kill.
const CALM_US: u64 = 2_000_000;

/// A sorted list of measured durations, such as the outage times of one kind of fault.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Distribution(Vec<Duration>);

impl Distribution {
    pub fn of(mut durations: Vec<Duration>) -> Distribution {
        durations.sort_unstable();
        Distribution(durations)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the nearest-rank percentile.
    pub fn percentile(&self, per_cent: usize) -> Duration {
        let rank = (self.0.len() * per_cent).div_ceil(100).max(1);
        self.0.get(rank - 1).copied().unwrap_or_default()
    }

    pub fn longest(&self) -> Duration {
        self.0.last().copied().unwrap_or_default()
    }

    /// Returns the number of durations in each bucket. `below` holds the exclusive upper bounds, and a last bucket
    /// holds the rest.
    pub fn histogram(&self, below: &[Duration]) -> Vec<usize> {
        let ends = below.iter().map(|end| self.0.partition_point(|duration| duration < end));
        let ends: Vec<usize> = ends.chain([self.0.len()]).collect();
        (0..ends.len()).map(|index| ends[index] - index.checked_sub(1).map_or(0, |before| ends[before])).collect()
    }
}

/// Returns the outage times, grouped by kind of fault. A fault yields one outage time for every room whose leader the
/// fault hit. The outage time is the room's longest gap between two acknowledged writes. Gaps count from the start of
/// the fault until shortly after the fault is healed.
pub fn outage_times_by_fault_kind(history: &History) -> BTreeMap<String, Distribution> {
    let writes = writes(history);
    let mut durations: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for fault in &history.faults {
        let until = fault.ended.map_or(u64::MAX, |ended| ended + AFTERMATH_US);
        for room in &fault.rooms {
            if let Some(longest) = longest(&writes[*room], fault.began, until) {
                durations.entry(fault.kind.clone()).or_default().push(longest);
            }
        }
    }
    durations.into_iter().map(|(kind, durations)| (kind, Distribution::of(durations))).collect()
}

/// Returns the failover times for faults of this kind. A failover time runs from the fault until writes to an affected
/// room are acknowledged again. Skips faults that overlap another fault.
pub fn failovers(history: &History, kind: &str) -> Distribution {
    let writes = writes(history);
    let mut durations = Vec::new();
    for fault in history.faults.iter().filter(|fault| fault.kind == kind) {
        for room in &fault.rooms {
            let Some(end) = first_write_after_failover(&writes[*room], fault.began) else { continue };
            if history.faults.iter().all(|other| other == fault || is_outside_time_range(other, fault.began, end)) {
                durations.push(Duration::from_micros(end - fault.began));
            }
        }
    }
    Distribution::of(durations)
}

/// Returns, for each room, the times at which its writes were acknowledged, in ascending order.
fn writes(history: &History) -> Vec<Vec<u64>> {
    let mut writes = vec![Vec::new(); history.rooms.len()];
    for operation in history.operations.iter().filter(|operation| operation.is_write()) {
        if let (Some(answered), Some(_)) = (operation.answered, operation.revision()) {
            writes[operation.room].push(answered);
        }
    }
    writes.iter_mut().for_each(|writes| writes.sort_unstable());
    writes
}

fn longest(writes: &[u64], from: u64, until: u64) -> Option<Duration> {
    let gaps = writes.windows(2).filter(|pair| pair[1] > from && pair[0] < until);
    gaps.map(|pair| Duration::from_micros(pair[1] - pair[0].max(from))).max()
}

/// Returns the time at which writes resumed after a leader was killed. The first response after the kill is not a
/// reliable sign, because the killed leader may have sent it before it died. This function therefore finds the longest
/// gap between writes that starts near the kill, and returns the end of that gap.
fn first_write_after_failover(writes: &[u64], killed: u64) -> Option<u64> {
    let gaps = writes.windows(2).filter(|pair| pair[1] > killed && pair[0] <= killed + ON_ITS_WAY_US);
    gaps.max_by_key(|pair| pair[1] - pair[0].max(killed)).map(|pair| pair[1])
}

fn is_outside_time_range(fault: &Fault, from: u64, until: u64) -> bool {
    fault.began > until || fault.ended.is_some_and(|ended| ended + CALM_US < from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_workload::history::{Answer, Call, Operation, Outcome, Value};

    fn history(writes_ms: &[u64], faults: &[(&str, u64, u64)]) -> History {
        let mut history = History::new(0, vec!["room".to_owned()]);
        for (serial, at) in (1..).zip(writes_ms) {
            let call = Call::Post { value: Value { writer: 1, serial }, again: false };
            let outcome = Outcome::Ok { revision: u64::from(serial), answer: Answer::Done };
            let answered = Some(at * 1_000);
            let operation = Operation { actor: 0, session: None, room: 0, invoked: 0, answered, call, outcome };
            history.operations.push(operation);
        }
        for (kind, began, ended) in faults {
            let (kind, detail, ended) = ((*kind).to_owned(), String::new(), Some(ended * 1_000));
            history.faults.push(Fault { kind, detail, began: began * 1_000, ended, rooms: vec![0] });
        }
        history
    }

    #[test]
    fn outage_time_of_a_fault_is_the_longest_gap_between_writes_after_it() {
        let history = history(&[900, 1_050, 2_500, 2_600, 9_900], &[("kill", 1_000, 2_000)]);
        let found = outage_times_by_fault_kind(&history);
        assert_eq!(found["kill"].longest(), Duration::from_millis(7_300));
        assert_eq!(failovers(&history, "kill").longest(), Duration::from_millis(1_500));
    }

    #[test]
    fn a_failover_close_to_another_fault_is_not_measured() {
        let alone = [("kill", 10_000, 12_000)];
        let beside = [("kill", 10_000, 12_000), ("pause", 8_500, 9_000)];
        let writes = [9_990, 11_000];
        assert_eq!(failovers(&history(&writes, &alone), "kill").count(), 1);
        assert_eq!(failovers(&history(&writes, &beside), "kill").count(), 0);
    }

    #[test]
    fn percentiles_and_histogram_match_the_recorded_durations() {
        let distribution = Distribution::of((1..=100).rev().map(Duration::from_millis).collect());
        assert_eq!(distribution.percentile(50), Duration::from_millis(50));
        assert_eq!(distribution.percentile(99), Duration::from_millis(99));
        assert_eq!(distribution.longest(), Duration::from_millis(100));
        assert_eq!(distribution.histogram(&[Duration::from_millis(11), Duration::from_millis(51)]), [10, 40, 50]);
        assert_eq!(Distribution::default().percentile(99), Duration::ZERO);
    }
}
