//! Reads the log of a container.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bollard::container::LogOutput;
use bollard::query_parameters::{InspectContainerOptions, LogsOptions, WaitContainerOptions};
use futures::{StreamExt, TryStreamExt, future, stream};

use super::engine::{Client, failure};
use crate::{BackendError, Chunks, Logs};

/// The most lines of a log in one chunk.
const LINES_PER_CHUNK: usize = 64;

pub fn read(client: &Client, container: &str, logs: Logs) -> Chunks {
    let tail = logs.tail.map_or("all".into(), |lines| lines.to_string());
    let options = LogsOptions { follow: logs.follow, stdout: true, stderr: true, tail, ..Default::default() };
    let batches = client.logs(container, Some(options)).map_ok(LogOutput::into_bytes).try_ready_chunks(LINES_PER_CHUNK);
    batches.map_ok(|lines| lines.concat().into()).map_err(|error| failure(error.1)).boxed()
}

/// The engines' followers can miss the last lines, so the rest is read after the container's end. Podman's then also
/// drops lines in the middle, so its chunks count only while the container runs.
pub fn follow_whole(client: Client, container: String, is_podman: bool) -> Chunks {
    let followed = Arc::new(AtomicUsize::new(0));
    let (counter, asked, name) = (followed.clone(), client.clone(), container.clone());
    let start = read(&client, &container, Logs { follow: true, tail: None })
        .take_while(move |_| {
            let runs = Box::pin(is_running(asked.clone(), name.clone()));
            async move { !is_podman || runs.await }
        })
        .inspect_ok(move |chunk| {
            counter.fetch_add(chunk.len(), Ordering::Relaxed);
        });
    let rest = stream::once(async move {
        let _ = client.wait_container(&container, None::<WaitContainerOptions>).next().await;
        without_start(read(&client, &container, Logs::default()), followed.load(Ordering::Relaxed))
    });
    start.chain(rest.flatten()).boxed()
}

async fn is_running(client: Client, container: String) -> bool {
    let details = client.inspect_container(&container, None::<InspectContainerOptions>).await;
    details.ok().and_then(|details| details.state?.running) == Some(true)
}

/// Ends without an error if the container was removed meanwhile.
fn without_start(log: Chunks, mut bytes: usize) -> Chunks {
    let is_gone = |error: &BackendError| *error == BackendError::NotFound || error.to_string().contains("for removal");
    log.take_while(move |chunk| future::ready(!chunk.as_ref().is_err_and(is_gone)))
        .try_filter_map(move |mut chunk| {
            bytes -= chunk.split_to(bytes.min(chunk.len())).len();
            future::ok((!chunk.is_empty()).then_some(chunk))
        })
        .boxed()
}
