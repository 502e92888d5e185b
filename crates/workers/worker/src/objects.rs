//! Deletes content from the object store after a room has released it.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;

use crate::{Dispatch, Event, Job, JobKind, Next, Worker};

const KIND: JobKind = JobKind { name: "delete-objects", concurrency: 64, timeout: Duration::from_secs(10 * 60) };

/// Turns each release into a job that is due after `grace`. Every worker must do this, even one without a store.
pub fn schedule_deletions(worker: &mut Worker, grace: Duration) {
    worker.listen(move |_, events| ready(Ok(events.iter().filter_map(|event| deletion(event, grace)).collect())));
}

/// Runs these jobs. `delete` removes all objects under a prefix, and succeeds if there are none.
pub fn delete_with<F>(worker: &mut Worker, delete: impl Fn(String) -> F + Send + Sync + 'static)
where
    F: Future<Output = Result<(), ClientError>> + Send + 'static,
{
    let delete = Arc::new(delete);
    worker.handle(KIND, move |attempt| {
        let delete = delete.clone();
        async move {
            attempt.edge.require_effects().await?;
            attempt.edge.require_no_backup().await?;
            delete(attempt.job.key).await.map(|()| Next::Done)
        }
    });
}

fn deletion(event: &Event, grace: Duration) -> Option<Dispatch> {
    let prefix = event.data.get("key").filter(|_| event.kind == "object.released")?;
    let job = Job::new(KIND.name, "", prefix, &()).due_at(event.time_ms + grace.as_millis() as u64);
    Some(Dispatch { cause: event.id.clone(), job })
}
