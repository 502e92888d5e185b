//! Treats a container's SQLite database and its side files as one file, so that the room always has a sound one.
//!
//! The room gets a copy without side files. It can have some from another source, which are downloaded as usual, and
//! deleted in the commit that replaces their database.

use anyhow::{Context, Result};
use conclave_proto::v1::{CommitRequest, CommitWrite, DeleteFileRequest, File, commit_write};
use indicatif::ProgressBar;

use super::Syncer;
use super::plan::{Sides, Step};
use super::view::View;
use crate::verbs::files::local::{Kind, Stamp, owner_of_side, side_files};
use crate::verbs::files::remote::send;

/// The label that tells a pass its own upload, if that was never recorded.
const ORIGIN: &str = "conclave.copy-of";

impl Syncer {
    /// Side files are ordinary files outside of containers, and where nothing is uploaded.
    pub(super) fn is_database(&self, path: &str) -> bool {
        self.arguments.for_container && !self.arguments.read_only && self.folder.is_database(path)
    }

    /// Returns the database that the path is, or belongs to. Opens no file that is in step and has no side file's name.
    pub(super) fn database_of<'a>(&self, view: &View, path: &'a str) -> Option<&'a str> {
        let Sides { synced, local, remote } = view.sides(path);
        let is_in_step =
            synced.zip(remote).is_some_and(|(synced, remote)| synced.is_of(remote) && Some(synced.stamp) == local);
        let owner =
            owner_of_side(path).filter(|owner| view.local.entries.contains_key(*owner) && self.is_database(owner));
        owner.or_else(|| (local.is_some() && !is_in_step && self.is_database(path)).then_some(path))
    }

    /// Adds the state of the database's log to its stamp, unless both are as they came from the room.
    pub(super) fn restamp(&self, view: &mut View, path: &str) {
        let Some(stamp) = view.local.entries.get_mut(path) else { return };
        stamp.log_changed = None;
        let is_synced =
            |path: &str, stamp: Stamp| view.state.files.get(path).is_some_and(|synced| synced.stamp == stamp);
        let log =
            self.folder.pending_log(path).filter(|(side, log)| !(is_synced(side, *log) && is_synced(path, *stamp)));
        stamp.log_changed = log.map(|(_, log)| (log.size_bytes, log.changed.unwrap_or_default()));
    }

    pub(super) fn decide_database(&self, sides: Sides<'_>, path: &str) -> Result<Option<Step>> {
        let Some(local) = sides.local else { return Ok(None) };
        let synced = sides.synced.filter(|synced| sides.remote.is_some_and(|remote| synced.is_of(remote)));
        let step = match synced {
            // The content of the file alone says nothing.
            Some(synced) if local.log_changed.is_some() && synced.stamp == local => {
                synced.changing.map(|_| Step::Record)
            }
            Some(_) if local.log_changed.is_some() => Some(Step::Upload(None)),
            None if local.log_changed.is_some() => {
                Some(sides.remote.map_or(Step::Upload(local.kind), |_| Step::SetAside))
            }
            _ => self.decide_file(sides, path)?,
        };
        let is_own = sides.remote.is_some_and(|remote| remote.metadata.get(ORIGIN) == Some(&origin(sides, local)));
        Ok(if step == Some(Step::SetAside) && is_own { Some(Step::Upload(None)) } else { step })
    }

    /// `of_database` is the step of the database to which the side file belongs.
    pub(super) fn decide_side(&self, sides: Sides<'_>, path: &str, of_database: Option<Step>) -> Result<Option<Step>> {
        Ok(match of_database {
            Some(Step::Upload(_) | Step::SetAside) => None,
            Some(Step::DeleteLocal) if sides.remote.is_none() => sides.local.map(|_| Step::DeleteLocal),
            _ if sides.remote.is_none() && sides.synced.is_none() => None,
            // A program that has the database open would take another log for its own.
            _ if owner_of_side(path).is_some_and(|database| self.folder.has_writer(database)) => None,
            _ => self.decide_file(sides, path)?.filter(|step| !matches!(step, Step::Upload(_) | Step::SetAside)),
        })
    }

    pub(super) async fn upload_database(
        &self,
        path: &str,
        kind: Option<Kind>,
        view: &View,
        bar: &ProgressBar,
    ) -> Result<File> {
        let sides = view.sides(path);
        // The file loses its name with the draft.
        let mut copy = self.state_folder.draft_for("copy", None, true)?.file.try_clone()?;
        let size_bytes = self.folder.copy_database(path, &mut copy)?;
        let mut options = self.upload_options(path, size_bytes, kind, sides.remote);
        options.metadata.extend(sides.local.map(|local| (ORIGIN.into(), origin(sides, local))));
        let mut writer = self.remote.client.upload(options);
        if let Err(error) = send(copy, &mut writer, bar).await {
            writer.abort().await;
            return Err(error);
        }
        let outdated = side_files(path).into_iter().filter(|side| view.remote.files.contains_key(side));
        let delete = |side: String| {
            let request = DeleteFileRequest { name: self.remote.name(&self.in_room(&side)), ..Default::default() };
            CommitWrite { kind: Some(commit_write::Kind::DeleteFile(request)) }
        };
        let deletions: Vec<_> = outdated.map(delete).collect();
        if deletions.is_empty() {
            return Ok(writer.finish().await?);
        }
        let writes = [vec![writer.into_write().await?], deletions].concat();
        let request = CommitRequest { parent: self.remote.room.clone(), writes, ..Default::default() };
        let results = self.remote.client.call_with_retries(request).await?.results;
        let is_own = |file: &File| results.first().is_some_and(|written| written.revision == file.revision);
        self.remote.file(&self.in_room(path)).await?.filter(is_own).context("the room's file changed during the pass")
    }
}

/// Names the local file, and the version in the room that it continues.
fn origin(sides: Sides<'_>, local: Stamp) -> String {
    format!("{} {}", local.inode, sides.synced.map_or("", |synced| &synced.etag))
}
