//! Ends a run once its room has been empty and without activity for the quiet time. Each run has one chain of checks.
//!
//! A room must be found empty twice in a row. A new leader knows no participants until they attach again, and the
//! event of the last departure may still be on its way.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Room;
use conclave_proto::v1::{ErrorReason, ListParticipantsRequest};
use conclave_worker::{Attempt, Job, JobKind, Next};
use serde::{Deserialize, Serialize};

use crate::containers;
use crate::plan::{self, Plan};
use crate::records::{Latest, RUNS, Run, latest_key};
use crate::services::Work;

pub const KIND: JobKind = JobKind { name: "run-check", concurrency: 128, timeout: Duration::from_secs(60) };
/// Longest time between the two checks. Clients renew a default lease of presence more often.
const CONFIRMATION_MS: u64 = 30_000;

/// The payload of a job.
#[derive(Serialize, Deserialize)]
struct Check {
    run: String,
    /// True if the previous check found the room quiet and empty.
    was_empty: bool,
    /// The room's revision at the previous check, if the room has services.
    #[serde(default)]
    revision: Option<u64>,
}

/// Returns a check that is due at once, because only workers know the quiet time.
pub fn first_job(project: &str, run: &Run) -> Job {
    Job::new(KIND.name, project, &run.room, &Check { run: run.id.clone(), was_empty: false, revision: None })
}

pub async fn check(Attempt { edge, job, .. }: Attempt, quiet_ms: u64) -> Result<Next, ClientError> {
    let Check { run, was_empty, revision: earlier_revision } = job.input()?;
    let store = edge.project_room(&job.project, RUNS);
    let latest = store.get::<Latest>(&latest_key(&job.key)).await?.map(|stored| stored.value).unwrap_or_default();
    // The hosts have delivered the job, so its time has come even if this machine's clock is behind.
    let now = edge.now_ms().max(job.due_ms);
    if !latest.is_active(&run) {
        return Ok(Next::Done);
    }
    let room = store.sibling(&job.key);
    let work = if latest.service_identities.is_empty() { Work::default() } else { Work::read(&room).await? };
    let again = |due_ms: u64, was_empty: bool| {
        let check = Check { run: run.clone(), was_empty, revision: work.revision };
        Next::Job(Job::new(KIND.name, &job.project, &job.key, &check).due_at(due_ms))
    };
    if work.has_leases || work.revision != earlier_revision {
        return Ok(again(now + quiet_ms, false));
    }
    if now < latest.activity_ms + quiet_ms {
        return Ok(again(latest.activity_ms + quiet_ms, false));
    }
    if is_occupied(&room, &latest).await? || Box::pin(containers::work(&room, &latest, now, quiet_ms)).await {
        return Ok(again(now + quiet_ms, false));
    }
    if !was_empty {
        return Ok(again(now + quiet_ms.min(CONFIRMATION_MS), true));
    }
    let end_unless_changed = |plan: &mut Plan| {
        if plan.latest.is_active(&run) && plan.latest.activity_ms == latest.activity_ms {
            plan.end("quiet", now);
        }
    };
    let after = plan::change(&store, &job.key, &end_unless_changed).await?;
    Ok(if after.is_active(&run) { again(after.activity_ms + quiet_ms, false) } else { Next::Done })
}

async fn is_occupied(room: &Room, latest: &Latest) -> Result<bool, ClientError> {
    let mut page_token = String::new();
    loop {
        let page =
            match room.call(ListParticipantsRequest { parent: room.path(), page_token, ..Default::default() }).await {
                Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => return Ok(false),
                page => page?,
            };
        let found = page.participants.iter().any(|participant| latest.counts(&participant.identity));
        if found || page.next_page_token.is_empty() {
            return Ok(found);
        }
        page_token = page.next_page_token;
    }
}
