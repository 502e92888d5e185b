//! Tests of the timers of calls, on a paused clock.

use conclave_types::{RoomNumber, Slot};
use tokio::time::{advance, sleep};

use super::*;

const ROOM: RoomUid = RoomUid { slot: Slot(1), number: RoomNumber(1) };
const SESSION: SessionId = SessionId([1; 16]);

fn new_leader() -> Calls {
    Calls::new(Arc::default(), TaskTracker::new(), CancellationToken::new())
}

fn register(calls: &Calls) -> (Arc<RoomCalls>, Arc<Mailbox>) {
    let room = calls.room(ROOM);
    let mailbox = calls.new_mailbox(SESSION, Box::new(()));
    room.router.lock().connect(&mailbox);
    let toolkit =
        Toolkit { name: "kit".into(), provider: "ada".into(), address: address(SESSION).0, ..Default::default() };
    room.router.lock().register(toolkit).unwrap();
    room.registered.notify_waiters();
    (room, mailbox)
}

/// Returns whether the toolkit was found, and after how many seconds.
async fn find(calls: &Calls, wait_seconds: u64) -> (bool, u64) {
    let asked = Instant::now();
    (calls.find(ROOM, "", "kit", Duration::from_secs(wait_seconds)).await.is_some(), asked.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn lookup_waits_only_under_a_new_leader_or_if_asked_to() {
    let calls = new_leader();
    assert_eq!(find(&calls, 0).await, (false, PROVIDER_WAIT.as_secs()));
    assert_eq!(find(&calls, 0).await, (false, 0));
    let provider = async {
        sleep(Duration::from_secs(40)).await;
        register(&calls)
    };
    assert_eq!(tokio::join!(find(&calls, 60), provider).0, (true, 40));
}

#[tokio::test(start_paused = true)]
async fn session_that_reconnects_keeps_its_toolkit_and_one_that_does_not_leaves_nothing() {
    let calls = new_leader();
    advance(RECONNECT).await;
    let (room, mailbox) = register(&calls);
    calls.disconnect(room, &mailbox);
    assert_eq!(find(&calls, 0).await, (false, PROVIDER_WAIT.as_secs()));
    let (room, mailbox) = register(&calls);
    sleep(RECONNECT * 2).await;
    assert_eq!(find(&calls, 0).await, (true, 0));
    calls.disconnect(room.clone(), &mailbox);
    sleep(RECONNECT * 2).await;
    assert_eq!(find(&calls, 0).await, (false, 0));
    drop(room);
    assert!(calls.rooms.lock().is_empty() && calls.tasks.is_empty());
}
