//! Removes the mailboxes of deleted rooms. They stop working at once; this only takes them off the lists.

use std::future::ready;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_records::{rooms, trash};
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};

use crate::directory::Directory;

const KIND: JobKind = JobKind { name: "delete-mailboxes", concurrency: 16, timeout: Duration::from_secs(5 * 60) };

/// Lets the worker remove the mailboxes of deleted rooms.
pub fn add_jobs(worker: &mut Worker) {
    worker.listen(|_, events| ready(Ok(events.iter().filter_map(removal).collect())));
    worker.handle(KIND, remove);
}

fn removal(event: &Event) -> Option<Dispatch> {
    rooms::is_erased(event).then(|| Dispatch {
        cause: event.id.clone(),
        job: Job::new(KIND.name, &event.project, &event.room, &event.room_uid),
    })
}

async fn remove(attempt: Attempt) -> Result<Next, ClientError> {
    let (directory, job) = (Directory::of(&attempt.edge), &attempt.job);
    let room_uid: String = job.input()?;
    directory.clear(&job.project, Some((&job.key, &room_uid))).await.map(|()| Next::Done)
}

/// Frees all addresses of a deleted project.
pub async fn delete_project(edge: &conclave_edge::Edge, project: &str) -> Result<(), ClientError> {
    Directory::of(edge).clear(project, None).await
}

/// Keeps the mailboxes of what is in the trash.
pub fn keeper() -> trash::Kind {
    trash::Kind::of::<Directory>()
}
