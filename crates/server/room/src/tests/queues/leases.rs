use bytes::Bytes;
use conclave_types::{FeatureLevel, Sequence};

use super::super::audit::audit;
use super::super::harness::*;
use crate::{DeliveryResult, Operation, Receiver, SettingsPatch};

use DeliveryResult::{Done, Stale};

fn session(sequence: u64) -> Receiver {
    Receiver::Session { session: SESSION, sequence: Sequence(sequence) }
}

#[test]
fn leasing_stops_at_the_default_in_flight_limit() {
    let mut shard = Shard::with_room();
    for _ in 0..9 {
        shard.run(send(&["x"; 128]));
    }
    let taken: usize = (0..9).map(|_| shard.lease(500).len()).sum();
    assert_eq!((taken, shard.sizes()), (1_000, (152, 1_000)));
    let applied = shard.entry(vec![ack(&[(500, 1)]).into()]);
    assert_eq!(wakes(applied.effects), ["jobs"], "who found it full waits for this");
    assert_eq!(ids(&shard.lease(500)), [(1_001, 1)]);
}

#[test]
fn leasing_stops_at_the_configured_in_flight_limit() {
    let mut shard = Shard::with_room();
    let most = |most| SettingsPatch { max_in_flight: Some(most), ..SettingsPatch::default() };
    shard.run(make(most(2)));
    shard.run(send(&["x"; 5]));
    assert_eq!(ids(&shard.lease(9)), [(1, 1), (2, 1)]);
    assert!(!shard.view("jobs").can_deliver());
    let applied = shard.entry(vec![configure(most(3)).into()]);
    assert_eq!(wakes(applied.effects), ["jobs"], "who found it full looks again");
    assert_eq!(ids(&shard.lease(9)), [(3, 1)]);
    shard.run(configure(most(1)));
    assert_eq!(shard.lease(9), []);
    shard.run(ack(&[(1, 1), (2, 1)]));
    assert_eq!(shard.lease(9), [], "as much is out as may be now");
    shard.run(ack(&[(3, 1)]));
    assert_eq!(ids(&shard.lease(9)), [(4, 1)]);
}

#[test]
fn ending_a_lease_emits_a_wake_up_for_its_consumer() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c", "d"]));
    let applied =
        shard.entry(vec![lease_command_for_consumer("a", 2, 2).into(), lease_command_for_consumer("b", 1, 0).into()]);
    assert_eq!(freed(applied.effects), [].into());
    let name = |consumer: &str| ("jobs".to_owned(), consumer.to_owned());
    let applied = shard.entry(vec![ack(&[(1, 1)]).into()]);
    assert_eq!(freed(applied.effects), [name("a")].into(), "it may have waited at its window");
    let applied = shard.entry(vec![nack(&[(2, 1), (3, 1)], None).into()]);
    assert_eq!(freed(applied.effects), [name("a"), name("b")].into());
    shard.run(lease_command_for_consumer("a", 1, 0));
    shard.run(lease_command_for_consumer("b", 1, 0));
    shard.wait(30_001);
    assert_eq!(freed(shard.entry(vec![advance(512).into()]).effects), [name("a"), name("b")].into());
}

#[test]
fn ack_wakes_consumers_only_if_an_item_is_ready() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b"]));
    shard.lease(2);
    assert!(wakes(shard.entry(vec![ack(&[(1, 1)]).into()]).effects).is_empty());
    shard.run(send(&["c"]));
    assert_eq!(wakes(shard.entry(vec![ack(&[(2, 1)]).into()]).effects), ["jobs"]);
}

#[test]
fn consumer_holds_no_more_deliveries_than_its_requested_limit() {
    let mut shard = Shard::with_room();
    shard.run(send(&["x"; 9]));
    assert_eq!(ids(&leased(shard.run(lease_command_for_consumer("a", 9, 3)))), [(1, 1), (2, 1), (3, 1)]);
    assert_eq!(leased(shard.run(lease_command_for_consumer("a", 9, 3))), []);
    assert_eq!(leased(shard.run(lease_command_for_consumer("a", 9, 2))), [], "a smaller window than it holds");
    assert_eq!(ids(&leased(shard.run(lease_command_for_consumer("a", 9, 4)))), [(4, 1)]);
    assert_eq!(
        ids(&leased(shard.run(lease_command_for_consumer("b", 1, 3)))),
        [(5, 1)],
        "the window is one consumer's"
    );
    shard.run(ack(&[(1, 1), (2, 1)]));
    shard.run(nack(&[(3, 1)], Some(1_000)));
    assert_eq!(ids(&leased(shard.run(lease_command_for_consumer("a", 9, 3)))), [(6, 1), (7, 1)]);
    shard.run(ack(&[(6, 1), (7, 1)]));
    shard.wait(30_001);
    shard.advance();
    assert_eq!(leased(shard.run(lease_command_for_consumer("a", 9, 3))).len(), 3, "leases that ended do not count");
    audit(&shard.tables);
}

#[test]
fn leasing_stops_at_the_limit_per_consumer() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { max_in_flight_per_consumer: Some(2), ..SettingsPatch::default() }));
    shard.run(send(&["x"; 9]));
    assert_eq!(leased(shard.run(lease_command_for_consumer("a", 9, 0))).len(), 2);
    assert_eq!(leased(shard.run(lease_command_for_consumer("a", 9, 5))), []);
    assert_eq!(leased(shard.run(lease_command_for_consumer("b", 9, 1))).len(), 1, "the smaller bound counts");
    assert_eq!(leased(shard.run(lease_command_for_consumer("b", 9, 5))).len(), 1);
    assert_eq!(shard.sizes(), (5, 4));
    assert_eq!(leased(shard.run(take(9))).len(), 5, "what is taken is held by nobody");
    audit(&shard.tables);
}

#[test]
fn one_lease_command_stops_at_its_byte_limit_but_delivers_at_least_one_item() {
    let mut shard = Shard { level: FeatureLevel::FIRST, ..Shard::with_room() };
    let large = "x".repeat(256 << 10);
    shard.run(send(&[&large, &large, &large, &large]));
    assert_eq!(ids(&shard.lease(128)), [(1, 1), (2, 1)]);
    let over = "x".repeat(800 << 10);
    shard.run(send(&[&over]));
    assert_eq!(ids(&shard.lease(128)), [(3, 1), (4, 1)]);
    assert_eq!(ids(&shard.lease(128)), [(5, 1)]);
    audit(&shard.tables);
}

#[test]
fn lease_duration_defaults_to_the_queue_setting() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { lease_ms: Some(7_000), ..SettingsPatch::default() }));
    shard.run(send(&["a", "b"]));
    let deadline = |outcome| leased(outcome)[0].deadline.0;
    assert_eq!(deadline(shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 0))), START + 7_000);
    assert_eq!(deadline(shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 9_000))), START + 9_000);
}

#[test]
fn retried_receive_returns_the_same_deliveries_while_they_are_still_leased() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a", "b", "c", "d"]));
    let first = leased(shard.run(lease_command_for_receiver(2, session(1), false, 30_000)));
    shard.run(lease_command_for_receiver(1, session(2), false, 30_000));
    shard.wait(5);
    let revision = shard.revision();
    let again = leased(shard.run(lease_command_for_receiver(2, session(1), true, 30_000)));
    assert_eq!(again, first, "same attempts, same deadlines");
    assert_eq!(shard.revision(), revision);
    shard.run(ack(&[(1, 1)]));
    assert_eq!(ids(&leased(shard.run(lease_command_for_receiver(2, session(1), true, 30_000)))), [(2, 1)]);
    shard.run(ack(&[(2, 1)]));
    assert_eq!(ids(&leased(shard.run(lease_command_for_receiver(2, session(1), true, 30_000)))), [(4, 1)]);
    assert_eq!(leased(shard.run(lease_command_for_receiver(2, session(3), true, 30_000))), []);
}

#[test]
fn retried_receive_does_not_return_an_expired_lease() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    let receiver = Receiver::Request { participant: "ann".parse().unwrap(), request_id: Bytes::from_static(b"r1") };
    let receive = || lease_command_for_receiver(1, receiver.clone(), false, 1_000);
    assert_eq!(ids(&leased(shard.run(receive()))), [(1, 1)]);
    assert_eq!(ids(&leased(shard.run(receive()))), [(1, 1)], "a request id is always looked up");
    shard.wait(1_001);
    assert_eq!(leased(shard.run(receive())), [], "over, and not yet ready again");
    shard.advance();
    assert_eq!(ids(&leased(shard.run(receive()))), [(1, 2)]);
}

#[test]
fn at_most_once_receive_deletes_items_immediately() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[
        ("a", priority(0)),
        ("b", ttl(9_000)),
        ("c", priority(5)),
        ("d", priority(0)),
    ]));
    let taken = leased(shard.run(take(3)));
    assert_eq!(ids(&taken), [(3, 1), (1, 1), (2, 1)]);
    assert!(taken.iter().all(|delivery| delivery.deadline.0 == START));
    assert_eq!(shard.sizes(), (1, 0));
    let totals = shard.view("jobs").totals;
    assert_eq!((totals.delivered, totals.acked), (3, 3));
    audit(&shard.tables);
    assert_eq!(results(shard.run(ack(&[(1, 1), (2, 1)]))), [Stale, Stale], "nobody holds it");
    shard.wait(MINUTE);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(4, 1)]);
    shard.run(nack(&[(4, 1)], None));
    assert_eq!(ids(&leased(shard.run(take(9)))), [(4, 2)], "the attempts go on");
}

#[test]
fn at_most_once_receive_ignores_the_in_flight_limit() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { max_in_flight: Some(1), ..SettingsPatch::default() }));
    shard.run(send(&["a", "b", "c"]));
    shard.lease(1);
    assert_eq!(ids(&leased(shard.run(take(9)))), [(2, 1), (3, 1)]);
}

#[test]
fn expired_item_is_not_delivered() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[("a", ttl(10)), ("b", ttl(20)), ("c", ttl(10)), ("d", priority(0))]));
    shard.wait(10);
    assert_eq!(ids(&shard.lease(2)), [(2, 1), (4, 1)], "it lives up to, not including, its end");
    assert_eq!(shard.view("jobs").totals.expired, 2);
    audit(&shard.tables);
}

#[test]
fn lease_command_that_stops_after_too_many_expired_items_wakes_consumers_to_try_again() {
    let mut shard = Shard::with_room();
    for _ in 0..3 {
        shard.run(send_with_same_options(&["short"; 100], || ttl(10)));
    }
    shard.run(send(&["long"]));
    shard.wait(10);
    let applied = shard.entry(vec![lease(1).into()]);
    assert_eq!(leased(applied.outcomes[0].clone()), []);
    assert_eq!(wakes(applied.effects), ["jobs"]);
    assert_eq!(ids(&shard.lease(1)), [(301, 1)]);
    audit(&shard.tables);
}

#[test]
fn lease_reads_only_the_items_it_delivers() {
    let mut shard = Shard::with_room();
    // Send every item with a priority, because an item with a priority is stored in a record of its own. The test
    // deletes the record of `low` to prove that the lease command does not read that record.
    shard.run(send_with_options_per_item(&[("low", priority(1)), ("high", priority(2)), ("high too", priority(2))]));
    let low = crate::keys::Keys::new(SHARD).item(ROOM, crate::keys::QueueNumber(1), 1);
    assert!(crate::TableReads::get(&shard.tables, &low).unwrap().is_some(), "the item has its own record");
    shard.tables.write(vec![(low, None)]);
    assert_eq!(ids(&shard.lease(2)), [(2, 1), (3, 1)]);
}

#[test]
fn leasing_items_of_mixed_priorities_skips_no_item() {
    let mut shard = Shard::with_room();
    for round in 0..20u8 {
        shard.run(send_with_same_options(&["x", "y"], || priority(round % 10)));
        let taken = leased(shard.run(lease_command_for_consumer(&round.to_string(), 1, 0)));
        assert_eq!(taken.len(), 1);
        if round % 2 == 0 {
            assert_eq!(results(shard.run(nack(&ids(&taken), None))), [Done]);
        }
        audit(&shard.tables);
    }
    shard.wait(MINUTE);
    shard.advance();
    let all = shard.lease(128);
    assert_eq!(all.len(), 40);
    assert!(all.is_sorted_by_key(|delivery| (std::cmp::Reverse(delivery.priority), delivery.delivery.item)));
}

#[test]
fn receive_from_a_queue_without_ready_items_writes_nothing() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.lease(1);
    let before = shard.tables.dump();
    let receive: [Operation; 3] = [lease(5), take(5), lease_command_for_consumer("other", 5, 5)];
    for operation in receive {
        assert_eq!(leased(shard.run(operation)), []);
        assert_eq!(shard.tables.dump(), before);
    }
}

#[test]
fn delivery_returned_unprocessed_does_not_count_as_an_attempt() {
    let mut shard = Shard::with_room();
    let settings = SettingsPatch { max_attempts: Some(2), backoff_ms: Some(100), ..SettingsPatch::default() };
    shard.run(make(settings));
    shard.run(send_with_options_per_item(&[("plain", priority(0)), ("special", priority(3))]));
    for attempt in 1..=5 {
        assert_eq!(ids(&shard.lease(9)), [(2, attempt), (1, attempt)], "each delivery has its own number");
        let nacking = results(shard.run(release(&[(1, attempt), (2, attempt)], None)));
        assert_eq!(nacking, [DeliveryResult::Done; 2]);
        assert_eq!(shard.sizes(), (2, 0), "it does not wait");
        assert_eq!(results(shard.run(ack(&[(1, attempt)]))), [DeliveryResult::Stale]);
        audit(&shard.tables);
    }
    shard.lease(9);
    shard.run(nack(&[(1, 6), (2, 6)], None));
    assert_eq!(shard.places("jobs"), (0, 0, 2, 0), "the first attempt that failed");
    shard.wait(100);
    shard.advance();
    shard.lease(9);
    shard.run(nack(&[(1, 7)], None));
    shard.run(release(&[(2, 7)], Some(50)));
    assert_eq!((shard.places("jobs"), shard.places("jobs.dead")), ((0, 0, 1, 0), (1, 0, 0, 0)));
    audit(&shard.tables);
}

#[test]
fn unary_receive_has_a_higher_byte_limit_than_a_stream() {
    let large = "x".repeat(64 << 10);
    for (level, of_call, of_stream) in [(FeatureLevel::FIRST, 11, 11), (FeatureLevel::LATEST, 32, 11)] {
        let mut shard = Shard { level, ..Shard::with_room() };
        for _ in 0..8 {
            shard.run(send(&[large.as_str(); 8]));
        }
        assert_eq!(shard.lease(128).len(), of_call);
        assert_eq!(leased(shard.run(stream_lease_command("worker", 128, 128))).len(), of_stream);
        audit(&shard.tables);
    }
}
