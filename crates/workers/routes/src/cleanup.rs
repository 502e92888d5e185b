//! Removes the routes of deleted rooms and projects. They stop working at once; this only takes them off the lists.

use std::time::Duration;

use conclave_edge::Edge;
use conclave_records::{Result, rooms};
use conclave_types::limits::MAX_PAGE_SIZE;
use conclave_worker::{Attempt, JobKind, Next, Worker};

use crate::directory::Directory;

const KIND: JobKind = JobKind { name: "delete-routes", concurrency: 16, timeout: Duration::from_secs(5 * 60) };

/// Lets the worker remove the routes of deleted rooms.
pub fn add_jobs(worker: &mut Worker) {
    rooms::send_job_on_deletion(worker, KIND.name);
    worker.handle(KIND, delete_room);
}

/// Removes all routes of a project.
pub async fn delete_project(edge: Edge, project: String) -> Result<()> {
    remove(&edge, &project, "rooms/-", None).await
}

async fn delete_room(attempt: Attempt) -> Result<Next> {
    let room_uid: String = attempt.job.input()?;
    remove(&attempt.edge, &attempt.job.project, &attempt.job.key, Some(&room_uid)).await.map(|()| Next::Done)
}

async fn remove(edge: &Edge, project: &str, parent: &str, room_uid: Option<&str>) -> Result<()> {
    let directory = Directory::of(edge);
    let mut page_token = String::new();
    loop {
        let (records, next) = directory.page(project, parent, MAX_PAGE_SIZE, page_token).await?;
        for listed in records {
            while let Some(stored) = directory.get(&listed.route.domain).await? {
                let record = &stored.value;
                let stays = record.project != project || room_uid.is_some_and(|uid| uid != record.route.room_uid);
                if stays || directory.replace(Some(&stored), None).await? {
                    break;
                }
            }
        }
        if next.is_empty() {
            return Ok(());
        }
        page_token = next;
    }
}
