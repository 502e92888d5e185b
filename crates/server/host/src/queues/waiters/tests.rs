use super::*;
use conclave_types::{RoomNumber, Slot};
use futures::FutureExt;

fn room() -> RoomUid {
    RoomUid { slot: Slot(1), number: RoomNumber(1) }
}

fn queue() -> QueueName {
    "jobs".parse().expect("a valid name")
}

fn is_woken(place: &mut WaitListEntry<'_>) -> bool {
    place.woken().now_or_never().is_some()
}

#[test]
fn the_first_waiter_is_woken_first() {
    let waiters = Waiters::default();
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    assert!(!is_woken(&mut second));
    assert!(is_woken(&mut first));
}

#[test]
fn send_is_announced_once_and_only_to_the_first_waiter() {
    let waiters = Waiters::default();
    assert!(!waiters.announce_send(room(), &queue(), 3));
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    assert!(!waiters.announce_send(room(), &"other".parse().unwrap(), 3));
    assert!(waiters.announce_send(room(), &queue(), 3));
    assert!(is_woken(&mut first) && !is_woken(&mut second));
    assert_eq!([first.take_announced_items(), first.take_announced_items()], [3, 0]);
}

#[test]
fn wakeup_that_was_taken_is_not_passed_on_if_the_queue_is_empty() {
    let waiters = Waiters::default();
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    first.take_pending_wakeup();
    first.record_queue_found_empty();
    drop(first);
    assert!(!is_woken(&mut second));
}

#[test]
fn waiter_that_finds_no_items_keeps_its_position() {
    let waiters = Waiters::default();
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut first));
    first.record_queue_found_empty();
    waiters.wake_first_waiter(room(), &queue());
    assert!(!is_woken(&mut second));
    assert!(is_woken(&mut first));
}

#[test]
fn wakeup_skips_a_waiter_that_left_and_reaches_the_next() {
    let waiters = Waiters::default();
    drop(waiters.join(room(), &queue()));
    let mut second = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut second));
}

#[test]
fn woken_waiter_that_leaves_wakes_the_next_waiter() {
    let waiters = Waiters::default();
    let unaware = waiters.join(room(), &queue());
    let mut aware = waiters.join(room(), &queue());
    let mut last = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    drop(unaware);
    assert!(is_woken(&mut aware));
    drop(aware);
    assert!(is_woken(&mut last));
}

#[test]
fn wakeup_is_not_passed_on_when_the_queue_is_empty() {
    let waiters = Waiters::default();
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut first));
    first.record_queue_found_empty();
    drop(first);
    assert!(!is_woken(&mut second));
}

#[test]
fn next_waiter_is_woken_when_items_remain() {
    let waiters = Waiters::default();
    let mut first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    first.wake_next_waiter_on_drop();
    drop(first);
    assert!(is_woken(&mut second));
}

#[test]
fn waiter_that_cannot_take_items_wakes_the_next_waiter_and_keeps_its_position() {
    let waiters = Waiters::default();
    let mut places = [0, 1, 2].map(|_| waiters.join(room(), &queue()));
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut places[0]));
    places[0].forward_wakeup();
    assert!(is_woken(&mut places[1]));
    places[1].forward_wakeup();
    assert!(is_woken(&mut places[2]));
    places[2].forward_wakeup();
    assert!(!places.iter_mut().any(is_woken), "no waiter is behind the last one");
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut places[0]));
}

#[test]
fn consumer_at_its_delivery_limit_is_woken_when_one_of_its_deliveries_ends() {
    let waiters = Waiters::default();
    let mut full = waiters.watch_for_free_delivery_slot(room(), &queue(), "worker");
    assert!(full.freed().now_or_never().is_none());
    waiters.wake_consumer_with_free_delivery_slot(room(), queue(), "another".into());
    assert!(full.freed().now_or_never().is_none());
    waiters.wake_consumer_with_free_delivery_slot(room(), queue(), "worker".into());
    assert!(full.freed().now_or_never().is_some());
    drop(full);
    assert!(waiters.full.lock().is_empty(), "nothing is kept for who is gone");
    let mut early = waiters.watch_for_free_delivery_slot(room(), &queue(), "worker");
    waiters.wake_consumer_with_free_delivery_slot(room(), queue(), "worker".into());
    assert!(early.freed().now_or_never().is_some(), "what came between the look and the wait is not missed");
}

#[test]
fn deleting_a_room_wakes_all_its_waiters() {
    let waiters = Waiters::default();
    let elsewhere = RoomUid { number: RoomNumber(2), ..room() };
    let mut places = [waiters.join(room(), &queue()), waiters.join(room(), &queue())];
    let mut other = waiters.join(elsewhere, &queue());
    let mut full = waiters.watch_for_free_delivery_slot(room(), &queue(), "worker");
    waiters.wake_all_waiters_of_room(room());
    assert!(places.iter_mut().all(is_woken));
    assert!(full.freed().now_or_never().is_some());
    assert!(!is_woken(&mut other));
}

#[test]
fn raising_the_delivery_limit_wakes_only_full_consumers_but_deleting_the_queue_wakes_all() {
    let waiters = Waiters::default();
    let other: QueueName = "other".parse().expect("a valid name");
    let mut places = [waiters.join(room(), &queue()), waiters.join(room(), &queue())];
    let mut full = ["one", "two"].map(|consumer| waiters.watch_for_free_delivery_slot(room(), &queue(), consumer));
    let (mut elsewhere, mut full_elsewhere) =
        (waiters.join(room(), &other), waiters.watch_for_free_delivery_slot(room(), &other, "one"));
    waiters.wake_consumers_at_delivery_limit(room(), &queue());
    assert!(full.iter_mut().all(|full| full.freed().now_or_never().is_some()));
    assert!(!places.iter_mut().any(is_woken));
    waiters.wake_all_waiters_of_queue(room(), &queue());
    assert!(places.iter_mut().all(is_woken));
    assert!(!is_woken(&mut elsewhere) && full_elsewhere.freed().now_or_never().is_none());
}

#[test]
fn waiter_that_leaves_without_checking_the_queue_wakes_the_next() {
    let waiters = Waiters::default();
    let first = waiters.join(room(), &queue());
    let mut second = waiters.join(room(), &queue());
    assert!(first.is_alone && !second.is_alone);
    assert!(!is_woken(&mut second));
    // The first waiter leaves without checking the queue. A real consumer does so when it already holds its maximum
    // number of deliveries.
    drop(first);
    assert!(is_woken(&mut second));
}

#[test]
fn wait_list_is_removed_when_its_last_waiter_leaves() {
    let waiters = Waiters::default();
    drop(waiters.join(room(), &queue()));
    assert!(waiters.queues.lock().is_empty());
}

#[test]
fn waiter_is_counted_once_however_often_it_is_woken() {
    let waiters = Waiters::default();
    let mut place = waiters.join(room(), &queue());
    let full = waiters.watch_for_free_delivery_slot(room(), &queue(), "worker");
    waiters.wake_first_waiter(room(), &queue());
    assert!(is_woken(&mut place));
    assert_eq!(waiters.counts(), (1, 1));
    drop((place, full));
    assert_eq!(waiters.counts(), (0, 0));
}
