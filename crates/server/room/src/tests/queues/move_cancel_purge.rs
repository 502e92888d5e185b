use conclave_types::{FeatureLevel, Revision};

use super::super::audit::audit;
use super::super::harness::*;
use crate::{
    CancelResult, EarliestDelivery, ItemOptions, Operation, Outcome, Overflow, QueueState, Receiver, Refusal,
    SettingsPatch,
};

use CancelResult::{Cancelled, Gone, InFlight};

fn moved(moved: u64, left: u64, revision: u64) -> Outcome {
    Outcome::ItemsMoved { moved, left, revision: Revision(revision) }
}

fn purged(purged: u64, left: u64, revision: u64) -> Outcome {
    Outcome::ItemsPurged { purged, left, revision: Revision(revision) }
}

#[test]
fn cancel_removes_waiting_items_but_not_leased_items() {
    let mut shard = Shard::with_room();
    let late = ItemOptions { not_before: EarliestDelivery::After(500), ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("held", priority(9)),
        ("ready", priority(4)),
        ("late", late),
        ("head", group("g")),
        ("behind", group("g")),
        ("stays", priority(4)),
    ]));
    shard.lease(1);
    let outcome = shard.run(cancel(&[1, 2, 3, 5, 4, 2, 7, 0]));
    let results = vec![InFlight, Cancelled, Cancelled, Cancelled, Cancelled, Gone, Gone, Gone];
    assert_eq!(outcome, Outcome::ItemsCancelled { results, revision: Revision(4) });
    assert_eq!(shard.places("jobs"), (1, 1, 0, 0));
    assert_eq!(shard.view("jobs").totals.removed, 4);
    audit(&shard.tables);
    shard.wait(500);
    shard.advance();
    assert_eq!(ids(&shard.lease(9)), [(6, 1)]);
}

#[test]
fn cancelling_only_leased_or_missing_items_changes_nothing() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    shard.lease(1);
    let before = shard.tables.dump();
    let outcome = shard.run(cancel(&[1, 2]));
    assert_eq!(outcome, Outcome::ItemsCancelled { results: vec![InFlight, Gone], revision: Revision(3) });
    assert_eq!(shard.tables.dump(), before);
}

#[test]
fn move_appends_ready_items_to_the_destination_queue() {
    let mut shard = Shard::with_room();
    shard.run(on("other", send(&["before"])));
    shard.run(send_with_options_per_item(&[
        ("a", priority(0)),
        ("b", priority(9)),
        ("c", ttl(1_000)),
        ("d", priority(0)),
    ]));
    shard.lease(1);
    shard.run(nack(&[(2, 1)], None));
    shard.wait(5);
    let applied = shard.entry(vec![move_items(Some("other"), 3).into()]);
    assert_eq!(applied.outcomes, [moved(3, 1, 6)]);
    assert_eq!(wakes(applied.effects.clone()), ["other"]);
    assert!(changes(applied.effects).iter().all(|change| change.revision == Revision(6)));
    audit(&shard.tables);
    assert_eq!((shard.view("jobs").totals.removed, shard.view("other").totals.sent), (3, 4));

    let got = leased(shard.run(on("other", lease(9))));
    let bodies: Vec<_> = got.iter().map(|delivery| (&delivery.item[..], delivery.delivery.item)).collect();
    assert_eq!(bodies, [(&b"b"[..], 2), (b"before", 1), (b"a", 3), (b"c", 4)]);
    assert_eq!(got[0].delivery.attempt, 1, "attempts are counted anew");
    assert_eq!((got[0].send_time.0, got[0].revision), (START, Revision(6)));
    shard.run(on("other", nack(&[(4, 1)], None)));
    shard.wait(995);
    shard.advance();
    assert_eq!(shard.view("other").totals.expired, 1, "its time to live goes on");
    assert_eq!(ids(&shard.lease(9)), [(4, 1)]);
    audit(&shard.tables);
}

#[test]
fn move_creates_a_missing_destination_queue() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    assert_eq!(shard.run(move_items(Some("new"), 9)), moved(1, 0, 3));
    assert_eq!(shard.places("new"), (1, 0, 0, 0));
    assert_eq!(shard.run(move_items(Some("newer"), 9)), moved(0, 0, 3));
    let queues = crate::read::list_queues(&shard.tables, SHARD, ROOM, None, 9).unwrap();
    assert_eq!(queues.len(), 2, "none is made for nothing");
    audit(&shard.tables);
}

#[test]
fn move_to_the_same_queue_is_refused() {
    let mut shard = Shard::with_room();
    shard.run(send(&["a"]));
    assert_eq!(shard.run(move_items(Some("jobs"), 9)), Outcome::Refused(Refusal::SameQueue));
    assert_eq!(shard.run(on("none", move_items(Some("none"), 9))), Outcome::Refused(Refusal::SameQueue));
}

#[test]
fn move_obeys_the_limits_and_state_of_the_destination_queue() {
    let mut shard = Shard::with_room();
    let two = SettingsPatch { max_items: Some(2), ..SettingsPatch::default() };
    shard.run(on("other", make(two)));
    shard.run(on("other", send(&["before"])));
    shard.run(send(&["a", "b"]));
    let before = shard.tables.dump();
    assert_eq!(shard.run(move_items(Some("other"), 2)), Outcome::Refused(Refusal::QueueFull));
    assert_eq!(shard.tables.dump(), before, "all or none");

    let closed = SettingsPatch { state: Some(QueueState::Closed), ..SettingsPatch::default() };
    shard.run(on("other", configure(closed)));
    assert_eq!(shard.run(move_items(Some("other"), 1)), Outcome::Refused(Refusal::QueueClosed));

    let drops = SettingsPatch {
        state: Some(QueueState::Active),
        overflow: Some(Overflow::DropOldest),
        ..SettingsPatch::default()
    };
    shard.run(on("other", configure(drops)));
    let outcome = shard.run(move_items(Some("other"), 2));
    assert!(matches!(outcome, Outcome::ItemsMoved { moved: 2, left: 0, .. }), "{outcome:?}");
    let other = shard.view("other");
    assert_eq!((other.ready, other.totals.dropped), (2, 1));
    audit(&shard.tables);
}

#[test]
fn move_preserves_the_order_of_a_group() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["1", "2", "3"], || group("g")));
    assert_eq!(shard.run(move_items(Some("other"), 9)), moved(1, 2, 3), "the next is ready once the head has gone");
    assert_eq!(shard.run(move_items(Some("other"), 9)), moved(1, 1, 4));
    audit(&shard.tables);
    assert_eq!(shard.places("other"), (1, 0, 0, 1));
    assert_eq!(shard.run(move_items(Some("other"), 9)), moved(1, 0, 5));
    for body in ["1", "2", "3"] {
        let got = leased(shard.run(on("other", lease(9))));
        assert_eq!((got.len(), &got[0].item[..]), (1, body.as_bytes()));
        shard.run(on("other", ack(&ids(&got))));
    }
    audit(&shard.tables);
}

#[test]
fn one_move_command_stops_at_its_byte_limit() {
    let mut shard = Shard::with_room();
    let large = "x".repeat(300 << 10);
    for _ in 0..5 {
        shard.run(send(&[&large]));
    }
    shard.run(send(&[&"y".repeat(2 << 20)]));
    assert_eq!(shard.run(move_items(Some("other"), 99)), moved(3, 3, 8));
    assert_eq!(shard.run(move_items(Some("other"), 99)), moved(2, 1, 9));
    assert_eq!(shard.run(move_items(Some("other"), 99)), moved(1, 0, 10), "one always goes");
    audit(&shard.tables);
}

#[test]
fn redrive_returns_dead_letters_to_their_original_queues() {
    let mut shard = Shard::with_room();
    let graves =
        || SettingsPatch { dead_letter_queue: Some(Some("graves".parse().unwrap())), ..SettingsPatch::default() };
    for name in ["jobs", "other"] {
        shard.run(on(name, make(graves())));
        shard.run(on(
            name,
            send_with_options_per_item(&[("a", ItemOptions { priority: 6, ..group("g") }), ("b", group("g"))]),
        ));
        shard.run(on(name, lease(1)));
        shard.run(on(name, reject(&[(1, 1)])));
    }
    shard.run(on("graves", send(&["ordinary"])));
    assert_eq!(shard.places("graves"), (3, 0, 0, 0));
    let before = shard.revision();
    let applied = shard.entry(vec![on("graves", move_items(None, 9)).into()]);
    assert_eq!(applied.outcomes, [moved(2, 1, before + 1)], "what never died stays");
    let told: Vec<_> = changes(applied.effects).iter().map(|change| change.revision.0).collect();
    assert_eq!(told, [before + 1; 3]);
    audit(&shard.tables);
    for name in ["jobs", "other"] {
        assert_eq!(shard.places(name), (1, 0, 0, 1), "behind the others of its group");
        shard.run(on(name, lease(9)));
        shard.run(on(name, ack(&[(2, 1)])));
        let back = leased(shard.run(on(name, lease(9)))).remove(0);
        assert_eq!((&back.item[..], back.priority, back.group.as_deref()), (&b"a"[..], 6, Some(&b"g"[..])));
        assert_eq!((back.delivery.item, back.delivery.attempt, back.dead), (1, 2, None));
        shard.run(on(name, reject(&[(1, 2)])));
    }
    assert_eq!(shard.places("graves"), (3, 0, 0, 0), "it can die once more");
    audit(&shard.tables);
}

#[test]
fn redrive_skips_items_that_are_not_dead_letters() {
    let mut shard = Shard::with_room();
    shard.run(on("jobs.dead", send_with_same_options(&["ordinary"; 5], || priority(9))));
    shard.run(send(&["a", "b"]));
    shard.lease(2);
    shard.run(reject(&[(1, 1), (2, 1)]));
    let before = shard.revision();
    assert_eq!(shard.run(on("jobs.dead", move_items(None, 1))), moved(1, 6, before + 1));
    assert_eq!(shard.run(on("jobs.dead", move_items(None, 9))), moved(1, 5, before + 2));
    assert_eq!(ids(&shard.lease(9)), [(1, 2), (2, 2)]);
    assert_eq!(shard.run(on("jobs.dead", move_items(None, 9))), moved(0, 5, before + 3));
    audit(&shard.tables);
}

#[test]
fn redrive_skips_dead_letters_whose_original_queue_is_closed_or_full() {
    let mut shard = Shard::with_room();
    for name in ["closed", "full", "open"] {
        let graves = Some(Some("graves".parse().unwrap()));
        shard.run(on(name, make(SettingsPatch { dead_letter_queue: graves, ..SettingsPatch::default() })));
        shard.run(on(name, send(&[name, name])));
        shard.run(on(name, lease(1)));
        shard.run(on(name, reject(&[(1, 1)])));
    }
    let state = |state| SettingsPatch { state: Some(state), ..SettingsPatch::default() };
    let most = |most| SettingsPatch {
        max_items: Some(most),
        overflow: Some(Overflow::DropOldest),
        ..SettingsPatch::default()
    };
    shard.run(on("closed", configure(state(QueueState::Closed))));
    shard.run(on("full", configure(most(1))));
    let before = shard.revision();
    assert_eq!(shard.run(on("graves", move_items(None, 1))), moved(1, 2, before + 1));
    assert_eq!((shard.places("open"), shard.places("full")), ((2, 0, 0, 0), (1, 0, 0, 0)));
    let tables = shard.tables.dump();
    let refused = shard.run(on("graves", move_items(None, 9)));
    assert_eq!(refused, Outcome::Refused(Refusal::QueueClosed), "nothing moved for that reason");
    assert_eq!(shard.tables.dump(), tables, "and nothing was dropped");
    shard.run(on("closed", configure(state(QueueState::Active))));
    shard.run(on("full", configure(most(2))));
    assert_eq!(shard.run(on("graves", move_items(None, 9))), moved(2, 0, before + 4));
    audit(&shard.tables);
}

#[test]
fn moved_item_expires_at_the_latest_when_the_destination_queues_retention_ends() {
    let mut shard = Shard::with_room();
    shard.run(on("other", make(SettingsPatch { retention_ms: Some(Some(500)), ..SettingsPatch::default() })));
    shard.run(send_with_options_per_item(&[("for ever", priority(0)), ("short", ttl(100)), ("long", ttl(9_000))]));
    shard.run(move_items(Some("other"), 9));
    for (wait, left) in [(99, 3), (1, 2), (399, 2), (1, 0)] {
        shard.wait(wait);
        shard.advance();
        assert_eq!(shard.places("other"), (left, 0, 0, 0));
        audit(&shard.tables);
    }
}

#[test]
fn message_id_of_a_cancelled_item_can_be_reused() {
    let mut shard = Shard::with_room();
    shard.run(send_with_options_per_item(&[
        ("a", message("m")),
        ("b", message("n")),
        ("c", ItemOptions { priority: 3, ..message("o") }),
    ]));
    shard.wait(5);
    shard.run(cancel(&[1, 3]));
    audit(&shard.tables);
    let again = shard.run(send_with_options_per_item(&[("a", message("m")), ("b", message("n")), ("c", message("o"))]));
    assert_eq!(again, Outcome::Sent { first_item: 4, revision: Revision(4), duplicates: vec![1] });
    audit(&shard.tables);
    shard.wait(20 * MINUTE);
    shard.advance();
    assert_eq!(shard.next_due(), None);
}

#[test]
fn message_ids_of_purged_items_can_be_reused_from_feature_level_2_on() {
    let late = ItemOptions { not_before: EarliestDelivery::After(60_000), ..message("late") };
    let all = [
        ("held", message("held")),
        ("plain", message("plain")),
        ("urgent", ItemOptions { priority: 3, ..message("urgent") }),
        ("late", late),
        ("head", ItemOptions { group: group("g").group, ..message("head") }),
        ("behind", ItemOptions { group: group("g").group, ..message("behind") }),
    ];
    for (level, still_known) in [(FeatureLevel::LATEST, vec![0]), (FeatureLevel::FIRST, (0..6).collect())] {
        let mut shard = Shard::with_room();
        shard.level = level;
        shard.run(send_with_options_per_item(&all[..1]));
        shard.lease(1);
        shard.wait(5);
        shard.run(send_with_options_per_item(&all[1..]));
        while !matches!(shard.run(purge(1_000)), Outcome::ItemsPurged { left: 0, .. }) {}
        audit(&shard.tables);
        let Outcome::Sent { duplicates, .. } = shard.run(send_with_options_per_item(&all)) else { panic!("not sent") };
        assert_eq!(duplicates, still_known, "level {level}");
        audit(&shard.tables);
    }
}

#[test]
fn dead_letter_moved_back_to_its_queue_gets_a_new_expiry_time() {
    let mut shard = Shard::with_room();
    shard.run(make(SettingsPatch { retention_ms: Some(Some(700)), ..SettingsPatch::default() }));
    shard.run(send_with_same_options(&["a"], || ttl(100)));
    shard.lease(1);
    shard.run(reject(&[(1, 1)]));
    shard.wait(5_000);
    shard.advance();
    shard.run(on("jobs.dead", move_items(None, 9)));
    shard.wait(699);
    shard.advance();
    assert_eq!(shard.sizes(), (1, 0));
    shard.wait(1);
    shard.advance();
    assert_eq!(shard.sizes(), (0, 0));
    audit(&shard.tables);
}

#[test]
fn move_skips_leased_and_delayed_items() {
    let mut shard = Shard::with_room();
    let late = ItemOptions { not_before: EarliestDelivery::After(500), ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("held", priority(9)),
        ("late", late),
        ("head", group("g")),
        ("behind", group("g")),
    ]));
    shard.lease(1);
    assert_eq!(shard.run(move_items(Some("other"), 9)), moved(1, 1, 4));
    assert_eq!(shard.places("jobs"), (1, 1, 1, 0));
    assert_eq!(shard.run(move_items(None, 9)), moved(0, 1, 4), "no dead letter is here");
    audit(&shard.tables);
}

#[test]
fn purge_discards_waiting_items_and_keeps_leased_items() {
    let mut shard = Shard::with_room();
    let late = ItemOptions { not_before: EarliestDelivery::After(500), ..ItemOptions::default() };
    shard.run(send_with_options_per_item(&[
        ("held", group("g")),
        ("behind", group("g")),
        ("behind too", group("g")),
        ("ready", ttl(9_000)),
        ("high", priority(9)),
        ("late", late),
    ]));
    let receive = |shard: &mut Shard| shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 30_000));
    receive(&mut shard);
    receive(&mut shard);
    assert_eq!(shard.places("jobs"), (1, 2, 1, 2));
    let mut left = 4;
    for revision in 5.. {
        let Outcome::ItemsPurged { purged, left: now_left, revision: at } = shard.run(purge(2)) else { panic!() };
        assert!((1..=2).contains(&purged) && now_left == left - purged && at.0 == revision);
        audit(&shard.tables);
        left = now_left;
        if left == 0 {
            break;
        }
    }
    assert_eq!(shard.places("jobs"), (0, 2, 0, 0));
    assert_eq!(shard.view("jobs").totals.removed, 4);
    let before = shard.tables.dump();
    assert_eq!(shard.run(purge(9)), purged(0, 0, shard.revision()));
    assert_eq!(shard.tables.dump(), before);
    shard.run(nack(&[(1, 1), (5, 1)], None));
    assert_eq!(ids(&shard.lease(9)), [(5, 2), (1, 2)]);
}

#[test]
fn one_purge_discards_a_bounded_number_of_bytes() {
    let mut shard = Shard::with_room();
    let large = "x".repeat(1 << 20);
    for _ in 0..6 {
        shard.run(send(&[&large]));
    }
    assert_eq!(shard.run(purge(1_000)), purged(4, 2, 8));
    assert_eq!(shard.run(purge(1_000)), purged(2, 0, 9));
    audit(&shard.tables);
}

#[test]
fn purge_of_prioritized_or_delayed_items_stops_at_its_byte_limit() {
    let large = "x".repeat(1 << 20);
    let late = ItemOptions { not_before: EarliestDelivery::After(500), ..ItemOptions::default() };
    for options in [priority(3), late] {
        let mut shard = Shard::with_room();
        for _ in 0..6 {
            shard.run(send_with_options_per_item(&[(&large, options.clone())]));
        }
        assert_eq!(shard.run(purge(1_000)), purged(4, 2, 8));
        audit(&shard.tables);
    }
}

#[test]
fn purge_does_not_read_items_beyond_its_byte_limit() {
    let mut shard = Shard::with_room();
    let large = "x".repeat(1 << 20);
    for id in ["a", "b", "c", "d", "e", "f"] {
        shard.run(send_with_options_per_item(&[(&large, ItemOptions { priority: 3, ..message(id) })]));
    }
    let last = crate::keys::Keys::new(SHARD).item(ROOM, crate::keys::QueueNumber(1), 6);
    shard.tables.write(vec![(last, None)]);
    assert_eq!(shard.run(purge(1_000)), purged(4, 2, 8));
}

#[test]
fn purging_the_items_of_a_group_wakes_no_consumer() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["a", "b", "c"], || group("g")));
    let mut effects = Vec::new();
    let steps: [Operation; 3] = [purge(1), purge(9), purge(9)];
    for operation in steps {
        effects.extend(wakes(shard.entry(vec![operation.into()]).effects));
        audit(&shard.tables);
    }
    assert_eq!((shard.places("jobs"), effects), ((0, 0, 0, 0), vec![]));
    shard.run(send_with_same_options(&["d"], || group("g")));
    assert_eq!(ids(&shard.lease(9)), [(4, 1)]);
}
