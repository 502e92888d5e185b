//! Sends the item of each run exactly once.
//!
//! The schedule and its queue lie in different rooms. The commit that sends items therefore also raises an entry beside
//! the queue to the time of the last run, on the condition that no other attempt has changed that entry.

use std::time::Duration;

use conclave_edge::{Room, Transaction};
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{Schedule, SendItemsRequest};
use conclave_records::{Result, rooms};
use serde::{Deserialize, Serialize};

use crate::records::SCHEDULES;
use crate::settings;

const PREFIX: &str = "$schedules/";
/// The entry outlives its schedule, because a paused worker may still hold an old run.
const LIFETIME: Duration = Duration::from_secs(8 * 24 * 60 * 60);

/// The entry and its room as they were last seen. A job carries this, so that a run usually need not read them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Watermark {
    /// Tells the room from a later one with the same name.
    pub room_etag: String,
    pub revision: u64,
    pub sent_through_ms: u64,
    /// Number of the last item that this attempt has sent.
    #[serde(skip)]
    pub last_item: Option<u64>,
}

impl Watermark {
    /// Returns `None` if the schedule's room was deleted.
    pub async fn read(room: &Room, schedule: &Schedule) -> Result<Option<Watermark>> {
        let Some(found) = rooms::find(&room.actor, &room.name, &schedule.room_uid).await? else { return Ok(None) };
        let entry = Box::pin(room.entry(&key(schedule))).await?.unwrap_or_default();
        let sent_through_ms = serde_json::from_slice(&entry.value).unwrap_or(0);
        Ok(Some(Watermark { room_etag: found.etag, revision: entry.revision, sent_through_ms, last_item: None }))
    }

    /// Sends the items of the runs above the watermark. Returns false, and sends nothing, if `self` is out of date.
    pub async fn send(&mut self, room: &Room, schedule: &Schedule, runs: &[u64]) -> Result<bool> {
        let runs = &runs[runs.partition_point(|run| *run <= self.sent_through_ms)..];
        let (Some(&last), Some(settings)) = (runs.last(), &schedule.settings) else { return Ok(true) };
        let id = SCHEDULES.parse(&schedule.name)?.id;
        let items = runs.iter().map(|run| settings::item(settings, id, *run)).collect();
        let send = SendItemsRequest { parent: format!("queues/{}", settings.queue), items, ..Default::default() };

        let mut transaction = Transaction::default();
        transaction.conditions.push(Condition::Etag(self.room_etag.clone()));
        transaction.require(&key(schedule), self.revision);
        transaction.put_with_ttl(&key(schedule), &last, LIFETIME);
        transaction.writes.push(Write::SendItems(send));
        let Some(committed) = Box::pin(transaction.commit(room)).await? else { return Ok(false) };
        self.revision = committed.last_change_under(PREFIX);
        self.sent_through_ms = last;
        self.last_item =
            committed.response.results.last().and_then(|sent| Some(sent.first_item? + runs.len() as u64 - 1));
        let account = room.actor.edge.account(&room.actor.project, &room.name, "");
        account.performed(runs.len() as u64);
        account.received(runs.len() * settings.body.len());
        Ok(true)
    }
}

fn key(schedule: &Schedule) -> String {
    format!("{PREFIX}{}", schedule.uid)
}
