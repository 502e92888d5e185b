//! Plans and commits the changes to one room's runs.
//!
//! A start or an end shares its commit with its event for the workers, so each is published exactly once.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Room, Transaction, refusal, revision_of};
use conclave_proto::status::ApiError;
use conclave_proto::v1::GetRoomRequest;
use conclave_records::MAX_PLANS;
use conclave_worker::Event;

use crate::quiet;
use crate::records::{self, ACTIVE_PREFIX, Latest, RETENTION, Run, RunEvent};

const CONTENDED_FOR: Duration = Duration::from_millis(250);
/// Maximum number of participants' events that one run records.
const MAX_EVENTS: u32 = 1_000;

/// The new state of a room, and the writes that go with it.
#[derive(Default)]
pub struct Plan {
    project: String,
    room: String,
    pub latest: Latest,
    pub transaction: Transaction,
}

/// Lets `decide` change the state of `room`, again after each conflict. Returns the resulting state.
pub async fn change(store: &Room, room: &str, decide: &(dyn Fn(&mut Plan) + Sync)) -> Result<Latest, ClientError> {
    let store = &store.clone().with_history(&crate::history::HISTORY);
    let key = records::latest_key(room);
    for _ in 0..MAX_PLANS {
        let stored = store.get::<Latest>(&key).await?;
        let revision = revision_of(stored.as_ref());
        let before = stored.map(|stored| stored.value).unwrap_or_default();
        let project = store.actor.project.to_string();
        let mut plan = Plan { project, room: room.into(), latest: before.clone(), ..Plan::default() };
        decide(&mut plan);
        let Plan { latest, mut transaction, .. } = plan;
        if latest == before {
            return Ok(latest);
        }
        transaction.require(&key, revision);
        transaction.put_with_ttl(&key, &latest, latest.active.is_none().then_some(RETENTION));
        if transaction.commit(store).await?.is_some() {
            return Ok(latest);
        }
    }
    Err(refusal(ApiError::overloaded(CONTENDED_FOR)))
}

/// Returns the uid of the room that now has this name.
pub async fn room_uid(store: &Room, room: &str) -> Result<String, ClientError> {
    let response = store.actor.call(GetRoomRequest { name: format!("rooms/{room}"), ..Default::default() }).await?;
    Ok(response.room.unwrap_or_default().uid)
}

impl Plan {
    /// True if the room with this uid has an active run.
    pub fn is_running(&self, room_uid: &str) -> bool {
        self.latest.active.as_ref().is_some_and(|run| run.room_uid == room_uid)
    }

    /// Starts a run, unless the room has one. Ends the run of a deleted room with the same name.
    pub fn start(&mut self, room_uid: &str, cause: &str, start_ms: u64) {
        if self.is_running(room_uid) {
            return;
        }
        self.end("room_deleted", start_ms);
        let id = records::new_id(start_ms);
        let run =
            Run { id, room: self.room.clone(), room_uid: room_uid.into(), cause: cause.into(), start_ms, end_ms: None };
        for key in run.list_keys() {
            self.transaction.put(&key, &run);
        }
        self.transaction.put(&format!("{ACTIVE_PREFIX}{}", run.id), &run);
        self.transaction.send_job(quiet::first_job(&self.project, &run));
        self.announce(&run, cause);
        self.touch(start_ms);
        self.latest.active = Some(run);
    }

    /// Ends the active run, if there is one.
    pub fn end(&mut self, cause: &str, end_ms: u64) {
        let Some(mut run) = self.latest.active.take() else { return };
        run.end_ms = Some(end_ms.max(run.start_ms));
        for key in run.list_keys() {
            self.transaction.put_with_ttl(&key, &run, RETENTION);
        }
        self.transaction.delete(&format!("{ACTIVE_PREFIX}{}", run.id));
        self.announce(&run, cause);
        // Not `end_ms`: a participant may have joined just before the end, and must start the next run.
        self.latest.closed_ms = self.latest.activity_ms;
        self.latest.events = 0;
        self.latest.containers.clear();
    }

    /// Lets the quiet time begin no earlier than `time_ms`.
    pub fn touch(&mut self, time_ms: u64) {
        self.latest.activity_ms = self.latest.activity_ms.max(time_ms);
    }

    /// Adds a participant's event to the active run. A repeated event overwrites itself.
    pub fn record(&mut self, event: &Event) {
        let has_space = self.latest.events < MAX_EVENTS;
        let Some(run) = self.latest.active.as_ref().filter(|_| has_space) else { return };
        let key = format!("{}1-{}", records::events_prefix(&run.id), event.id);
        let record = RunEvent { kind: event.kind.clone(), time_ms: event.time_ms, data: event.data.clone() };
        self.transaction.put_with_ttl(&key, &record, RETENTION);
        self.latest.events += 1;
    }

    /// Records and publishes the start or the end of a run, as its first or last event.
    fn announce(&mut self, run: &Run, cause: &str) {
        let (order, kind, time_ms) = match run.end_ms {
            None => (0, "run.started", run.start_ms),
            Some(end_ms) => (2, "run.ended", end_ms),
        };
        let mut record = RunEvent { kind: kind.into(), time_ms, data: [("cause".to_owned(), cause.to_owned())].into() };
        self.transaction.put_with_ttl(&format!("{}{order}", records::events_prefix(&run.id)), &record, RETENTION);
        record.data.insert("run".into(), run.id.clone());
        self.transaction.publish(Event {
            kind: record.kind,
            project: self.project.clone(),
            room: run.room.clone(),
            room_uid: run.room_uid.clone(),
            data: record.data,
            ..Event::default()
        });
    }
}
