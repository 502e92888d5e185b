//! Remembers which files were equal on both sides. Only this tells a deleted file from one that is new elsewhere.
//!
//! Changes are appended to a log, so that recording one costs the same in a folder of any size.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Write};

use anyhow::{Context, Result};
use conclave_client::Checksums;
use conclave_proto::v1;
use serde::{Deserialize, Serialize};

use super::listing::Listing;
use crate::verbs::files::local::{Folder, Stamp};

pub const FILE: &str = ".conclave-sync.json";
const LOG: &str = ".conclave-sync.log";

#[derive(Default, Serialize, Deserialize)]
pub struct State {
    pub files: BTreeMap<String, Synced>,
    /// The folders that were on other disks.
    #[serde(default)]
    pub mounts: BTreeSet<String>,
    /// The highest room revision seen.
    revision: u64,
    /// The resource name of the room's folder.
    source: String,
    room_created: Option<String>,
    history_start: Option<u64>,
    /// Marks the lines of the log that continue this file. `None` while the file must be written whole.
    log_id: Option<u32>,
    #[serde(skip)]
    logged: usize,
    /// The stamps of both files, as this process last saw them.
    #[serde(skip)]
    stamps: [Option<Stamp>; 2],
}

/// A version in the room and a local file that had the same content.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Synced {
    pub etag: String,
    pub crc32c: u32,
    #[serde(default)]
    pub sha256: String,
    pub revision: u64,
    pub stamp: Stamp,
    /// The side that a step was about to change. If the pass ended there, a change on that side may be the pass's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changing: Option<Side>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Side {
    Local,
    Remote,
}

/// A path with its new record, or with `None` if it is gone on both sides.
pub type Change = (String, Option<Synced>);

impl State {
    pub fn load(folder: &Folder) -> Result<State> {
        let damaged = || format!("{FILE} is damaged; delete it to compare all files anew");
        let mut state: State = match folder.open(FILE)? {
            None => State::default(),
            Some(file) => serde_json::from_reader(BufReader::new(file)).with_context(damaged)?,
        };
        if let Some(log) = folder.open(LOG)? {
            let id = state.log_id.take();
            // A crash can leave half a line at the end.
            for line in BufReader::new(log).split(b'\n') {
                match serde_json::from_slice::<(u32, Change)>(&line?) {
                    Ok((of, change)) if Some(of) == id => state.apply(change),
                    _ => break,
                }
            }
        }
        Ok(State { stamps: stamps(folder)?, ..state })
    }

    /// Forgets the records that say nothing about this room and these paths, whose files would otherwise seem deleted
    /// or replaced. Returns true if the room is another one, or has gone back.
    pub fn adapt(&mut self, source: String, listing: &Listing, folder: &Folder) -> bool {
        let Listing { revision, room_created, history_start, files, .. } = listing;
        let is_same_history = self.source == source
            && (self.room_created.is_none() || self.room_created == *room_created)
            && self.history_start.map_or(self.revision >= *history_start, |start| start == *history_start)
            && self.revision <= *revision;
        let known = self.files.len();
        let is_still_there = |path: &String, synced: &Synced| {
            self.source == source && files.get(path).is_some_and(|file| synced.is_of(file))
        };
        self.files.retain(|path, synced| !folder.excludes(path) && (is_same_history || is_still_there(path, synced)));
        if !is_same_history || self.files.len() < known {
            self.log_id = None;
        }
        (self.source, self.revision) = (source, *revision);
        (self.room_created, self.history_start) = (room_created.clone(), Some(*history_start));
        !is_same_history && known > 0
    }

    /// False if another process, or the user, has changed or deleted the stored state.
    pub fn is_current(&self, folder: &Folder) -> bool {
        stamps(folder).is_ok_and(|stamps| stamps == self.stamps)
    }

    pub fn set_mounts(&mut self, mounts: BTreeSet<String>) {
        if self.mounts != mounts {
            (self.mounts, self.log_id) = (mounts, None);
        }
    }

    pub fn record(&mut self, changes: Vec<Change>, folder: &Folder) -> Result<()> {
        let mut lines = Vec::new();
        for change in changes {
            serde_json::to_writer(&mut lines, &(self.log_id, &change))?;
            lines.push(b'\n');
            self.apply(change);
        }
        if self.log_id.is_none() || self.logged > self.files.len() {
            return self.save(folder);
        }
        if !lines.is_empty() {
            let mut log = folder.append(LOG)?;
            log.write_all(&lines).and_then(|()| log.sync_data())?;
            self.stamps[1] = folder.stamp(LOG)?;
        }
        Ok(())
    }

    /// Leaves the state in one file.
    pub fn close(mut self, folder: &Folder) -> Result<()> {
        if self.logged > 0 && self.is_current(folder) { self.save(folder) } else { Ok(()) }
    }

    fn save(&mut self, folder: &Folder) -> Result<()> {
        (self.log_id, self.logged) = (Some(getrandom::u32()?), 0);
        let mut draft = folder.draft(FILE, None).with_context(|| format!("cannot write {FILE}"))?;
        draft.file.write_all(&serde_json::to_vec(self)?)?;
        draft.file.sync_all()?;
        self.stamps = [Some(draft.keep()?), None];
        folder.sync_parent(FILE);
        folder.remove(LOG)
    }

    fn apply(&mut self, (path, synced): Change) {
        self.logged += 1;
        self.files.remove(&path);
        if let Some(synced) = synced {
            self.revision = self.revision.max(synced.revision);
            self.files.insert(path, synced);
        }
    }
}

impl Synced {
    pub fn new(file: &v1::File, stamp: Stamp) -> Synced {
        Synced {
            etag: file.etag.clone(),
            crc32c: file.crc32c,
            sha256: file.sha256.clone(),
            revision: file.revision,
            stamp,
            changing: None,
        }
    }

    pub fn is_of(&self, file: &v1::File) -> bool {
        (&self.etag, self.crc32c) == (&file.etag, file.crc32c)
    }

    pub fn has_content(&self, content: &Checksums) -> bool {
        content.matches(&v1::File {
            size_bytes: self.stamp.size_bytes,
            crc32c: self.crc32c,
            sha256: self.sha256.clone(),
            ..Default::default()
        })
    }
}

fn stamps(folder: &Folder) -> Result<[Option<Stamp>; 2]> {
    Ok([folder.stamp(FILE)?, folder.stamp(LOG)?])
}
