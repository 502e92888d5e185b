//! Keeps a room's run active while the room has open requests, with one call a second however many they are.
//! Also tells the workers which containers are answering them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::Actor;
use conclave_proto::v1::Route;
use conclave_records::{requests, rooms};
use parking_lot::Mutex;

use super::port::Published;

pub const CAUSE: &str = "route";
const INTERVAL: Duration = Duration::from_secs(1);

/// The rooms with recent requests, by uid.
#[derive(Default)]
pub struct BusyRooms(Mutex<HashMap<String, Arc<BusyRoom>>>);

#[derive(Default)]
pub struct BusyRoom {
    /// The ports that were looked up within the present interval.
    pub ports: Mutex<HashMap<u32, Published>>,
    /// By the id of the container. Each open request holds a clone.
    requests: Mutex<HashMap<String, Arc<()>>>,
}

impl BusyRoom {
    /// Keeps an update from stopping the container until the result is dropped.
    pub fn begin_request(&self, container: &str) -> Arc<()> {
        self.requests.lock().entry(container.into()).or_default().clone()
    }

    fn answering_containers(&self) -> Vec<String> {
        let mut requests = self.requests.lock();
        requests.retain(|_, open| Arc::strong_count(open) > 1);
        requests.keys().cloned().collect()
    }
}

impl BusyRooms {
    pub fn recent_port(&self, route: &Route, number: u32) -> Option<Published> {
        self.0.lock().get(&route.room_uid)?.ports.lock().get(&number).cloned()
    }

    /// Wakes the route's room, and keeps it awake until the result is dropped.
    pub fn enter(self: &Arc<Self>, actor: &Actor, route: &Route) -> Arc<BusyRoom> {
        let start = || {
            tokio::spawn(self.clone().keep_awake(actor.clone(), route.room.clone(), route.room_uid.clone()));
            Arc::default()
        };
        self.0.lock().entry(route.room_uid.clone()).or_insert_with(start).clone()
    }

    async fn keep_awake(self: Arc<Self>, actor: Actor, room: String, uid: String) {
        loop {
            let answering = self.0.lock().get(&uid).map(|busy| busy.answering_containers()).unwrap_or_default();
            // The next round repeats a call that has failed.
            let _ = tokio::join!(
                rooms::wake(&actor, &room, CAUSE),
                requests::mark_open(&actor, &answering),
                tokio::time::sleep(INTERVAL)
            );
            let mut rooms = self.0.lock();
            match rooms.get(&uid).filter(|busy| Arc::strong_count(busy) > 1) {
                Some(busy) => busy.ports.lock().clear(),
                None => return drop(rooms.remove(&uid)),
            }
        }
    }
}
