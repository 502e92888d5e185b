//! Keeps the router of each room that uses calls, in the leader's memory, and runs its timers.
//!
//! `conclave-calls` has the rules. A router exists only while a session, a request or a timer refers to it.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_calls::{Address, Allowance, Lookup, Mailbox, Router, StreamNumbers, Traffic};
use conclave_proto::v1::Toolkit;
use conclave_telemetry::instruments::HostInstruments;
use conclave_types::limits::CALL_RECONNECT_MS;
use conclave_types::{RoomUid, SessionId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::secrets;

const RECONNECT: Duration = Duration::from_millis(CALL_RECONNECT_MS);
/// Time for which a lookup waits for a provider that has lost its stream or its leader.
const PROVIDER_WAIT: Duration = Duration::from_secs(3);
/// Time for which a new leader delays lists of toolkits, so that connected providers can register again.
const LIST_DELAY: Duration = Duration::from_secs(1);

type Rooms = Mutex<HashMap<RoomUid, Weak<RoomCalls>>>;

/// The calls of one shard during one term of its leader.
pub struct Calls {
    rooms: Arc<Rooms>,
    numbers: StreamNumbers,
    began: Instant,
    instruments: Arc<HostInstruments>,
    tasks: TaskTracker,
    ended: CancellationToken,
}

pub struct RoomCalls {
    pub router: Mutex<Router>,
    /// Notified when a toolkit is registered, which providers also do after each reconnect.
    pub registered: Notify,
    uid: RoomUid,
    rooms: Arc<Rooms>,
}

/// Returns a session's address, which stays the same when an expired session is replaced.
pub fn address(session: SessionId) -> Address {
    Address(secrets::prefix(session))
}

impl Calls {
    pub fn new(instruments: Arc<HostInstruments>, tasks: TaskTracker, ended: CancellationToken) -> Self {
        Calls { rooms: Arc::default(), numbers: Default::default(), began: Instant::now(), instruments, tasks, ended }
    }

    pub fn new_mailbox(&self, session: SessionId, allowance: Box<dyn Allowance>) -> Arc<Mailbox> {
        Mailbox::new(address(session), &self.numbers, allowance)
    }

    /// Returns a room's router, and creates it if needed.
    pub fn room(&self, uid: RoomUid) -> Arc<RoomCalls> {
        let mut rooms = self.rooms.lock();
        if let Some(room) = rooms.get(&uid).and_then(Weak::upgrade) {
            return room;
        }
        let is_new_leader = self.began.elapsed() < RECONNECT;
        let router = Mutex::new(if is_new_leader { Router::taking_over() } else { Router::default() });
        let room = Arc::new(RoomCalls { router, registered: Notify::new(), uid, rooms: self.rooms.clone() });
        rooms.insert(uid, Arc::downgrade(&room));
        if is_new_leader {
            self.run_at(self.began + RECONNECT, room.clone(), Router::finish_takeover);
        }
        room
    }

    /// Gives a session whose stream broke some time to reconnect.
    pub fn disconnect(&self, room: Arc<RoomCalls>, mailbox: &Mailbox) {
        let away = room.router.lock().disconnect(mailbox);
        if let Some((address, stream)) = away {
            self.run_at(Instant::now() + RECONNECT, room, move |router| router.expire(address, stream));
        }
    }

    pub fn participant_left(&self, room: RoomUid, session: SessionId) {
        let room = self.rooms.lock().get(&room).and_then(Weak::upgrade);
        if let Some(room) = room {
            room.router.lock().participant_left(address(session));
        }
    }

    /// Finds a toolkit. Waits for it for `wait`, and longer while its provider may be reconnecting.
    pub async fn find(&self, room: RoomUid, provider: &str, name: &str, wait: Duration) -> Option<Arc<Toolkit>> {
        let room = self.room(room);
        let asked = Instant::now();
        loop {
            let registered = room.registered.notified();
            let missed_since = match room.router.lock().find(provider, name) {
                Lookup::Found(toolkit) => return Some(toolkit),
                Lookup::Away => asked,
                Lookup::Missing => self.began,
            };
            timeout_at((asked + wait).max(missed_since + PROVIDER_WAIT), registered).await.ok()?;
        }
    }

    /// Waits until the providers of the previous leader have had time to register again.
    pub async fn wait_for_providers(&self) {
        if self.began.elapsed() < LIST_DELAY {
            sleep_until(self.began + LIST_DELAY).await;
        }
    }

    pub fn record(&self, traffic: &Traffic) {
        let instruments = &self.instruments;
        let counts = [
            (&instruments.tool_calls_opened, traffic.opened),
            (&instruments.tool_calls_failed, traffic.failed),
            (&instruments.tool_call_data, traffic.data_bytes),
            (&instruments.tool_call_frames_dropped, traffic.dropped),
        ];
        counts.into_iter().filter(|(_, count)| *count > 0).for_each(|(counter, count)| counter.add(count));
    }

    fn run_at(&self, time: Instant, room: Arc<RoomCalls>, work: impl FnOnce(&mut Router) + Send + 'static) {
        self.tasks.spawn(self.ended.clone().run_until_cancelled_owned(async move {
            sleep_until(time).await;
            work(&mut room.router.lock());
        }));
    }
}

impl Drop for RoomCalls {
    fn drop(&mut self) {
        let mut rooms = self.rooms.lock();
        if rooms.get(&self.uid).is_some_and(|room| room.strong_count() == 0) {
            rooms.remove(&self.uid);
        }
    }
}

#[cfg(test)]
mod tests;
