//! Keeps room files in step with the folders that a Docker engine mounts. All processes of the machine share them.
//!
//! | path in a container's *home* | content |
//! | --- | --- |
//! | `plan.json` | the [`Plan`], until the last pass is done. The worker that follows the container locks it |
//! | `last-pass` | the id of the [`Folders`] that ran the last pass |
//! | `N/` | the state of folder N's passes, which the container cannot reach |
//! | `N/files/` | the mounted folder |
//!
//! A pass and a removal lock the home. A pass would otherwise take the removed files for the container's deletions.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::{Client, ClientError};
use conclave_edge::to_json;
use conclave_proto::v1::ErrorReason;
use conclave_records::rooms;
use serde::{Deserialize, Serialize};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::engine::Engine;
use crate::error::{failure, of_backend};
use crate::name::has_exited;
use crate::tokens::FileAccess;
use crate::{Containers, Result};

const PLAN: &str = "plan.json";
const LAST_PASS: &str = "last-pass";
const FILES: &str = "files";
const INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Prepares the passes of `conclave room files sync` over one folder.
pub type OpenSync = fn(SyncedFolder) -> SyncPass;
/// Runs one pass, and blocks its thread meanwhile.
pub type SyncPass = Box<dyn FnMut() -> Result<()> + Send>;

pub struct SyncedFolder {
    pub client: Client,
    pub room: String,
    /// The folder in the room: empty, or with a final slash.
    pub prefix: String,
    pub read_only: bool,
    pub files: PathBuf,
    pub state: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub struct Plan {
    pub access: FileAccess,
    pub room_uid: String,
    pub folders: Vec<PlannedFolder>,
}

#[derive(Serialize, Deserialize)]
pub struct PlannedFolder {
    pub prefix: String,
    pub read_only: bool,
}

impl Plan {
    /// Returns the path to mount.
    pub fn add(&mut self, home: &Path, folder: PlannedFolder) -> PathBuf {
        let path = home.join(self.folders.len().to_string()).join(FILES);
        self.folders.push(folder);
        path
    }
}

/// Creates and fills the folders of a new container.
pub async fn create(engine: &Engine, key: &str, plan: &Plan) -> Result<()> {
    remove(engine, key).await?;
    let Some(home) = home(engine, key).filter(|_| !plan.folders.is_empty()) else { return Ok(()) };
    // The mounted folders are open to every user of the container, so this one keeps the machine's users out.
    DirBuilder::new().recursive(true).mode(0o700).create(&home).map_err(unusable)?;
    let draft = home.join("draft");
    fs::write(&draft, to_json(plan)).and_then(|()| fs::rename(&draft, home.join(PLAN))).map_err(unusable)?;
    sync_once(engine, key, Pass::Ordinary).await
}

/// Runs a pass now. The worker that follows the container repeats and reports one that fails.
pub async fn catch_up(engine: &Engine, key: &str) {
    let _ = Box::pin(sync_once(engine, key, Pass::Ordinary)).await;
}

/// Runs the last pass for a container that has ended, unless that is done.
pub async fn finish(engine: &Engine, key: &str) -> Result<()> {
    sync_once(engine, key, Pass::Last).await
}

pub async fn remove(engine: &Engine, key: &str) -> Result<()> {
    let Some(home) = home(engine, key) else { return Ok(()) };
    let removal = move || {
        let Some(_lock) = lock(&home)? else { return Ok(()) };
        optional(fs::remove_file(home.join(PLAN)))?;
        let trash = home.with_extension(Uuid::new_v4().to_string());
        if optional(fs::rename(&home, &trash))?.is_some()
            && let Err(error) = fs::remove_dir_all(&trash)
        {
            tracing::warn!(%error, path = ?trash, "folder of a container was not removed");
        }
        Ok(())
    };
    spawn_blocking(removal).await.map_err(unusable)?
}

/// Follows every container with folders that no other worker follows. Never returns if there can be any.
pub async fn follow_all(containers: Containers) {
    let mut tasks = JoinSet::new();
    let mut has_listed = false;
    loop {
        sleep(INTERVAL / 2).await;
        while tasks.try_join_next().is_some() {}
        let Ok(engine) = containers.engine().await else { continue };
        let Some(parent) = &engine.folders else { return };
        // A list lets the back end relay again for the containers of an earlier process.
        has_listed = has_listed || engine.list(&[]).await.is_ok();
        for home in fs::read_dir(parent).into_iter().flatten().flatten() {
            let Some(lock) = File::open(home.path().join(PLAN)).ok().filter(|plan| plan.try_lock().is_ok()) else {
                continue;
            };
            tasks.spawn(follow_with_lock(engine.clone(), home.file_name().to_string_lossy().into_owned(), lock));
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
    let Some(mut folders) = Folders::open(engine, key).await? else { return Ok(()) };
    let mut exit = engine.backend.wait(key);
    while timeout(INTERVAL, &mut exit).await.is_err() {
        folders = folders.sync(engine, Pass::Ordinary).await?;
    }
    let container = engine.backend.inspect(key).await.map_err(of_backend)?;
    // Only new passes are sure to look at every file.
    folders.passes.clear();
    folders.client = folders.plan.access.client(&engine.edge).await?;
    folders.sync(engine, if has_exited(&container) { Pass::Last } else { Pass::Ordinary }).await.map(drop)
}

async fn sync_once(engine: &Engine, key: &str, pass: Pass) -> Result<()> {
    let Some(folders) = Folders::open(engine, key).await? else { return Ok(()) };
    folders.sync(engine, pass).await.map(drop)
}

#[derive(Clone, Copy, PartialEq)]
enum Pass {
    Ordinary,
    Last,
}

/// The folders of one container.
struct Folders {
    home: PathBuf,
    /// Loses its link when the folders are finished or removed, even if a new container gets the same home.
    plan_file: File,
    plan: Plan,
    id: Uuid,
    client: Client,
    open_sync: OpenSync,
    passes: Vec<SyncPass>,
}

impl Folders {
    async fn open(engine: &Engine, key: &str) -> Result<Option<Folders>> {
        let Some(home) = home(engine, key) else { return Ok(None) };
        let Some(plan_file) = optional(File::open(home.join(PLAN)))? else { return Ok(None) };
        let plan: Plan = serde_json::from_reader(io::BufReader::new(&plan_file)).map_err(unusable)?;
        let client = plan.access.client(&engine.edge).await?;
        Ok(Some(Folders {
            home,
            plan_file,
            plan,
            id: Uuid::new_v4(),
            client,
            open_sync: engine.open_sync,
            passes: Vec::new(),
        }))
    }

    /// Passes remember the folder's state, so they start anew after those of another task.
    fn open_passes(&mut self) -> Result<()> {
        let Folders { home, plan, id, client, open_sync, passes, .. } = self;
        let last_pass = home.join(LAST_PASS);
        if !passes.is_empty() && fs::read(&last_pass).is_ok_and(|last| last == id.as_bytes()) {
            return Ok(());
        }
        fs::write(last_pass, id.as_bytes()).map_err(unusable)?;
        let folders = plan.folders.iter().enumerate().map(|(index, folder)| SyncedFolder {
            client: client.clone(),
            room: plan.access.room.clone(),
            prefix: folder.prefix.clone(),
            read_only: folder.read_only,
            files: home.join(index.to_string()).join(FILES),
            state: home.join(index.to_string()),
        });
        *passes = folders.map(*open_sync).collect();
        Ok(())
    }

    async fn sync(mut self, engine: &Engine, pass: Pass) -> Result<Folders> {
        let Plan { access, room_uid, .. } = &self.plan;
        // A later room with the same name must not get these files.
        if rooms::find(&engine.edge.own_actor(&access.project), &access.room, room_uid).await?.is_none() {
            self.plan.folders.clear();
            self.passes.clear();
        }
        spawn_blocking(move || self.run_passes(pass).map(|()| self)).await.map_err(unusable)?
    }

    fn run_passes(&mut self, pass: Pass) -> Result<()> {
        let _lock = lock(&self.home)?;
        if self.plan_file.metadata().map_err(unusable)?.nlink() == 0 {
            return Ok(());
        }
        self.open_passes()?;
        let results: Vec<_> = self.passes.iter_mut().map(|run| run()).collect();
        results.into_iter().collect::<Result<()>>()?;
        if pass == Pass::Last { fs::remove_file(self.home.join(PLAN)).map_err(unusable) } else { Ok(()) }
    }
}

fn home(engine: &Engine, key: &str) -> Option<PathBuf> {
    engine.folders.as_ref().map(|parent| parent.join(key))
}

fn lock(home: &Path) -> Result<Option<File>> {
    optional(File::open(home).and_then(|folder| folder.lock().map(|()| folder)))
}

fn optional<T>(result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(unusable),
    }
}

fn unusable(error: impl std::fmt::Display) -> ClientError {
    failure(ErrorReason::ContainerFailed, &format!("containers.folder cannot be used: {error}"))
}
