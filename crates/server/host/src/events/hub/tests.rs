//! Tests which listeners receive a published event, and what happens when a listener falls behind.

use conclave_proto::v1;
use conclave_types::{RoomNumber, Slot};
use futures::FutureExt;
use tokio::time::Instant;

use super::*;

const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };

fn event(revision: u64, origin: Option<SessionId>, audience: Audience) -> Arc<PublishedEvent> {
    let event = EncodedEvent::of(&v1::Event { revision, participant: "x".repeat(100), ..Default::default() });
    let revision = Revision(revision);
    Arc::new(PublishedEvent {
        revision,
        commit_revision: Revision(0),
        origin,
        audience,
        about: EventSubject::Messages,
        ends_channel: false,
        event,
    })
}

fn revisions(listening: &mut ListenerHandle) -> (Taken, Vec<u64>) {
    let mut taken = Vec::new();
    let found = listening.take(1 << 20, |_| true, &mut taken);
    (found, taken.iter().map(|event| event.revision.0).collect())
}

#[test]
fn listener_receives_only_events_published_after_it_joined() {
    let hub = Hub::default();
    assert_eq!(hub.publish(ROOM, Channel::Messages, [event(1, None, Audience::All)]), 0);
    let mut listening = hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    assert_eq!(revisions(&mut listening), (Taken::Nothing, vec![]));
    assert_eq!(hub.publish(ROOM, Channel::Messages, [2, 3].map(|n| event(n, None, Audience::All))), 1);
    assert!(listening.is_pending());
    assert_eq!(revisions(&mut listening), (Taken::Some, vec![2, 3]));
    assert_eq!(revisions(&mut listening), (Taken::Nothing, vec![]));
    drop(listening);
    assert!(!hub.has_listeners(ROOM, Channel::Messages));
}

#[test]
fn event_is_released_once_every_listener_has_read_it() {
    let hub = Hub::default();
    let [mut fast, mut slow] = [(); 2].map(|()| hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default()));
    let publish = |revision| {
        let event = event(revision, None, Audience::All);
        hub.publish(ROOM, Channel::Messages, [event.clone()]);
        Arc::downgrade(&event)
    };
    let first = publish(1);
    assert_eq!(revisions(&mut fast).1, [1]);
    publish(2);
    assert_eq!(revisions(&mut slow), (Taken::Some, vec![1, 2]));
    publish(3);
    assert_eq!(first.strong_count(), 0);
    assert_eq!(revisions(&mut fast), (Taken::Some, vec![2, 3]));
    assert_eq!(revisions(&mut slow), (Taken::Some, vec![3]));
    publish(4);
    assert_eq!(slow.state.ring.lock().bytes, event(4, None, Audience::All).event.len());
}

#[test]
fn session_does_not_receive_its_own_events() {
    let hub = Hub::default();
    let session = SessionId([1; 16]);
    let mut own = hub.join(ROOM, Channel::Messages, Listener::Session(session), Arc::default());
    let other = Listener::Session(SessionId([2; 16]));
    let mut other = hub.join(ROOM, Channel::Messages, other, Arc::default());
    assert_eq!(hub.publish(ROOM, Channel::Messages, [event(1, Some(session), Audience::All)]), 1);
    assert!(revisions(&mut own).1.is_empty());
    assert_eq!(revisions(&mut other).1, [1]);
}

#[test]
fn addressed_event_reaches_only_its_recipients() {
    let hub = Hub::default();
    let (session, uid) = (SessionId([1; 16]), ParticipantUid([9; 16]));
    let mut named = hub.join(ROOM, Channel::Ephemeral, Listener::Session(session), Arc::default());
    let mut plain = hub.join(ROOM, Channel::Ephemeral, Listener::Participant(uid), Arc::default());
    let mut anybody = hub.join(ROOM, Channel::Ephemeral, Listener::Anonymous, Arc::default());
    let by_session = Holder { uid: ParticipantUid([3; 16]), session: Some(session) };
    let both = Audience::Only([by_session, Holder { uid, session: None }].into());
    assert_eq!(hub.publish(ROOM, Channel::Ephemeral, [event(0, None, both)]), 2);
    assert_eq!(revisions(&mut named).1.len(), 1);
    assert_eq!(revisions(&mut plain).1.len(), 1);
    assert_eq!(revisions(&mut anybody).1.len(), 0);
}

#[test]
fn listener_that_missed_evicted_events_is_told_so_and_continues_with_the_next_new_event() {
    let hub = Hub::default();
    let mut slow = hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    let count = RING_EVENTS as u64 + 10;
    for revision in 1..=count {
        hub.publish(ROOM, Channel::Messages, [event(revision, None, Audience::All)]);
    }
    assert_eq!(revisions(&mut slow), (Taken::Behind { dropped: 0 }, vec![]), "storage has it all");
    hub.publish(ROOM, Channel::Messages, [event(count + 1, None, Audience::All)]);
    assert_eq!(revisions(&mut slow), (Taken::Some, vec![count + 1]));
}

#[test]
fn slow_listener_counts_only_lost_events_that_were_meant_for_it() {
    const EACH: usize = 10;
    let hub = Hub::default();
    let session = |number| SessionId([number; 16]);
    let join = |number| hub.join(ROOM, Channel::Ephemeral, Listener::Session(session(number)), Arc::default());
    let (mut author, mut named, mut other, mut quick) = (join(1), join(2), join(3), join(4));
    let only =
        |number| Audience::Only([Holder { uid: ParticipantUid([9; 16]), session: Some(session(number)) }].into());
    let say = |audience: &dyn Fn() -> Audience| {
        hub.publish(ROOM, Channel::Ephemeral, (0..EACH).map(|_| event(0, Some(session(1)), audience())));
    };
    say(&|| Audience::All);
    assert_eq!(revisions(&mut quick).1.len(), EACH);
    say(&|| only(2));
    // Fill the ring buffer with durable events, which evict all the ephemeral events above. The durable events never
    // count as dropped, because listeners can read them from storage.
    hub.publish(ROOM, Channel::Ephemeral, (1..=RING_EVENTS as u64).map(|n| event(n, None, Audience::All)));
    // Publish more ephemeral events. They are not evicted, but the slow listeners still lose them: a listener that fell
    // behind skips all events in the ring buffer.
    say(&|| Audience::All);
    let behind = |listening: &mut ListenerHandle| match revisions(listening) {
        (Taken::Behind { dropped }, _) => dropped as usize / EACH,
        other => panic!("{other:?}"),
    };
    assert_eq!([&mut author, &mut named, &mut other, &mut quick].map(behind), [0, 3, 2, 1]);
    say(&|| Audience::All);
    assert_eq!(revisions(&mut other).1.len(), EACH, "it goes on at the end");
}

#[test]
fn events_beyond_the_byte_limit_are_returned_by_the_next_read() {
    let hub = Hub::default();
    let mut listening = hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    hub.publish(ROOM, Channel::Messages, (1..=3).map(|n| event(n, None, Audience::All)));
    let mut taken = Vec::new();
    assert_eq!(listening.take(1, |_| true, &mut taken), Taken::Some);
    assert_eq!(taken.len(), 1);
    assert!(listening.is_pending());
    assert_eq!(revisions(&mut listening).1, [2, 3]);
}

#[test]
fn events_of_one_revision_are_not_split_by_the_byte_limit() {
    let hub = Hub::default();
    let mut listening = hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    hub.publish(ROOM, Channel::Messages, [1, 1, 1, 2].map(|n| event(n, None, Audience::All)));
    let mut taken = Vec::new();
    assert_eq!(listening.take(1, |_| true, &mut taken), Taken::Some);
    assert_eq!(taken.len(), 3);
}

#[test]
fn byte_limit_never_splits_the_events_of_a_commit_even_if_some_are_filtered_out() {
    let hub = Hub::default();
    let join = || hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    let (unfiltered, filtered) = (join(), join());
    let in_commit = |(revision, commit_revision)| {
        let mut event = event(revision, None, Audience::All);
        Arc::get_mut(&mut event).expect("not shared yet").commit_revision = Revision(commit_revision);
        event
    };
    let events = [(1, 0), (2, 5), (3, 5), (4, 5), (5, 5), (6, 7), (7, 7), (8, 0)];
    hub.publish(ROOM, Channel::Messages, events.map(in_commit));
    let batches = |mut listening: ListenerHandle, hidden: &[u64]| {
        let (mut batches, mut taken) = (Vec::<Vec<u64>>::new(), Vec::new());
        while listening.take(1, |event| !hidden.contains(&event.revision.0), &mut taken) == Taken::Some {
            batches.push(taken.drain(..).map(|event| event.revision.0).collect());
        }
        batches
    };
    assert_eq!(batches(unfiltered, &[]), [vec![1], vec![2, 3, 4, 5], vec![6, 7], vec![8]]);
    assert_eq!(batches(filtered, &[3, 5, 6]), [vec![1], vec![2, 4], vec![7], vec![8]]);
}

#[test]
fn deleting_a_document_ends_every_subscription_to_it_even_that_of_the_deleting_session() {
    let hub = Hub::default();
    let session = SessionId([1; 16]);
    let channel = Channel::Document(DocumentNumber(1));
    let mut own = hub.join(ROOM, channel, Listener::Session(session), Arc::default());
    let mut other = hub.join(ROOM, channel, Listener::Anonymous, Arc::default());
    let mut last = event(1, Some(session), Audience::All);
    Arc::get_mut(&mut last).expect("not shared yet").ends_channel = true;
    hub.publish(ROOM, channel, [last]);
    assert_eq!(revisions(&mut own), (Taken::Some, vec![]));
    assert_eq!(revisions(&mut own), (Taken::Ended, vec![]));
    assert_eq!(revisions(&mut other), (Taken::Some, vec![1]));
    assert!(other.is_pending());
    assert_eq!(revisions(&mut other), (Taken::Ended, vec![]));
}

#[test]
fn deleting_a_room_ends_all_its_listeners() {
    let hub = Hub::default();
    let mut listening = hub.join(ROOM, Channel::Messages, Listener::Anonymous, Arc::default());
    hub.end_room(ROOM);
    assert!(listening.is_pending());
    assert_eq!(revisions(&mut listening), (Taken::Ended, vec![]));
}

#[tokio::test]
async fn listener_is_woken_by_an_event_published_before_it_started_waiting() {
    let hub = Hub::default();
    let wake = Arc::new(Notify::new());
    let listening = hub.join(ROOM, Channel::Messages, Listener::Anonymous, wake.clone());
    hub.publish(ROOM, Channel::Messages, [event(1, None, Audience::All)]);
    wake.notified().await;
    assert!(listening.is_pending());
}

/// Joins 1,000 listeners to the channel, publishes one event, and lets each listener read. The listeners' filters
/// accept the event only if `wanted` is true.
fn add_listeners_and_deliver_event(hub: &Hub, channel: Channel, wanted: bool) -> Vec<(ListenerHandle, Arc<Notify>)> {
    let join = |wake: Arc<Notify>| (hub.join(ROOM, channel, Listener::Anonymous, wake.clone()), wake);
    let mut crowd: Vec<_> = std::iter::repeat_with(Arc::default).take(1_000).map(join).collect();
    hub.publish(ROOM, channel, [event(1, None, Audience::All)]);
    for (listening, wake) in &mut crowd {
        assert!(was_woken(wake));
        assert_eq!(listening.take(1 << 20, |_| wanted, &mut Vec::new()), Taken::Some);
    }
    crowd
}

async fn wait_for_wake_up(wake: &Notify) {
    tokio::time::timeout(pacer::MAX_ROUND + pacer::STEP, wake.notified()).await.expect("a wake-up within one round");
}

fn was_woken(wake: &Notify) -> bool {
    wake.notified().now_or_never().is_some()
}

#[tokio::test(start_paused = true)]
async fn rapid_changes_wake_many_state_watchers_a_few_at_a_time() {
    let (hub, begun) = (Hub::default(), Instant::now());
    let mut crowd = add_listeners_and_deliver_event(&hub, Channel::State, true);
    for revision in [2, 3] {
        hub.publish(ROOM, Channel::State, [event(revision, None, Audience::All)]);
    }
    assert!(crowd.iter().all(|(listening, wake)| listening.is_pending() && !was_woken(wake)));
    for (listening, wake) in &mut crowd {
        wait_for_wake_up(wake).await;
        assert_eq!(revisions(listening).1, [2, 3]);
    }
    assert_eq!(begun.elapsed(), pacer::MAX_ROUND - pacer::STEP);
}

#[tokio::test(start_paused = true)]
async fn change_during_a_gradual_wake_up_also_reaches_already_woken_and_newly_joined_watchers() {
    let hub = Hub::default();
    let mut crowd = add_listeners_and_deliver_event(&hub, Channel::State, true);
    hub.publish(ROOM, Channel::State, [event(2, None, Audience::All)]);
    wait_for_wake_up(&crowd[0].1).await;
    assert_eq!(revisions(&mut crowd[0].0).1, [2]);
    let wake = Arc::new(Notify::new());
    let newcomer = (hub.join(ROOM, Channel::State, Listener::Anonymous, wake.clone()), wake);

    hub.publish(ROOM, Channel::State, [event(3, None, Audience::All)]);
    for (mut listening, wake) in [crowd.swap_remove(0), newcomer] {
        wait_for_wake_up(&wake).await;
        assert_eq!(revisions(&mut listening).1, [3]);
    }
}

#[tokio::test(start_paused = true)]
async fn listeners_of_a_busy_channel_are_woken_for_each_new_change() {
    let hub = Hub::default();
    let mut crowd = add_listeners_and_deliver_event(&hub, Channel::State, true);
    for revision in 2..6 {
        hub.publish(ROOM, Channel::State, [event(revision, None, Audience::All)]);
        for (listening, wake) in &mut crowd {
            wait_for_wake_up(wake).await;
            assert_eq!(revisions(listening).1, [revision]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn wake_up_is_not_delayed_for_messages_or_for_state_listeners_that_wanted_no_earlier_event() {
    for (channel, wanted) in [(Channel::Messages, true), (Channel::State, false)] {
        let hub = Hub::default();
        let crowd = add_listeners_and_deliver_event(&hub, channel, wanted);
        hub.publish(ROOM, channel, [event(2, None, Audience::All)]);
        assert!(crowd.iter().all(|(_, wake)| was_woken(wake)), "{channel:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn deleting_the_room_wakes_watchers_whose_wake_up_is_delayed() {
    let hub = Hub::default();
    let crowd = add_listeners_and_deliver_event(&hub, Channel::State, true);
    hub.publish(ROOM, Channel::State, [event(2, None, Audience::All)]);
    hub.end_room(ROOM);
    assert!(crowd.iter().all(|(_, wake)| was_woken(wake)));
}
