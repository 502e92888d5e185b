use std::future::{pending, ready};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use conclave_proto::v1::Entry;

use super::waits::MAX_KEPT_COMMITS;
use super::*;
use crate::snapshot::Reads;

/// Commits a write of `key` at the next revision.
fn commit(live: &Live, key: &str) {
    let mut records = Records::default();
    records.apply(key, Change::Written(&Entry::default()));
    records.committed(live, live.snapshot().revision + 1);
}

fn reads(key: &str) -> Reads {
    Reads { keys: [key.to_owned()].into(), ..Reads::default() }
}

fn revision(next: Pin<&mut impl Future<Output = Snapshot>>) -> Poll<u64> {
    next.poll(&mut Context::from_waker(Waker::noop())).map(|snapshot| snapshot.revision)
}

#[test]
fn commit_wakes_only_the_watchers_of_its_keys_and_their_folders() {
    let live = Live::default();
    let watchers = ["parc/a/x", "parc/a/", "parc/a/xy", "parc/b/"].map(|key| (Watcher::new(&live), key));
    let mut waits = watchers.each_ref().map(|(watcher, key)| Box::pin(watcher.next(0, reads(key), pending())));
    let mut woken = || waits.each_mut().map(|wait| revision(wait.as_mut()).is_ready());
    assert_eq!(woken(), [false; 4]);
    commit(&live, "parc/a/x");
    assert_eq!(woken(), [true, true, false, false]);
}

#[test]
fn busy_watcher_gets_each_missed_change_in_order() {
    let live = Live::default();
    let watcher = Watcher::new(&live);
    for key in ["parc/other", "parc/light", "parc/light", "parc/other"] {
        commit(&live, key);
    }
    let next = [0, 2, 3].map(|position| revision(pin!(watcher.next(position, reads("parc/light"), pending()))));
    assert_eq!(next, [Poll::Ready(2), Poll::Ready(3), Poll::Pending]);
}

#[test]
fn watcher_gets_the_latest_snapshot_after_an_overflow_an_alarm_or_a_reload() {
    let live = Live::default();
    let watcher = Watcher::new(&live);
    let last = MAX_KEPT_COMMITS as u64 + 1;
    (0..last).for_each(|_| commit(&live, "parc/other"));
    assert_eq!(revision(pin!(watcher.next(0, reads("parc/x"), pending()))), Poll::Ready(last));
    assert_eq!(revision(pin!(watcher.next(last, reads("parc/x"), ready(())))), Poll::Ready(last));

    let mut parked = pin!(watcher.next(last, reads("parc/x"), pending()));
    assert_eq!(revision(parked.as_mut()), Poll::Pending);
    Records::default().loaded(&live, 5_000);
    assert_eq!(revision(parked), Poll::Ready(5_000));
}

#[test]
fn mark_that_changed_during_its_write_is_kept() {
    let live = Live::default();
    let written = live.mark("ada", 3, |presence| presence.seen = 1);
    live.mark("ada", 3, |presence| presence.seen = 2);
    live.forget_mark("ada", &written);
    assert_eq!(live.snapshot().marks.get("ada").map(|mark| mark.seen), Some(2));
}
