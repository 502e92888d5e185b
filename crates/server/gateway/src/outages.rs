//! Tells a shard that is down from one that elects a leader, for the calls that read all shards.
//!
//! Each host reports the shards that it leads, so the gateway knows of an outage before a call has to wait for it.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_cluster::LeaderHints;
use conclave_proto::status::ApiError;
use conclave_proto::unreachable;
use conclave_proto::v1::ErrorReason;
use conclave_types::ShardId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// Time without a leader after which a shard is down. An election takes a second or two.
const DOWN_AFTER: Duration = Duration::from_secs(5);

/// Holds, for each shard without a leader, the time from which it is down.
#[derive(Default)]
pub struct Outages(watch::Sender<BTreeMap<u16, Instant>>);

impl Outages {
    pub fn update(&self, shard_count: u16, hints: &LeaderHints) {
        self.0.send_if_modified(|known| {
            let fresh = Instant::now() + DOWN_AFTER;
            let unled = (0..shard_count).filter(|shard| !hints.is_led(ShardId(*shard)));
            let present = unled.map(|shard| (shard, known.get(&shard).copied().unwrap_or(fresh))).collect();
            std::mem::replace(known, present) != *known
        });
    }

    /// Returns the shards that are down, in order.
    pub fn down(&self) -> Vec<u16> {
        self.0.borrow().iter().filter(|(_, from)| **from <= Instant::now()).map(|(shard, _)| *shard).collect()
    }

    pub async fn wait_until_down(&self, shard: ShardId) {
        let mut outages = self.0.subscribe();
        loop {
            let from = outages.borrow_and_update().get(&shard.0).copied();
            if from.is_some_and(|from| from <= Instant::now()) {
                return;
            }
            tokio::select! {
                biased;
                // This value owns the sender, so the wait cannot fail.
                _ = outages.changed() => {}
                () = sleep_until(from.unwrap_or_else(Instant::now)), if from.is_some() => {}
            }
        }
    }

    /// Returns the error of a call that needs every shard.
    pub fn refusal(&self) -> ApiError {
        let names = unreachable::describe(&unreachable::names(self.down()));
        if names.is_empty() {
            return ApiError::no_leader();
        }
        let message = format!("no replica leads {names}: try again, or set return_partial_success to get all else");
        ApiError::new(ErrorReason::NoLeader, message)
    }
}

#[cfg(test)]
mod tests {
    use conclave_cluster::LeaderHint;
    use conclave_types::ReplicaId;
    use tokio::time::timeout;

    use super::*;

    fn led(shards: &[u16]) -> LeaderHints {
        let hint =
            |shard: &u16| LeaderHint { shard: ShardId(*shard), term: 1, replica: ReplicaId(1), address: "a:1".into() };
        shards.iter().map(hint).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn shard_is_down_only_after_five_seconds_without_a_leader() {
        let (outages, began) = (Outages::default(), Instant::now());
        let election = Duration::from_secs(2);
        for _ in 0..2 {
            outages.update(3, &led(&[0]));
            assert!(timeout(election, outages.wait_until_down(ShardId(1))).await.is_err());
            outages.update(3, &led(&[0, 1]));
        }
        assert!(outages.down().is_empty());
        outages.update(3, &led(&[0]));
        outages.wait_until_down(ShardId(2)).await;
        assert_eq!((began.elapsed(), outages.down()), (DOWN_AFTER, vec![2]));
        assert!(outages.refusal().message.contains("shards/2:"));
        outages.update(3, &led(&[0, 1, 2]));
        assert!(timeout(2 * DOWN_AFTER, outages.wait_until_down(ShardId(2))).await.is_err());
    }
}
