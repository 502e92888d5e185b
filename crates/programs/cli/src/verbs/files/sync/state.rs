//! Remembers which files were equal after the last pass. Only this tells a deleted file from one that is new elsewhere.

use std::collections::BTreeMap;
use std::io::Write;

use anyhow::{Context, Result};
use conclave_proto::v1::{self, ErrorReason};
use serde::{Deserialize, Serialize};

use crate::verbs::files::local::{Folder, Stamp, is_reserved};
use crate::verbs::files::remote::Remote;

const FILE: &str = ".conclave-sync.json";

/// The files below a folder of a room, by their relative paths.
pub struct Listing {
    pub files: BTreeMap<String, v1::File>,
    pub revision: u64,
    /// The folder's resource name.
    source: String,
    /// Time at which the room was created. `None` if the credential may not read it.
    room_created: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
pub struct State {
    pub files: BTreeMap<String, Synced>,
    /// The highest room revision seen.
    revision: u64,
    source: String,
    room_created: Option<String>,
}

/// A version in the room and a local file that had the same content.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Synced {
    pub etag: String,
    pub crc32c: u32,
    pub revision: u64,
    pub stamp: Stamp,
}

/// A path with its new record, or with `None` if it is gone on both sides.
pub type Change = (String, Option<Synced>);

impl Listing {
    pub async fn read(remote: &Remote, prefix: &str) -> Result<Listing> {
        let listed = remote.list(prefix, "").await?;
        let request = v1::GetRoomRequest { name: remote.room.clone(), ..Default::default() };
        let room_created = match remote.client.call_with_retries(request).await {
            Err(error) if error.reason == Some(ErrorReason::ScopeMissing) => None,
            found => found?.room.and_then(|room| room.create_time).map(|time| time.to_string()),
        };
        let with_path = |file: v1::File| Some((file.path.strip_prefix(prefix)?.to_owned(), file));
        let files = listed.files.into_iter().filter_map(with_path).filter(|(path, _)| !is_reserved(path)).collect();
        Ok(Listing { files, revision: listed.revision, source: remote.name(prefix), room_created })
    }
}

impl State {
    /// Starts afresh if the state is about another room or folder. That room's files would otherwise seem deleted.
    pub fn load(folder: &Folder, listing: &Listing) -> Result<State> {
        let stored: State = match folder.open(FILE)? {
            None => State::default(),
            Some(file) => serde_json::from_str(&std::io::read_to_string(file)?)
                .with_context(|| format!("{FILE} is damaged; delete it to compare all files anew"))?,
        };
        let Listing { revision, source, room_created, .. } = listing;
        let is_same = (&stored.source, &stored.room_created) == (source, room_created) && stored.revision <= *revision;
        let files = if is_same { stored.files } else { BTreeMap::new() };
        Ok(State { files, revision: *revision, source: source.clone(), room_created: room_created.clone() })
    }

    pub fn record(&mut self, (path, synced): &Change) {
        self.files.remove(path);
        if let Some(synced) = synced {
            self.revision = self.revision.max(synced.revision);
            self.files.insert(path.clone(), synced.clone());
        }
    }

    pub fn save(&self, folder: &Folder) -> Result<()> {
        let mut draft = folder.draft(FILE)?;
        draft.file.write_all(&serde_json::to_vec(self)?)?;
        draft.file.sync_all()?;
        draft.keep().map(drop)
    }
}

impl Synced {
    pub fn new(file: &v1::File, stamp: Stamp) -> Synced {
        Synced { etag: file.etag.clone(), crc32c: file.crc32c, revision: file.revision, stamp }
    }
}
