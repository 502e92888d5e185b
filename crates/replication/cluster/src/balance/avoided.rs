//! Remembers the hosts that could not run a new replica, so that the next moves go to other hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_types::NodeUuid;
use tokio::time::Instant;

use super::decide::TARGET_TIMEOUT;

/// Time for which a host that could not run a new replica gets no further new replicas.
const AVOID_FOR: Duration = Duration::from_secs(10 * 60);

/// Hosts that could not run a new replica, each with the time until which no replica is moved to it.
#[derive(Default)]
pub(super) struct AvoidedMoveTargets(BTreeMap<NodeUuid, Instant>);

impl AvoidedMoveTargets {
    /// Returns the hosts that must not receive replicas in this round of balancing. `failing` and `away` come from
    /// [`Waits`](super::decide::Waits). A host in `failing` answers, but has not started a replica that is moving to
    /// it. If that takes too long, the host is put on the returned list for a while. A host in `away` does not answer.
    /// It is taken off the list, because an operator may be repairing and restarting it.
    pub fn observe(
        &mut self,
        failing: &BTreeMap<NodeUuid, Duration>,
        away: &BTreeMap<NodeUuid, Duration>,
        now: Instant,
    ) -> BTreeSet<NodeUuid> {
        let failed = failing.iter().filter(|(_, waited)| **waited >= TARGET_TIMEOUT);
        self.0.extend(failed.map(|(node, _)| (*node, now + AVOID_FOR)));
        self.0.retain(|node, until| *until > now && !away.contains_key(node));
        self.0.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::moves::tests::node;

    #[test]
    fn failed_move_target_is_avoided_until_a_timeout_or_until_the_target_restarts() {
        let (mut avoided, now, none) = (AvoidedMoveTargets::default(), Instant::now(), BTreeMap::new());
        let failing = BTreeMap::from([(node(1), TARGET_TIMEOUT), (node(2), TARGET_TIMEOUT), (node(3), Duration::ZERO)]);
        assert_eq!(avoided.observe(&failing, &none, now), BTreeSet::from([node(1), node(2)]));
        let away = BTreeMap::from([(node(2), Duration::ZERO)]);
        assert_eq!(avoided.observe(&none, &away, now + AVOID_FOR / 2), BTreeSet::from([node(1)]));
        assert_eq!(avoided.observe(&none, &none, now + AVOID_FOR), BTreeSet::new());
    }
}
