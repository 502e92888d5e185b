use conclave_types::{QueueName, Revision, Timestamp};

use super::super::audit::audit;
use super::super::harness::*;
use crate::operation::{LeaseItems, SendItems};
use crate::{EarliestDelivery, ItemOptions, Operation, Outcome, Refusal, SettingsPatch, read};

fn duplicates(outcome: &Outcome) -> &[u32] {
    match outcome {
        Outcome::Sent { duplicates, .. } => duplicates,
        other => panic!("not sent: {other:?}"),
    }
}

#[test]
fn items_are_delivered_in_the_order_they_were_sent() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(send(&["a", "b"])), sent(1, 2));
    shard.wait(3);
    assert_eq!(shard.run(send(&["c"])), sent(3, 3));
    assert_eq!(shard.sizes(), (3, 0));
    let deliveries = shard.lease(2);
    assert_eq!(ids(&deliveries), [(1, 1), (2, 1)]);
    assert_eq!(deliveries[0].item, "a");
    assert_eq!((deliveries[1].send_time.0, deliveries[1].revision), (START, Revision(2)));
    assert_eq!(deliveries[0].deadline.0, START + 3 + 30_000);
    assert_eq!(deliveries[0].sender.as_str(), "ann");
    assert_eq!(shard.sizes(), (1, 2));
    assert_eq!(ids(&shard.lease(9)), [(3, 1)]);
    assert_eq!(shard.lease(9), []);
}

#[test]
fn items_of_a_higher_priority_go_first() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[
        ("low", priority(0)),
        ("high", priority(9)),
        ("middle", priority(4)),
        ("high too", priority(9)),
    ]));
    audit(&shard.tables);
    let first = shard.lease(3);
    assert_eq!(ids(&first), [(2, 1), (4, 1), (3, 1)]);
    assert_eq!((first[0].priority, &first[0].item[..]), (9, &b"high"[..]));
    shard.run(send_with_same_options(&["late, but higher"], || priority(1)));
    assert_eq!(ids(&shard.lease(1)), [(5, 1)]);
    shard.run(nack(&[(3, 1), (4, 1)], None));
    assert_eq!(ids(&shard.lease(9)), [(4, 2), (3, 2), (1, 1)], "nacked, an item keeps its priority");
    audit(&shard.tables);
}

#[test]
fn missing_queue_is_created_only_with_the_create_flag() {
    let mut shard = Shard::with_room();
    let without_create = |mut operation: Operation| {
        match &mut operation {
            Operation::SendItems(SendItems { create, .. }) | Operation::LeaseItems(LeaseItems { create, .. }) => {
                *create = false
            }
            _ => {}
        }
        operation
    };
    for operation in [
        without_create(send(&["a"])),
        without_create(lease(1)),
        ack(&[(1, 1)]),
        nack(&[(1, 1)], None),
        reject(&[(1, 1)]),
        extend(&[(1, 1)], 1_000),
        configure(SettingsPatch::default()),
        cancel(&[1]),
        move_items(Some("other"), 9),
        move_items(None, 9),
        purge(9),
    ] {
        assert_eq!(shard.run(operation.clone()), Outcome::Refused(Refusal::QueueNotFound), "{operation:?}");
    }
    assert_eq!(shard.run(lease(1)), Outcome::Leased { deliveries: vec![], revision: Revision(2) });
    assert_eq!(shard.view("jobs").create_time.0, START);
    assert_eq!(shard.run(without_create(send(&["a"]))), sent(1, 3));
}

#[test]
fn queue_operations_in_a_deleted_room_are_refused() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.run(delete_room());
    for operation in [
        nack(&[(1, 1)], None),
        extend(&[(1, 1)], 1_000),
        make(SettingsPatch::default()),
        configure(SettingsPatch::default()),
        cancel(&[1]),
        move_items(Some("other"), 9),
        purge(9),
    ] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::RoomNotFound));
    }
}

#[test]
fn creating_a_queue_over_the_room_limit_is_refused() {
    let mut shard = Shard::with_room();
    let named = |index: u32| on(&format!("q{index:05}"), send(&["a"]));
    for first in (0..conclave_types::limits::MAX_QUEUES_PER_ROOM).step_by(250) {
        shard.entry((first..first + 250).map(|index| named(index).into()).collect());
    }
    let full = Outcome::Refused(Refusal::QueueLimit);
    assert_eq!(shard.run(named(99_999)), full);
    assert_eq!(shard.run(make(SettingsPatch::default())), full);
    let before = shard.tables.dump();
    assert_eq!(shard.run(on("q00001", move_items(Some("one-more"), 9))), full);
    assert_eq!(shard.tables.dump(), before, "what cannot go stays");
    assert!(matches!(shard.run(named(17)), Outcome::Sent { first_item: 2, .. }));

    shard.run(on("q00000", lease(1)));
    shard.run(on("q00000", reject(&[(1, 1)])));
    assert_eq!(shard.places("q00000.dead"), (1, 0, 0, 0), "dead letters always have a place");
    assert_eq!(shard.run(named(99_999)), full);

    let list = |after: Option<&str>, limit| {
        let after = after.map(|name| name.parse::<QueueName>().unwrap());
        let queues = read::list_queues(&shard.tables, SHARD, ROOM, after, limit).unwrap();
        queues.into_iter().map(|queue| (queue.name.to_string(), queue.ready)).collect::<Vec<_>>()
    };
    assert_eq!(list(Some("q00000.dead"), 1), [("q00001".to_owned(), 1)]);
    assert_eq!(list(None, 2), [("q00000".to_owned(), 0), ("q00000.dead".to_owned(), 1)]);
    assert_eq!(list(Some("q00016"), 1), [("q00017".to_owned(), 2)]);
    assert_eq!(list(Some("q09999"), 5), []);
    audit(&shard.tables);
}

#[test]
fn delayed_item_becomes_ready_when_its_delay_ends() {
    let mut shard = Shard::with_room();
    let after = |ms| ItemOptions { not_before: EarliestDelivery::After(ms), ..priority(3) };
    let at = |time| ItemOptions { not_before: EarliestDelivery::At(Timestamp(time)), ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("late", after(500)),
        ("soon", at(START + 100)),
        ("at once", after(0)),
        ("past", at(START - 1)),
    ]));
    assert_eq!(shard.places("jobs"), (2, 0, 2, 0));
    assert_eq!(shard.next_due(), Some(START + 100));
    audit(&shard.tables);
    shard.wait(99);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(3, 1), (4, 1)]);
    let revision = shard.revision();
    shard.wait(1);
    let applied = shard.entry(vec![advance(512).into()]);
    assert_eq!(wakes(applied.effects), ["jobs"]);
    assert_eq!(shard.revision(), revision + 1, "more can be received");
    assert_eq!(ids(&shard.lease(9)), [(2, 1)]);
    assert_eq!(shard.next_due(), Some(START + 500));
    shard.wait(400);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(1, 1)]);
    audit(&shard.tables);
}

#[test]
fn item_with_a_short_delay_is_not_blocked_by_a_longer_delay() {
    let mut shard = Shard::with_room();
    let after = |ms| move || ItemOptions { not_before: EarliestDelivery::After(ms), ..ItemOptions::default() };
    shard.run(send_with_same_options(&["late"], after(5_000)));
    shard.run(send_with_same_options(&["soon"], after(50)));
    shard.run(send_with_same_options(&["soon after"], after(60)));
    assert_eq!(shard.next_due(), Some(START + 50));
    shard.wait(50);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(2, 1)]);
    assert_eq!(shard.places("jobs"), (0, 1, 2, 0));
    audit(&shard.tables);
    assert_eq!(shard.next_due(), Some(START + 70), "looks follow each other at some distance");
    shard.wait(20);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(3, 1)]);
    audit(&shard.tables);
}

#[test]
fn send_with_a_duplicate_message_id_adds_no_item() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[("a", message("m1")), ("b", message("m2")), ("c", ItemOptions::default())]));
    let before = shard.revision();
    let again = shard.run(send_with_options_per_item(&[("b", message("m2")), ("a", message("m1"))]));
    assert_eq!(again, Outcome::Sent { first_item: 2, revision: Revision(before), duplicates: vec![0, 1] });
    assert_eq!((shard.revision(), shard.sizes()), (before, (3, 0)));

    let mixed = shard.run(send_with_options_per_item(&[
        ("a", message("m1")),
        ("d", message("m4")),
        ("e", ItemOptions::default()),
        ("d", message("m4")),
    ]));
    assert_eq!(mixed, Outcome::Sent { first_item: 4, revision: Revision(before + 1), duplicates: vec![0, 3] });
    let view = shard.view("jobs");
    assert_eq!((view.ready, view.totals.sent, view.totals.duplicates), (5, 5, 4));
    assert_eq!(
        shard.lease(9).iter().map(|delivery| delivery.item.clone()).collect::<Vec<_>>(),
        ["a", "b", "c", "d", "e"]
    );
    audit(&shard.tables);
}

#[test]
fn duplicate_message_id_in_the_same_queue_is_detected_even_after_the_item_was_acked() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["a"], || message("m")));
    assert_eq!(shard.run(on("other", send_with_same_options(&["a"], || message("m")))), sent(1, 3));
    shard.lease(1);
    shard.run(ack(&[(1, 1)]));
    shard.wait(MINUTE);
    shard.advance();
    let again = shard.run(send_with_same_options(&["a"], || message("m")));
    assert_eq!(again, Outcome::Sent { first_item: 1, revision: Revision(shard.revision()), duplicates: vec![0] });
    assert_eq!(shard.sizes(), (0, 0));
}

#[test]
fn message_id_expires_after_the_deduplication_window() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { deduplication_window_ms: Some(1_000), ..SettingsPatch::default() }));
    shard.run(send_with_same_options(&["a"], || message("m")));
    assert_eq!(shard.next_due(), Some(START + 1_000));
    let again = || send_with_same_options(&["again"], || message("m"));
    shard.wait(999);
    assert_eq!(duplicates(&shard.run(again())), [0]);
    shard.wait(1);
    assert_eq!(duplicates(&shard.run(again())), [0; 0], "over, though nobody removed it yet");
    audit(&shard.tables);
    shard.wait(10);
    shard.advance();
    assert_eq!(duplicates(&shard.run(again())), [0], "the window is the second one's");
    shard.wait(990);
    shard.advance();
    assert_eq!(duplicates(&shard.run(again())), [0; 0]);
    shard.run(purge(9));
    shard.wait(2_000);
    shard.advance();
    assert_eq!(shard.next_due(), None);
    audit(&shard.tables);
}

#[test]
fn zero_deduplication_window_detects_no_duplicates() {
    let mut shard = Shard::with_room();
    let window = |ms| SettingsPatch { deduplication_window_ms: Some(ms), ..SettingsPatch::default() };
    shard.run(make(window(0)));
    for _ in 0..2 {
        assert_eq!(
            duplicates(&shard.run(send_with_options_per_item(&[("a", message("m")), ("b", message("m"))]))),
            [0; 0]
        );
    }
    assert_eq!(shard.sizes(), (4, 0));
    shard.run(configure(window(1_000)));
    assert_eq!(duplicates(&shard.run(send_with_same_options(&["a"], || message("m")))), [0; 0]);
    assert_eq!(duplicates(&shard.run(send_with_same_options(&["a"], || message("m")))), [0]);
    audit(&shard.tables);
}

#[test]
fn one_timer_run_expires_only_a_limited_number_of_deduplication_ids() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { deduplication_window_ms: Some(1_000), ..SettingsPatch::default() }));
    for first in 0..3 {
        let messages: Vec<_> = (0..10).map(|index| ("x", message(&format!("{first} {index}")))).collect();
        shard.run(send_with_options_per_item(&messages));
        shard.wait(1);
    }
    shard.wait(1_000);
    assert_eq!(shard.run(advance(21)), Outcome::Advanced { more: true });
    audit(&shard.tables);
    shard.advance();
    assert_eq!(shard.next_due(), None);
    audit(&shard.tables);
}

#[test]
fn empty_send_creates_a_valid_empty_queue() {
    let mut shard = Shard::with_room();
    shard.run(send(&[]));
    audit(&shard.tables);
    assert_eq!(shard.view("jobs").ready, 0);
    assert_eq!(shard.run(on("other", send(&["a"]))), sent(1, 3));
    audit(&shard.tables);
}

#[test]
fn each_queue_change_that_watchers_see_increments_the_room_revision_once() {
    let mut shard = Shard::with_room();
    let steps: Vec<(Operation, u64)> = vec![
        (send(&["a", "b"]), 1),
        (lease(1), 1),
        (lease(0), 0),
        (ack(&[(1, 1)]), 1),
        (ack(&[(1, 1)]), 0),
        (advance(512), 0),
        (lease(9), 1),
        (lease(9), 0),
        (ack(&[(7, 1)]), 0),
        (extend(&[(2, 1)], 40_000), 0),
        (nack(&[(2, 1)], None), 1),
        (nack(&[(2, 1)], None), 0),
        (reject(&[(2, 1)]), 0),
        (configure(SettingsPatch::default()), 1),
        (make(SettingsPatch::default()), 0),
        (send_with_same_options(&["c"], || message("m")), 1),
        (send_with_same_options(&["c"], || message("m")), 0),
        (move_items(None, 9), 0),
        (move_items(Some("jobs"), 9), 0),
        (move_items(Some("other"), 1), 1),
        (cancel(&[2, 9]), 0),
        (cancel(&[3]), 1),
        (purge(9), 0),
        (send(&["d"]), 1),
        (purge(9), 1),
        (send(&["e", "f"]), 1),
        (take(9), 1),
        (take(9), 0),
        (on("other", lease(9)), 1),
        (on("other", reject(&[(1, 1)])), 1),
    ];
    for (index, (operation, step)) in steps.into_iter().enumerate() {
        let before = shard.revision();
        shard.run(operation.clone());
        assert_eq!(shard.revision() - before, step, "step {index}: {operation:?}");
        audit(&shard.tables);
    }
    shard.run(send(&["g"]));
    shard.lease(1);
    let before = shard.revision();
    shard.wait(30_001);
    shard.advance();
    assert_eq!(shard.revision() - before, 1, "leases that ended");
}

#[test]
fn several_sends_in_one_log_entry_wake_consumers_once() {
    let mut shard = Shard::with_room();
    let applied = shard.entry(vec![send(&["a"]).into(), send(&["b"]).into(), ack(&[(9, 9)]).into()]);
    assert_eq!(wakes(applied.effects), ["jobs"]);
    assert_eq!(wakes(shard.entry(vec![send(&["c"]).into()]).effects).len(), 1);
    let late = ItemOptions { not_before: EarliestDelivery::After(9), ..ItemOptions::default() };
    let mut shard = Shard::with_room();
    assert_eq!(
        wakes(shard.entry(vec![send_with_options_per_item(&[("d", late)]).into()]).effects),
        [""; 0],
        "nothing to receive yet"
    );
}

#[test]
fn leasing_fails_with_a_storage_error_if_an_item_record_is_missing() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.run(send_with_same_options(&["b"], || priority(1)));
    let (keys, queue) = (crate::keys::Keys::new(SHARD), crate::keys::QueueNumber(1));
    for missing in [keys.item(ROOM, queue, 2), keys.bodies(ROOM, queue, 1), keys.pack(ROOM, queue, 1)] {
        let mut tables = shard.tables.clone();
        tables.write(vec![(missing, None)]);
        assert!(crate::apply(SHARD, Timestamp(START), vec![lease(2).into()], &tables).is_err());
    }
}
