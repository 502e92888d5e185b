//! Repeats the passes of running containers.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use conclave_proto::v1::ErrorReason;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Code;

use super::passes::{Pass, Passes};
use super::{HOMES, PLAN, children};
use crate::engine::Engine;
use crate::error::of_backend;
use crate::name::has_exited;
use crate::{Containers, Result};

const INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Follows every container with folders that no other worker follows. Never returns if there can be any.
pub async fn follow_all(containers: Containers) {
    let mut tasks = JoinSet::new();
    let mut has_listed = false;
    loop {
        sleep(INTERVAL / 2).await;
        while tasks.try_join_next().is_some() {}
        let Ok(engine) = containers.engine().await else { continue };
        let Some(root) = &engine.root else { return };
        // A list lets the back end relay again for the containers of an earlier process.
        has_listed = has_listed || engine.list(&[]).await.is_ok();
        for home in children(&root.join(HOMES)) {
            let Some(lock) = File::open(home.join(PLAN)).ok().filter(|plan| plan.try_lock().is_ok()) else { continue };
            let key = home.file_name().unwrap_or_default().to_string_lossy().into_owned();
            tasks.spawn(follow_with_lock(engine.clone(), key, lock));
        }
    }
}

async fn follow_with_lock(engine: Arc<Engine>, key: String, _lock: File) {
    // The container does not exist yet while its image is pulled.
    if let Err(error) = Box::pin(follow(&engine, &key)).await
        && error.reason != Some(ErrorReason::RecordNotFound)
    {
        tracing::warn!(%error, container = key, "files of a container are not in step with its room");
        sleep(PAUSE_AFTER_FAILURE).await;
    }
}

async fn follow(engine: &Engine, key: &str) -> Result<()> {
    let Some(mut passes) = Passes::open(engine, key).await? else { return Ok(()) };
    let mut exit = engine.backend.wait(key);
    while timeout(INTERVAL, &mut exit).await.is_err() {
        passes = match passes.run(engine, Pass::Ordinary).await? {
            (_, Err(error)) if error.code == Code::Unauthenticated => return Err(error),
            // One file's failure must not hold up the others.
            (passes, Err(error)) => {
                tracing::info!(%error, container = key, "pass over a mounted folder has failed");
                passes
            }
            (passes, Ok(())) => passes,
        };
    }
    let container = engine.backend.inspect(key).await.map_err(of_backend)?;
    passes.forget();
    passes.run(engine, if has_exited(&container) { Pass::Last } else { Pass::Ordinary }).await?.1
}
