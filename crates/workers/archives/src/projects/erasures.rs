//! Holds back the erasures of rooms in a deleted project: those from just before its deletion, and those by its own
//! trash, which goes on expiring.
//!
//! No job reaches that project, so the tables and records of such a room stay. If the project comes back, its jobs get
//! the events then. Until that time, they wait in the cluster's system room under `erased/{project}/{deletion}/{room uid}`.

use std::future::ready;
use std::time::Duration;

use conclave_edge::{Edge, Transaction, last_path_segment};
use conclave_proto::v1::DeletedProject;
use conclave_proto::v1::deleted_project::State;
use conclave_records::fields::ms_of;
use conclave_records::{Result, rooms};
use conclave_types::ProjectId;
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};

use super::trash::list;
use super::{SETTLE_MS, deletions_room};

const KIND: JobKind = JobKind { name: "hold-erasure", concurrency: 16, timeout: Duration::from_secs(60) };
/// Time in which the ordinary jobs of an erasure can be overtaken by the deletion of their project.
const OVERTAKING_TIME: Duration = Duration::from_secs(5);

pub(super) fn add_jobs(worker: &mut Worker) {
    let dispatch = |event: &Event| {
        rooms::is_erased(event)
            .then(|| Dispatch { cause: event.id.clone(), job: Job::new(KIND.name, &event.project, &event.room, event) })
    };
    worker.listen(move |_, events| ready(Ok(events.iter().filter_map(dispatch).collect())));
    worker.handle(KIND, hold);
}

async fn hold(Attempt { edge, job, number }: Attempt) -> Result<Next> {
    let (room, event) = (deletions_room(&edge), job.input::<Event>()?);
    let deleted = list(&room.actor.client()?).await?;
    if let Some(deleted) = deleted.iter().rfind(|deleted| has_room_of(deleted, &event)) {
        let mut transaction = Transaction::default();
        let key = prefix(deleted) + &event.room_uid;
        let (kind, project) = (rooms::PURGED.into(), last_path_segment(&deleted.name));
        transaction.put(&key, &Event { kind, project, ..event });
        Box::pin(transaction.commit(&room)).await?;
        return Ok(Next::Done);
    }
    let has_moved = job.project.parse().is_ok_and(|id: ProjectId| id.is_deletion_id());
    Ok(if number == 1 && !has_moved { Next::Later(OVERTAKING_TIME) } else { Next::Done })
}

/// An event under the project's name belongs to a later project of that name once the deletion has freed the name.
fn has_room_of(deleted: &DeletedProject, event: &Event) -> bool {
    let was_named = deleted.state() != State::Kept
        || ms_of(deleted.delete_time).is_some_and(|delete_ms| event.time_ms <= delete_ms + SETTLE_MS);
    deleted.state() != State::Purging
        && (deleted.id == event.project || (was_named && last_path_segment(&deleted.name) == event.project))
}

/// Publishes the held events of a name's deletions, except those that are still `in_trash`.
pub(super) async fn release(edge: &Edge, project: &str, in_trash: &[DeletedProject]) -> Result<()> {
    let (room, start) = (deletions_room(edge), format!("erased/{project}/"));
    let mut page_token = String::new();
    loop {
        let (held, next_token) = Box::pin(room.page::<Event>(&start, 0, page_token)).await?;
        for (key, event) in held.into_iter().filter(|(key, _)| !in_trash.iter().any(|kept| key.starts_with(&kept.id))) {
            let mut transaction = Transaction::default();
            transaction.delete(&format!("{start}{key}"));
            transaction.publish(event.value);
            Box::pin(transaction.commit(&room)).await?;
        }
        if next_token.is_empty() {
            return Ok(());
        }
        page_token = next_token;
    }
}

/// Drops the held events of a project that is being erased.
pub(super) async fn forget(edge: &Edge, deleted: &DeletedProject) -> Result<()> {
    deletions_room(edge).delete_prefix(prefix(deleted)).await
}

fn prefix(deleted: &DeletedProject) -> String {
    format!("erased/{}/{}/", last_path_segment(&deleted.name), deleted.id)
}
