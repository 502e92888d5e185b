//! Removes the routes of deleted rooms and projects. They stop working at once; this only takes them off the lists.

use std::time::Duration;

use conclave_edge::{Edge, last_path_segment};
use conclave_records::{Result, rooms, trash};

use conclave_worker::{Attempt, JobKind, Next, Worker};

use crate::directory::Directory;

const KIND: JobKind = JobKind { name: "delete-routes", concurrency: 16, timeout: Duration::from_secs(5 * 60) };

/// Lets the worker remove the routes of deleted rooms.
pub fn add_jobs(worker: &mut Worker) {
    rooms::send_job_on_erasure(worker, KIND.name);
    worker.handle(KIND, delete_room);
}

/// Removes all routes of a project.
pub async fn delete_project(edge: Edge, project: String) -> Result<()> {
    Directory::of(&edge).clear(&project, None).await
}

async fn delete_room(attempt: Attempt) -> Result<Next> {
    let room_uid: String = attempt.job.input()?;
    let room = last_path_segment(&attempt.job.key);
    Directory::of(&attempt.edge).clear(&attempt.job.project, Some((&room, &room_uid))).await.map(|()| Next::Done)
}

/// Keeps the routes of what is in the trash.
pub fn keeper() -> trash::Kind {
    trash::Kind::of::<Directory>()
}
