//! Checks that a worker can commit only while it holds the lease, and that each item gets one result.

use std::collections::{BTreeMap, BTreeSet};

use super::timeline::Timeline;
use crate::history::{CommitEventKind, CommitWrite, Delivery, result_key};

/// Checks that no commit acknowledged a delivery whose lease had expired, or whose item was delivered again. A
/// redelivery before the commit means that the lease had ended. A redelivery after the commit is also a violation,
/// because the item was acknowledged.
pub fn check_leases(timeline: &Timeline<'_>) -> Vec<String> {
    let deliveries: BTreeMap<_, _> =
        timeline.history.deliveries.iter().map(|received| (received.delivery, received)).collect();
    let mut found = Vec::new();
    for applied in &timeline.applied {
        let Some(delivery) = applied.commit.delivery() else { continue };
        let number = applied.number;
        let mut of_item = deliveries.range(delivery..=Delivery { attempt: u32::MAX, ..delivery });
        if let Some((later, _)) = of_item.find(|(other, _)| **other != delivery) {
            found.push(format!("commit {number} acknowledged {delivery:?}, but a worker received {later:?}"));
        }
        // Find the latest possible end of the lease. Take the first commit whose revision is above the lease's
        // revision. The room's clock never goes back, so the lease began no later than that commit's time.
        let latest_end_ms = deliveries.get(&delivery).and_then(|received| {
            Some(timeline.first_commit_ending_after(received.lease_revision)?.time_ms + received.lease_ms)
        });
        if let Some(end_ms) = latest_end_ms.filter(|end_ms| *end_ms < applied.time_ms) {
            let late_ms = applied.time_ms - end_ms;
            found.push(format!("commit {number} acknowledged {delivery:?} at least {late_ms} ms after its lease"));
        }
    }
    found
}

/// Checks the result counter that a worker increments for each item. The counter must be written at most once, and
/// exactly once if the item was acknowledged.
pub fn check_result_counters(timeline: &Timeline<'_>) -> Vec<String> {
    let commits = &timeline.history.commits;
    let acknowledged = commits.iter().filter(|commit| commit.acknowledged_revisions().is_some());
    let completed = acknowledged.chain(timeline.applied.iter().map(|applied| applied.commit));
    let completed: BTreeSet<String> =
        completed.filter_map(|commit| Some(result_key(commit.delivery()?.item))).collect();
    let mut values: BTreeMap<&String, Vec<Option<i64>>> = BTreeMap::new();
    for write in commits.iter().flat_map(|commit| &commit.writes) {
        if let CommitWrite::AddOne { key } = write {
            values.entry(key).or_default();
        }
    }
    for event in timeline.ending.all_events.events() {
        if let CommitEventKind::Written { key, value } = &event.kind
            && let Some(values) = values.get_mut(key)
        {
            values.push(*value);
        }
    }
    let wrong = values.into_iter().filter_map(|(key, values)| {
        let expected = if completed.contains(key) { vec![Some(1)] } else { Vec::new() };
        (values != expected).then(|| format!("{key} had the values {values:?} in place of {expected:?}"))
    });
    wrong.collect()
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;

    fn violations_for_commit_time(time_ms: u64) -> String {
        violations_after(check_leases, |history| ending(history).all_events.batches[3].times_ms.fill(time_ms))
    }

    #[test]
    fn commit_within_the_lease_of_the_latest_delivery_is_valid() {
        assert_eq!(violations_for_commit_time(LEASE_MS), "");
    }

    #[test]
    fn commit_after_the_lease_has_expired_is_a_violation() {
        let found = violations_for_commit_time(LEASE_MS + 1);
        assert!(found.ends_with("at least 1 ms after its lease"), "{found}");
    }

    #[test]
    fn commit_that_acks_an_outdated_delivery_is_a_violation_even_without_a_reply() {
        let found = violations_after(check_leases, |history| {
            history.commits[WORK].writes[3] = CommitWrite::Ack(Delivery { item: 1, attempt: 1 });
            history.commits[WORK].replies = vec![unknown()];
        });
        assert!(found.ends_with("but a worker received Delivery { item: 1, attempt: 2 }"), "{found}");
    }

    #[test]
    fn commit_with_an_unknown_outcome_may_leave_one_result_or_none() {
        assert_eq!(
            violations_after(check_result_counters, |history| history.commits[WORK].replies = vec![unknown()]),
            ""
        );
        let found = violations_after(check_result_counters, |history| {
            history.commits[WORK].replies = vec![unknown()];
            ending(history).all_events.batches.truncate(3);
        });
        assert_eq!(found, "");
    }

    #[test]
    fn acknowledged_item_without_a_result_is_a_violation() {
        let found = violations_after(check_result_counters, |history| ending(history).all_events.batches.truncate(3));
        assert_eq!(found, "results/1 had the values [] in place of [Some(1)]");
    }

    #[test]
    fn second_result_of_an_item_is_a_violation() {
        let again = batch(18, vec![(15, written("results/1", 2)), (17, posted(REFUSED_WORK))]);
        let found = violations_after(check_result_counters, |history| ending(history).all_events.batches.push(again));
        assert_eq!(found, "results/1 had the values [Some(1), Some(2)] in place of [Some(1)]");
    }
}
