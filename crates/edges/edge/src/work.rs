//! Keeps a room's run active while its services do work that changes nothing in the room.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use conclave_auth::tether::Tether;
use conclave_client::ClientError;
use conclave_proto::v1::{ListRunsRequest, StartRunRequest};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{Actor, Caller, Edge};

/// The shortest quiet time.
const INTERVAL: Duration = Duration::from_secs(1);
/// A receiver that takes one item and never asks again must not keep its room awake for good.
const MAX_WORK_TIME: Duration = Duration::from_secs(6 * 3_600);

/// A project and a room.
type Place = (String, String);

/// The work in each room. It costs two calls a second for the room, however much it is.
#[derive(Clone, Default)]
pub struct WorkingRooms(Arc<Mutex<HashMap<Place, Vec<Weak<Instant>>>>>);

/// Counts as work until it is dropped.
pub struct Work {
    _start: Arc<Instant>,
}

impl WorkingRooms {
    /// Returns `None` for other callers, whose presence keeps a run active.
    pub fn begin(&self, edge: &Edge, caller: &Caller) -> Option<Work> {
        let place = (caller.project.clone(), caller.room.clone()?);
        Tether::of(&caller.token_claims()?).ok()?.filter(Tether::is_of_container)?;
        let start = Arc::new(Instant::now());
        let first = |place: &Place| {
            let following = Box::pin(self.clone().follow(edge.own_actor(&caller.project), place.clone()));
            tokio::spawn(edge.closing().clone().run_until_cancelled_owned(following));
            Vec::new()
        };
        self.0.lock().entry(place).or_insert_with_key(first).push(Arc::downgrade(&start));
        Some(Work { _start: start })
    }

    async fn follow(self, actor: Actor, place: Place) {
        loop {
            // The next round repeats a call that has failed.
            let _ = tokio::join!(Box::pin(prolong(&actor, &place.1)), sleep(INTERVAL));
            let mut rooms = self.0.lock();
            let open = rooms.entry(place.clone()).or_default();
            open.retain(|start| start.upgrade().is_some_and(|start| start.elapsed() < MAX_WORK_TIME));
            if open.is_empty() {
                return drop(rooms.remove(&place));
            }
        }
    }
}

/// Leaves a room alone whose run was ended.
async fn prolong(actor: &Actor, room: &str) -> Result<(), ClientError> {
    let parent = format!("rooms/{room}");
    if !actor
        .call(ListRunsRequest { parent: parent.clone(), active: true, ..Default::default() })
        .await?
        .runs
        .is_empty()
    {
        actor.call(StartRunRequest { parent, cause: "work".into(), ..Default::default() }).await?;
    }
    Ok(())
}
