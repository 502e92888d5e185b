//! Loads a backup into an empty store, from which a recovery then makes a new cluster.
//!
//! ```text
//! records ─► objects ─► name the losses ─► (consent) ─► remove their remains ─► later revocations ─►
//! hold effects ─► cluster table
//! ```

mod hold;
mod load;
mod remains;
mod revocations;
mod scratch;
mod selection;

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use conclave_cluster::recovery;
use conclave_objects::Objects;
use conclave_storage::Engine;
use conclave_types::{ClusterUuid, RoomUid};
use futures::TryStreamExt;
use futures::future::{LocalBoxFuture, ready};

use crate::index::no_such_room;
use crate::losses::{Loss, Losses, abridged};
use crate::progress::{Progress, note};
use crate::tables::Tables;
use crate::{Manifest, Repository, SavedRoom};
pub use revocations::Revoked;
pub use scratch::{Scratch, Stage};
use selection::Selection;

const NEEDS_OBJECTS: &str = "the backup has files in an object store: give --object-store";
/// The remedy for a restore from a partial backup.
pub const ACCEPT_PARTIAL: &str = "use a whole backup, or restore with `--accept-losses`";

pub struct Restore {
    pub backup: Manifest,
    /// The object store for the files of the new cluster.
    pub objects: Option<Objects>,
    /// True to go on without the rooms and files whose parts are damaged, and to use a partial backup.
    pub accepts_losses: bool,
    repository: Repository,
    /// `None` for the whole cluster.
    selection: Option<Selection>,
    progress: Progress,
}

pub async fn find_room(repository: &Repository, backup: &Manifest, project: &str, name: &str) -> Result<SavedRoom> {
    let mut found = repository.rooms(backup).try_filter(|room| ready(room.project == project && room.name == name));
    found.try_next().await?.ok_or_else(|| no_such_room(backup, project, name))
}

impl Restore {
    pub fn of_cluster(repository: Repository, backup: Manifest, objects: Option<Objects>) -> Result<Restore> {
        ensure!(backup.objects == 0 || objects.is_some(), NEEDS_OBJECTS);
        let progress = Progress::new("restored", backup.size_bytes);
        Ok(Restore { backup, objects, accepts_losses: false, repository, selection: None, progress })
    }

    /// Selects some rooms, and the system rooms that hold their tables and settings, for reading only.
    pub async fn of_rooms(
        repository: Repository,
        backup: Manifest,
        objects: Option<Objects>,
        project: &str,
        rooms: &[SavedRoom],
    ) -> Result<Restore> {
        let selection = Some(Selection::of(&repository, &backup, project, rooms).await?);
        Ok(Restore {
            backup,
            objects,
            accepts_losses: false,
            repository,
            selection,
            progress: Progress::new("read", 0),
        })
    }

    /// Fills `engine`, the store in `scratch`, and returns what the backup has lost. Blocks its thread at times.
    pub fn load<'a>(
        &'a self,
        engine: Arc<dyn Engine>,
        scratch: &'a mut Scratch,
    ) -> LocalBoxFuture<'a, Result<Vec<Loss>>> {
        Box::pin(async move {
            if !self.accepts_losses {
                self.backup.check_whole(ACCEPT_PARTIAL)?;
            }
            if scratch.stage() != Stage::New {
                note(&format!("going on after {} MiB", scratch.journal.done_bytes >> 20));
            }
            if scratch.stage() != Stage::Salvaging {
                self.progress.add(scratch.journal.done_bytes as usize);
                Box::pin(self.load_repaired(&*engine, scratch)).await?;
                Box::pin(self.load_records(&engine, scratch)).await?;
                Box::pin(self.load_objects(scratch)).await?;
            }
            let losses = self.assess(scratch).await?;
            // The operator has already accepted the objects that were missing when the backup was taken.
            let is_damaged = scratch.journal.lost.iter().any(|entry| entry.part().is_some());
            if is_damaged && !losses.named.is_empty() && !self.accepts_losses {
                losses.named.iter().for_each(|loss| note(&format!("lost: {loss}")));
                bail!(
                    "the backup has lost {}: use another backup, or add --accept-losses to restore all else",
                    abridged(&losses.named)
                );
            }
            scratch.save(Stage::Salvaging)?;
            let mut table = self.backup.table()?;
            remains::remove(&Tables(&*engine), table.shard_count(), &losses)?;
            if self.selection.is_none() {
                let revoked = Box::pin(Revoked::find(&self.repository, &self.backup)).await?;
                Box::pin(revoked.end_room_keys(&self.repository, &Tables(&*engine))).await?;
                table = revoked.table;
                hold::hold_effects(&Tables(&*engine), table.shard_count(), &self.backup.id())?;
            }
            engine.write(recovery::storing(&table))?;
            Ok(losses.named)
        })
    }

    /// Returns the result of a finished [`Restore::load`] again.
    pub async fn losses(&self, scratch: &Scratch) -> Result<Vec<Loss>> {
        Ok(self.assess(scratch).await?.named)
    }

    /// Deletes the objects of a cluster that will not run again.
    pub async fn delete_objects(&self, cluster: ClusterUuid) {
        if let Some(objects) = self.objects.as_ref().filter(|_| self.backup.objects > 0)
            && let Err(error) = Box::pin(objects.delete_prefix(&cluster.to_string())).await
        {
            eprintln!("notice: unused objects may remain under {cluster}/ in the object store: {error}");
        }
    }

    async fn assess(&self, scratch: &Scratch) -> Result<Losses> {
        Box::pin(Losses::assess(&self.repository, &self.backup, &scratch.journal.lost, &|room| self.wants_room(room)))
            .await
    }

    fn wants_room(&self, room: RoomUid) -> bool {
        self.selection.as_ref().is_none_or(|only| only.rooms.contains(&room))
    }
}
