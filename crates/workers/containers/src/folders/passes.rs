//! Runs passes over all folders of one container.

use std::fs::{self, File};
use std::io::BufReader;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use conclave_proto::v1::{ErrorReason, Room};
use conclave_records::rooms;
use tokio::task::spawn_blocking;
use uuid::Uuid;

use super::helper::Task;
use super::{Origin, PLAN, Plan, SyncPass, SyncedFolder, copies, home, lock, optional, unusable};
use crate::engine::Engine;
use crate::error::failure;
use crate::{Result, is_shared_with};

const LAST_PASS: &str = "last-pass";

#[derive(Clone, Copy, PartialEq)]
pub enum Pass {
    Ordinary,
    Last,
}

pub struct Passes {
    root: PathBuf,
    home: PathBuf,
    /// Loses its link when the folders are finished or removed, even if a new container gets the same home.
    plan_file: File,
    id: Uuid,
    folders: Vec<Folder>,
}

struct Folder {
    origin: Origin,
    place: SyncedFolder,
    open: Box<dyn Fn(SyncedFolder) -> SyncPass + Send>,
    pass: Option<SyncPass>,
    is_allowed: bool,
}

impl Passes {
    /// Returns `None` if the container has no folders, or after its last pass.
    pub async fn open(engine: &Engine, key: &str) -> Result<Option<Passes>> {
        let (Some(root), Some(home)) = (engine.root.clone(), home(engine, key)) else { return Ok(None) };
        let Some(plan_file) = optional(File::open(home.join(PLAN)))? else { return Ok(None) };
        let plan: Plan = serde_json::from_reader(BufReader::new(&plan_file)).map_err(unusable)?;
        let mut folders = Vec::new();
        for (origin, place) in plan.folders(&home) {
            if find(engine, origin).await?.is_some() {
                folders.push(Folder::open(engine, origin.clone(), place).await?);
            }
        }
        Ok(Some(Passes { root, home, plan_file, id: Uuid::new_v4(), folders }))
    }

    /// Returns the result of the pass beside the value for the next one.
    pub async fn run(mut self, engine: &Engine, pass: Pass) -> Result<(Passes, Result<()>)> {
        for mut folder in std::mem::take(&mut self.folders) {
            if let Some(room) = find(engine, &folder.origin).await? {
                folder.is_allowed = folder
                    .origin
                    .access
                    .guest
                    .iter()
                    .all(|(guest, read_only)| is_shared_with(&room, guest, *read_only));
                self.folders.push(folder);
            }
        }
        let work = move || {
            let result = self.run_locked(pass);
            (self, result)
        };
        spawn_blocking(work).await.map_err(unusable)
    }

    /// Lets the next pass look at every file.
    pub fn forget(&mut self) {
        self.folders.iter_mut().for_each(|folder| folder.pass = None);
    }

    fn run_locked(&mut self, pass: Pass) -> Result<()> {
        let _lock = lock(&self.home)?;
        if self.plan_file.metadata().map_err(unusable)?.nlink() == 0 {
            return Ok(());
        }
        // Passes remember the folder's state, so they start anew after those of another task.
        let last_pass = self.home.join(LAST_PASS);
        if !fs::read(&last_pass).is_ok_and(|last| last == self.id.as_bytes()) {
            fs::write(last_pass, self.id.as_bytes()).map_err(unusable)?;
            self.forget();
        }
        let results: Vec<_> = self.folders.iter_mut().map(Folder::sync).collect();
        results.into_iter().collect::<Result<()>>()?;
        if pass == Pass::Last {
            fs::remove_file(self.home.join(PLAN)).map_err(unusable)?;
            for folder in self.folders.drain(..) {
                // Without the copy, the next start only takes longer.
                let _ = copies::keep(&self.root, &folder.origin, &folder.place);
            }
        }
        Ok(())
    }
}

impl Folder {
    async fn open(engine: &Engine, origin: Origin, place: SyncedFolder) -> Result<Folder> {
        let token = match origin.access.token(&engine.edge).await {
            // A storage that is no longer shared must not hold up the container's other folders.
            Err(error) if error.code == tonic::Code::Unauthenticated && origin.access.guest.is_some() => {
                let open = Box::new(move |_| -> SyncPass {
                    let error = error.clone();
                    Box::new(move || Err(error.clone()))
                });
                return Ok(Folder { origin, place, open, pass: None, is_allowed: false });
            }
            token => token?,
        };
        let client = engine.edge.client(&token)?;
        let (helper, open_sync) = (engine.helper.clone(), engine.open_sync);
        let open = Box::new(move |folder| match &helper {
            Some(helper) => helper.open(Task::Sync { token: token.clone(), folder }),
            None => open_sync(client.clone(), folder),
        });
        Ok(Folder { origin, place, open, pass: None, is_allowed: true })
    }

    fn sync(&mut self) -> Result<()> {
        if !self.is_allowed && self.place.read_only {
            return Ok(());
        } else if !self.is_allowed {
            return Err(failure(ErrorReason::ContainerFailed, "the project's storage no longer lists this room"));
        }
        self.pass.get_or_insert_with(|| (self.open)(self.place.clone()))()
    }
}

/// A later room with the same name must not get these files.
async fn find(engine: &Engine, Origin { access, room_uid }: &Origin) -> Result<Option<Room>> {
    rooms::find(&engine.edge.own_actor(&access.project), &access.room, room_uid).await
}
