//! Reads the log of a container.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptions;
use futures::{StreamExt, TryStreamExt, future, stream};

use super::engine::{Client, failure};
use crate::{Chunks, Logs};

/// The most lines of a log in one chunk.
const LINES_PER_CHUNK: usize = 64;

pub fn read(client: &Client, container: &str, logs: Logs) -> Chunks {
    let tail = logs.tail.map_or("all".into(), |lines| lines.to_string());
    let options = LogsOptions { follow: logs.follow, stdout: true, stderr: true, tail, ..Default::default() };
    let batches = client.logs(container, Some(options)).map_ok(LogOutput::into_bytes).try_ready_chunks(LINES_PER_CHUNK);
    batches.map_ok(|lines| lines.concat().into()).map_err(|error| failure(error.1)).boxed()
}

/// Podman stops following when the container ends, wherever it is in the log. So the rest is read afterwards.
pub fn follow_on_podman(client: Client, container: String) -> Chunks {
    let followed = Arc::new(AtomicUsize::new(0));
    let counter = followed.clone();
    let start = read(&client, &container, Logs { follow: true, tail: None }).inspect_ok(move |chunk| {
        counter.fetch_add(chunk.len(), Ordering::Relaxed);
    });
    let rest = future::lazy(move |_| {
        let mut known = followed.load(Ordering::Relaxed);
        read(&client, &container, Logs::default()).map_ok(move |mut chunk| {
            known -= chunk.split_to(known.min(chunk.len())).len();
            chunk
        })
    });
    let rest =
        stream::once(rest).flatten().take_while(|chunk| future::ready(*chunk != Err(crate::BackendError::NotFound)));
    start.chain(rest.try_filter(|chunk| future::ready(!chunk.is_empty()))).boxed()
}
