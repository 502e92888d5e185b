use conclave_types::{Revision, Timestamp};

use super::super::audit::audit;
use super::super::harness::*;
use crate::{
    ChangeKind, DeadLetter, DeadLetterReason, DeliveredItem, DeliveryResult, Endings, Failure, FailureKind,
    ItemOptions, Receiver, SettingsPatch,
};

fn attempts(most: u32) -> SettingsPatch {
    SettingsPatch { max_attempts: Some(most), ..SettingsPatch::default() }
}

fn settings_with_dead_letter_queue(queue: Option<&str>) -> SettingsPatch {
    let dead_letter_queue = Some(queue.map(|name| name.parse().unwrap()));
    SettingsPatch { dead_letter_queue, ..SettingsPatch::default() }
}

/// Removes and returns the dead letters in a queue.
fn letters(shard: &mut Shard, queue: &str) -> Vec<(DeliveredItem, DeadLetter)> {
    let deliveries = leased(shard.run(on(queue, take(128))));
    deliveries.into_iter().map(|delivery| (delivery.clone(), delivery.dead.unwrap())).collect()
}

#[test]
fn item_is_dead_lettered_after_max_attempts() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(3)));
    shard.run(send_with_same_options(&["a"], || priority(7)));
    shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 1_000));
    shard.wait(10);
    shard.run(nack(&[(1, 1)], None));
    shard.run(lease_command_for_consumer("other", 1, 0));
    shard.wait(10);
    shard.run(nack(&[(1, 2)], None));
    shard.run(lease_command_for_receiver(1, Receiver::Unnamed, false, 1_000));
    shard.wait(1_001);
    let before = shard.revision();
    let applied = shard.entry(vec![advance(512).into()]);
    audit(&shard.tables);
    assert_eq!(applied.endings, Endings { leases: 1, expiries: 0, dead_lettered: 1 });
    assert_eq!(wakes(applied.effects.clone()), ["jobs.dead"]);
    let told = changes(applied.effects);
    let sizes = |name: &str, ready| ChangeKind::QueueChanged { queue: name.parse().unwrap(), ready, leased: 0 };
    assert_eq!(
        told.iter().map(|change| change.kind.clone()).collect::<Vec<_>>(),
        [sizes("jobs", 0), sizes("jobs.dead", 1)]
    );
    assert!(told.iter().all(|change| change.revision == Revision(before + 1)));

    let (totals, dead) = (shard.view("jobs").totals, shard.view("jobs.dead"));
    assert_eq!((totals.delivered, totals.failed, totals.dead), (3, 3, 1));
    assert_eq!((dead.settings.max_attempts, dead.create_time.0, dead.totals.sent), (0, START + 1_021, 1));
    let failure = |attempt, consumer: &str, time, kind| {
        let reason = if kind == FailureKind::Nacked { "not now".to_owned() } else { String::new() };
        Failure { attempt, consumer: consumer.to_owned(), time: Timestamp(START + time), kind, reason }
    };
    let letter = letters(&mut shard, "jobs.dead").remove(0);
    assert_eq!(
        letter.1,
        DeadLetter {
            queue: queue(),
            item: 1,
            time: Timestamp(START + 1_021),
            reason: DeadLetterReason::TooManyAttempts,
            attempts: 3,
            group: None,
            failures: vec![
                failure(1, "worker", 10, FailureKind::Nacked),
                failure(2, "other", 20, FailureKind::Nacked),
                failure(3, "worker", 1_021, FailureKind::LeaseEnded),
            ],
        }
    );
    let DeliveredItem { delivery, item, sender, send_time, revision, priority, .. } = letter.0;
    assert_eq!((delivery.item, delivery.attempt), (1, 1));
    assert_eq!((&item[..], sender.as_str(), send_time.0, priority), (&b"a"[..], "ann", START, 7));
    assert_eq!(revision, Revision(before + 1), "of the command that put it there");
}

#[test]
fn nack_of_the_last_attempt_moves_the_item_to_the_dead_letter_queue_immediately() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(1)));
    shard.run(send(&["a"]));
    shard.lease(1);
    let before = shard.revision();
    shard.run(nack(&[(1, 1)], Some(5_000)));
    assert_eq!(shard.revision(), before + 1);
    assert_eq!((shard.places("jobs"), shard.places("jobs.dead")), ((0, 0, 0, 0), (1, 0, 0, 0)));
    assert_eq!(letters(&mut shard, "jobs.dead")[0].1.reason, DeadLetterReason::TooManyAttempts);
}

#[test]
fn rejected_item_is_dead_lettered_regardless_of_attempts() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(0)));
    shard.run(send(&["a", "b"]));
    shard.lease(2);
    let applied = shard.entry(vec![reject(&[(2, 1), (1, 1)]).into()]);
    assert_eq!(wakes(applied.effects), ["jobs.dead"]);
    audit(&shard.tables);
    let letters = letters(&mut shard, "jobs.dead");
    assert_eq!(letters.iter().map(|letter| letter.1.item).collect::<Vec<_>>(), [2, 1], "in the order of the command");
    for (_, dead) in letters {
        assert_eq!((dead.reason, dead.attempts), (DeadLetterReason::Rejected, 1));
        let [failure] = &dead.failures[..] else { panic!("one failure") };
        assert_eq!((failure.kind, &failure.reason[..]), (FailureKind::Rejected, "no use"));
    }
}

#[test]
fn item_without_an_attempt_limit_is_always_retried_and_records_its_newest_failures() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(0)));
    shard.run(send(&["a"]));
    for attempt in 1..=20 {
        assert_eq!(ids(&shard.lease(1)), [(1, attempt)]);
        shard.run(nack(&[(1, attempt)], None));
        audit(&shard.tables);
    }
    shard.lease(1);
    shard.run(reject(&[(1, 21)]));
    let dead = letters(&mut shard, "jobs.dead").remove(0).1;
    assert_eq!(dead.attempts, 21);
    assert_eq!(dead.failures.iter().map(|failure| failure.attempt).collect::<Vec<_>>(), (14..=21).collect::<Vec<_>>());
}

#[test]
fn dead_letters_go_to_the_configured_queue() {
    let mut shard = Shard::with_room();
    shard.run(make(settings_with_dead_letter_queue(Some("graves"))));
    shard.run(send(&["a", "b"]));
    shard.lease(2);
    shard.run(reject(&[(1, 1)]));
    assert_eq!(letters(&mut shard, "graves")[0].1.queue, queue());
    shard.run(configure(settings_with_dead_letter_queue(None)));
    shard.run(reject(&[(2, 1)]));
    assert_eq!(shard.places("jobs.dead"), (1, 0, 0, 0));
    audit(&shard.tables);
}

#[test]
fn closed_or_full_queue_still_accepts_dead_letters() {
    let mut shard = Shard::with_room();
    let closed = SettingsPatch { state: Some(crate::QueueState::Closed), max_items: Some(1), ..attempts(5) };
    shard.run(on("graves", make(closed.clone())));
    shard.run(make(settings_with_dead_letter_queue(Some("graves"))));
    shard.run(send(&["a", "b"]));
    shard.lease(2);
    let applied = shard.entry(vec![reject(&[(1, 1), (2, 1)]).into()]);
    assert_eq!(wakes(applied.effects), [""; 0], "it hands out nothing");
    let graves = shard.view("graves");
    assert_eq!((graves.ready, graves.settings.max_attempts), (2, 5), "its settings stay what they are");
    audit(&shard.tables);
}

#[test]
fn long_queue_name_is_truncated_to_leave_space_for_the_dead_letter_suffix() {
    let mut shard = Shard::with_room();
    let longest = format!("{}é", "q".repeat(126));
    shard.run(on(&longest, send(&["a"])));
    shard.run(on(&longest, lease(1)));
    shard.run(on(&longest, reject(&[(1, 1)])));
    let expected = format!("{}.dead", "q".repeat(123));
    assert_eq!(shard.places(&expected), (1, 0, 0, 0));

    let own = format!("{}.dead", "q".repeat(123));
    shard.run(on(&own, lease(1)));
    let rejected = on(&own, reject(&[(1, 1)]));
    shard.run(rejected);
    assert_eq!(shard.places(&own), (1, 0, 0, 0), "a queue does not dead-letter into itself");

    let split = format!("{}é{}", "q".repeat(122), "q".repeat(4));
    shard.run(on(&split, send(&["a"])));
    shard.run(on(&split, lease(1)));
    shard.run(on(&split, reject(&[(1, 1)])));
    assert_eq!(shard.places(&format!("{}.dead", "q".repeat(122))), (1, 0, 0, 0), "cut between letters");
    audit(&shard.tables);
}

#[test]
fn dead_letter_is_not_dead_lettered_again() {
    let mut shard = Shard::with_room();
    shard.run(send_with_same_options(&["a"], || priority(3)));
    shard.lease(1);
    shard.run(reject(&[(1, 1)]));
    shard.run(on("jobs.dead", configure(attempts(2))));
    for attempt in 1..=5 {
        assert_eq!(ids(&leased(shard.run(on("jobs.dead", lease(1))))), [(1, attempt)]);
        let nacking = if attempt % 2 == 0 { nack(&[(1, attempt)], None) } else { reject(&[(1, attempt)]) };
        assert_eq!(results(shard.run(on("jobs.dead", nacking))), [DeliveryResult::Done]);
        audit(&shard.tables);
    }
    assert_eq!(shard.view("jobs.dead").totals.dead, 0);
    let letter = letters(&mut shard, "jobs.dead").remove(0);
    assert_eq!((letter.1.attempts, letter.1.queue, letter.0.priority), (1, queue(), 3), "its dead-letter record stays");
}

#[test]
fn item_sent_directly_to_a_dead_letter_queue_can_be_dead_lettered() {
    let mut shard = Shard::with_room();
    shard.run(on("jobs.dead", send(&["ordinary"])));
    shard.run(on("jobs.dead", lease(1)));
    shard.run(on("jobs.dead", reject(&[(1, 1)])));
    assert_eq!(letters(&mut shard, "jobs.dead.dead")[0].1.queue.as_str(), "jobs.dead");
    audit(&shard.tables);
}

#[test]
fn dead_letters_expire_after_the_retention_time_of_the_dead_letter_queue() {
    let mut shard = Shard::with_room();
    shard.run(on("jobs.dead", make(SettingsPatch { retention_ms: Some(Some(500)), ..SettingsPatch::default() })));
    shard.run(send_with_same_options(&["a"], || ItemOptions { ttl_ms: Some(100), ..group("g") }));
    shard.lease(1);
    shard.wait(50);
    shard.run(reject(&[(1, 1)]));
    audit(&shard.tables);
    shard.wait(499);
    shard.advance();
    assert_eq!(shard.places("jobs.dead"), (1, 0, 0, 0), "its own time to live ended when it was dead-lettered");
    shard.wait(1);
    shard.advance();
    assert_eq!(shard.places("jobs.dead"), (0, 0, 0, 0));
    assert_eq!(shard.view("jobs.dead").totals.expired, 1);
    audit(&shard.tables);
}

#[test]
fn dead_lettering_many_items_in_one_command_creates_the_dead_letter_queue_once() {
    let mut shard = Shard::with_room();
    shard.run(make(attempts(1)));
    shard.run(send(&["x"; 100]));
    shard.lease_to_separate_consumers(100);
    shard.wait(30_001);
    let applied = shard.entry(vec![advance(512).into()]);
    assert_eq!(wakes(applied.effects), ["jobs.dead"]);
    assert_eq!(shard.places("jobs.dead"), (100, 0, 0, 0));
    let letters = letters(&mut shard, "jobs.dead");
    assert!(letters.iter().zip(1..).all(|(letter, number)| letter.1.item == number), "in their order");
    audit(&shard.tables);
}
