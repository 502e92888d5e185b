//! Selects the records that a temporary host needs to serve some rooms of one project.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use conclave_room::backup::room_ranges;
use conclave_types::RoomUid;
use conclave_types::system::CLUSTER_PROJECT;
use futures::TryStreamExt;

use crate::{Manifest, Repository, SavedRoom};

/// Purposes of the cluster's system rooms that hold the addresses of rooms.
const DIRECTORIES: [&str; 2] = ["cluster-routes", "cluster-mailboxes"];

#[derive(Default)]
pub struct Selection {
    pub rooms: BTreeSet<RoomUid>,
    /// The end of each range of keys, by its start. The ranges do not overlap.
    keys: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Selection {
    pub async fn of(
        repository: &Repository,
        backup: &Manifest,
        project: &str,
        chosen: &[SavedRoom],
    ) -> Result<Selection> {
        let shards = backup.table()?.shard_count();
        let chosen: BTreeSet<&str> = chosen.iter().map(|room| room.uid.as_str()).collect();
        let mut selection = Selection::default();
        let mut rooms = repository.rooms(backup);
        while let Some(room) = rooms.try_next().await? {
            let is_directory =
                room.project == CLUSTER_PROJECT && room.purpose().is_some_and(|purpose| DIRECTORIES.contains(&purpose));
            let is_needed = room.is_shared() || chosen.contains(room.tables_of().unwrap_or(&room.uid));
            if is_directory || (room.project == project && is_needed) {
                let uid: RoomUid = room.uid.parse()?;
                let shard = conclave_placement::shard_of(uid.slot, shards);
                let ranges = room_ranges(shard, uid, &room.project.parse()?, &room.name.parse()?);
                selection.keys.extend(ranges.map(|range| (range.start, range.end)));
                selection.rooms.insert(uid);
            }
        }
        Ok(selection)
    }

    /// True if any key from `first` to `last` is selected.
    pub fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        self.keys.range(..=last.to_vec()).next_back().is_some_and(|(_, end)| first < end.as_slice())
    }
}
