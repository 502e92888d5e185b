//! Tests that a commit is refused unless every delivery that it acknowledges or nacks is in flight.

use super::{assert_refused, prepared_room};
use crate::tests::harness::*;
use crate::{Operation, Refusal};

/// Builds a write that acks, rejects, nacks or releases the given deliveries.
type Settle = fn(&[(u64, u32)]) -> Operation;

const SETTLING_WRITES: [Settle; 4] = [ack, reject, |of| nack(of, None), |of| release(of, None)];

/// For each kind of ack and nack, builds a commit whose second write acks or nacks `deliveries`. Asserts that the
/// commit is refused with `refusal` because of that write.
#[track_caller]
fn assert_acks_and_nacks_refused(shard: &mut Shard, deliveries: &[(u64, u32)], refusal: Refusal) {
    for settle in SETTLING_WRITES {
        let writes = [put_entry("result", "1"), settle(deliveries), send(&["next"])];
        assert_refused(shard, commit(writes), commit_refused_at_write(1, refusal));
    }
}

#[test]
fn commit_with_an_expired_lease_is_refused_before_and_after_the_expiry_timer_runs() {
    let mut shard = prepared_room();
    shard.wait(MINUTE);
    for item in [1, 4] {
        assert_acks_and_nacks_refused(&mut shard, &[(item, 1)], Refusal::DeliveryStale { index: 0 });
    }
    shard.advance();
    for item in [1, 4] {
        assert_acks_and_nacks_refused(&mut shard, &[(item, 1)], Refusal::DeliveryStale { index: 0 });
    }
}

#[test]
fn only_the_newest_delivery_of_a_redelivered_item_can_be_committed() {
    let mut shard = prepared_room();
    shard.run(nack(&[(4, 1)], None));
    assert_eq!(ids(&shard.lease(1)), [(4, 2)]);
    assert_acks_and_nacks_refused(&mut shard, &[(1, 1), (4, 1)], Refusal::DeliveryStale { index: 1 });
    assert_eq!(shard.run(commit([ack(&[(1, 1), (4, 2)])])), committed(14, 14, [settled(2, 14)]));
}

#[test]
fn commit_with_an_already_acknowledged_delivery_is_refused() {
    let mut shard = prepared_room();
    shard.run(ack(&[(2, 1)]));
    assert_acks_and_nacks_refused(&mut shard, &[(1, 1), (4, 1), (2, 1)], Refusal::DeliveryAlreadyDone { index: 2 });
}

#[test]
fn commit_is_refused_if_it_names_a_delivery_that_the_queue_never_issued() {
    let mut shard = prepared_room();
    for unknown in [(0, 1), (2, 0), (2, 2), (3, 1), (99, 1)] {
        assert_acks_and_nacks_refused(&mut shard, &[(1, 1), unknown], Refusal::DeliveryUnknown { index: 1 });
    }
}

#[test]
fn commit_is_refused_if_one_write_lists_a_delivery_twice() {
    let mut shard = prepared_room();
    for item in [1, 4] {
        let deliveries = [(item, 1), (2, 1), (item, 1)];
        assert_acks_and_nacks_refused(&mut shard, &deliveries, Refusal::DeliveryAlreadyDone { index: 2 });
    }
}

#[test]
fn commit_that_acks_or_nacks_a_delivery_twice_is_refused_at_the_second_write() {
    let mut shard = prepared_room();
    for delivery in [[(1, 1)], [(4, 1)]] {
        for settle in SETTLING_WRITES {
            let already_done = commit_refused_at_write(1, Refusal::DeliveryAlreadyDone { index: 0 });
            assert_refused(&mut shard, commit([ack(&delivery), settle(&delivery)]), already_done);
            let stale = commit_refused_at_write(1, Refusal::DeliveryStale { index: 0 });
            assert_refused(&mut shard, commit([nack(&delivery, None), settle(&delivery)]), stale);
        }
    }
}

#[test]
fn repeated_commit_without_a_request_id_is_refused_because_its_delivery_is_already_acked() {
    let mut shard = prepared_room();
    let work = commit([add_to_entry("done", 1), on("next", send(&["item"])), ack(&[(1, 1)])]);
    let outcomes = shard.entry(vec![work.into(); 2]).outcomes;
    assert_eq!(outcomes[0], committed(12, 14, [entry_added_outcome(12, 1), sent(1, 13), settled(1, 14)]));
    assert_eq!(outcomes[1], commit_refused_at_write(2, Refusal::DeliveryAlreadyDone { index: 0 }));
    assert_eq!((shard.entry_value("done").as_deref(), shard.view("next").ready), (Some("1"), 1));
}
