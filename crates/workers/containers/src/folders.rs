//! Keeps room files in step with the folders that a Docker engine mounts. All processes of the machine share them.
//!
//! | path in a container's *home* | content |
//! | --- | --- |
//! | `plan.json` | the [`Plan`], until the last pass is done. The worker that follows the container locks it |
//! | `last-pass` | the id of the [`Passes`] that ran last |
//! | `N/` | the state of folder N's passes, which the container cannot reach |
//! | `N/files/` | the mounted folder |
//!
//! A pass and a removal lock the home. A pass would otherwise take the removed files for the container's deletions.

pub mod copies;
mod follow;
pub mod helper;
mod passes;
mod plan;

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use conclave_client::{Client, ClientError};
use conclave_edge::to_json;
use conclave_proto::v1::ErrorReason;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use uuid::Uuid;

pub use self::follow::follow_all;
use self::passes::{Pass, Passes};
pub use self::plan::{Origin, Plan, PlannedFolder};
use crate::Result;
use crate::engine::Engine;
use crate::error::failure;

/// The parent of the homes, and the folder for all that waits for its removal.
const HOMES: &str = "files";
pub const TRASH: &str = "trash";
const PLAN: &str = "plan.json";
/// A file beside a folder's state. While it exists, the folder is one of the [`copies`], and may hold anything.
pub const REUSED: &str = "reused";

/// Prepares the passes of `conclave room files sync` over one folder.
pub type OpenSync = fn(Client, SyncedFolder) -> SyncPass;
/// Runs one pass, and blocks its thread meanwhile.
pub type SyncPass = Box<dyn FnMut() -> Result<()> + Send>;

#[derive(Clone, Serialize, Deserialize)]
pub struct SyncedFolder {
    pub room: String,
    /// The folder in the room: empty, or with a final slash.
    pub prefix: String,
    pub read_only: bool,
    /// The paths in the folder at which the container has other mounts. Replacing one would detach its mount.
    pub covered: Vec<String>,
    pub files: PathBuf,
    pub state: PathBuf,
}

/// Creates and fills the folders of a new container.
pub async fn create(engine: &Engine, key: &str, plan: &Plan) -> Result<()> {
    remove(engine, key).await?;
    let (Some(root), Some(home)) = (&engine.root, home(engine, key)) else { return Ok(()) };
    let folders = plan.folders(&home);
    if folders.is_empty() {
        return Ok(());
    }
    for (origin, folder) in folders {
        create_private(&folder.state).map_err(unusable)?;
        copies::take(root, origin, &folder);
    }
    let draft = home.join("draft");
    fs::write(&draft, to_json(plan)).and_then(|()| fs::rename(&draft, home.join(PLAN))).map_err(unusable)?;
    sync_once(engine, key, Pass::Ordinary).await
}

/// Runs a pass now. The worker or sidecar that follows the container repeats and reports one that fails.
pub async fn catch_up(engine: &Engine, key: &str) {
    let _ = engine.backend.sync_sidecars(key).await;
    let _ = Box::pin(sync_once(engine, key, Pass::Ordinary)).await;
}

/// Runs the last pass for a container that has ended, unless that is done. Fails if files are not in the room.
pub async fn finish(engine: &Engine, key: &str) -> Result<()> {
    if engine.backend.has_sidecars()
        && let Some(reason) = engine.backend.inspect(key).await.ok().and_then(|found| found.lost_files)
    {
        return Err(failure(ErrorReason::ContainerFailed, &format!("the last files did not reach the room: {reason}")));
    }
    sync_once(engine, key, Pass::Last).await
}

pub async fn remove(engine: &Engine, key: &str) -> Result<()> {
    let (Some(root), Some(home)) = (engine.root.clone(), home(engine, key)) else { return Ok(()) };
    let removal = move || {
        let Some(_lock) = lock(&home)? else { return Ok(()) };
        optional(fs::remove_file(home.join(PLAN)))?;
        optional(discard(&root, &home)).map(drop)
    };
    spawn_blocking(removal).await.map_err(unusable)?
}

pub async fn empty_trash(engine: &Engine) -> Result<()> {
    let (Some(root), helper) = (engine.root.clone(), engine.helper.clone()) else { return Ok(()) };
    let removal = move || {
        let trash = root.join(TRASH);
        let _lock = lock(&trash)?;
        let remove = |path: PathBuf| match (fs::remove_dir_all(&path), &helper) {
            (Err(_), Some(helper)) => helper.open(helper::Task::Remove(path))(),
            (removed, _) => removed.map_err(unusable),
        };
        let results: Vec<_> = children(&trash).map(remove).collect();
        results.into_iter().collect()
    };
    spawn_blocking(removal).await.map_err(unusable)?
}

pub fn home(engine: &Engine, key: &str) -> Option<PathBuf> {
    engine.root.as_ref().map(|root| root.join(HOMES).join(key))
}

async fn sync_once(engine: &Engine, key: &str, pass: Pass) -> Result<()> {
    let Some(passes) = Box::pin(Passes::open(engine, key)).await? else { return Ok(()) };
    passes.run(engine, pass).await?.1
}

fn discard(root: &Path, folder: &Path) -> io::Result<()> {
    create_private(&root.join(TRASH))?;
    fs::rename(folder, root.join(TRASH).join(Uuid::new_v4().to_string()))
}

/// The mounted folders are open to every user of a container, so their parents keep the machine's users out.
fn create_private(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

fn children(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn lock(folder: &Path) -> Result<Option<File>> {
    optional(File::open(folder).and_then(|folder| folder.lock().map(|()| folder)))
}

fn optional<T>(result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(unusable),
    }
}

pub fn unusable(error: impl std::fmt::Display) -> ClientError {
    failure(ErrorReason::ContainerFailed, &format!("containers.folder cannot be used: {error}"))
}
