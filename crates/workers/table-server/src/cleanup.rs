//! Deletes the databases of a room that cannot come back.

use std::future::ready;
use std::time::Duration;

use conclave_records::rooms::is_erased;
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};

use crate::storage;

const KIND: JobKind = JobKind { name: "delete-databases", concurrency: 16, timeout: Duration::from_secs(60) };

pub fn add_jobs(worker: &mut Worker) {
    worker.listen(|_, events| ready(Ok(events.iter().filter_map(deletion).collect())));
    worker.handle(KIND, |Attempt { edge, job, .. }| async move {
        storage::delete(&storage::room(&edge, &job.project, &job.key)).await.map(|()| Next::Done)
    });
}

fn deletion(event: &Event) -> Option<Dispatch> {
    let job = is_erased(event).then(|| Job::new(KIND.name, &event.project, &event.room_uid, &()))?;
    Some(Dispatch { cause: event.id.clone(), job })
}
