//! Invariant I5: on every replica, purged index <= applied index <= last log index.

use super::Observation;

pub fn check(observation: &Observation<'_>) -> Option<String> {
    let replica = observation.replica;
    let (purged, applied, last) = (replica.purged, replica.applied, replica.last);
    // The commit index is not checked. A restarted replica has to learn the commit index again, and meanwhile its
    // commit index may be lower than its applied index.
    let kept = purged <= applied && applied <= last;
    (!kept).then(|| {
        format!(
            "{}, group {}: purged {purged:?}, applied {applied:?}, last {last:?} are out of order",
            observation.machine, replica.group.0
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::replica;

    #[test]
    fn purged_index_above_applied_or_applied_index_above_last_is_a_violation() {
        let mut replica = replica(1);
        (replica.purged, replica.applied, replica.last) = (Some(3), Some(5), Some(9));
        assert_eq!(check(&Observation { machine: "host-0", incarnation: 1, replica: &replica }), None);
        replica.purged = Some(6);
        assert!(check(&Observation { machine: "host-0", incarnation: 1, replica: &replica }).is_some());
        (replica.purged, replica.applied) = (None, Some(10));
        assert!(check(&Observation { machine: "host-0", incarnation: 1, replica: &replica }).is_some());
    }
}
