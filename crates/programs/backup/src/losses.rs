//! Finds the rooms and files that are lost with some parts of a backup.
//!
//! | lost part | loss |
//! | --- | --- |
//! | an object, or records with only the content of files | those files |
//! | other records of rooms | those rooms |
//! | records of a whole shard, and their spare | the shard's rooms |

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

use anyhow::{Context, Result};
use conclave_room::backup::files::content_of;
use conclave_room::backup::{own_ranges, room_of};
use conclave_types::{ContentId, RoomUid, ShardId};
use serde::Serialize;

use crate::index::Index;
use crate::manifest::Entry;
use crate::{Manifest, Repository, SavedRoom, databases};

/// Number of items that an error message names.
const NAMED_IN_MESSAGE: usize = 5;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Loss {
    pub project: String,
    pub room: String,
    /// True if the loss is in the room's databases, tables or memories.
    pub tables: bool,
    /// The file or database; `None` if everything is lost.
    pub path: Option<String>,
}

#[derive(Default)]
pub(crate) struct Losses {
    pub named: Vec<Loss>,
    pub shards: BTreeSet<ShardId>,
    pub rooms: BTreeSet<RoomUid>,
    /// The content whose records are incomplete.
    pub content: BTreeMap<RoomUid, Vec<RangeInclusive<ContentId>>>,
    /// The content that lacks objects.
    objects: BTreeMap<RoomUid, BTreeSet<ContentId>>,
}

impl Losses {
    /// Names only the losses in the rooms that `is_wanted` selects.
    pub async fn assess(
        repository: &Repository,
        backup: &Manifest,
        lost: &[Entry],
        is_wanted: &dyn Fn(RoomUid) -> bool,
    ) -> Result<Losses> {
        let mut losses = Losses::default();
        if lost.is_empty() {
            return Ok(losses);
        }
        let mut index = Index::read(repository, backup).await?;
        for entry in lost {
            match entry {
                Entry::Records { shard, first, last, .. } => {
                    losses.add_records(&index, ShardId(*shard), [&hex::decode(first)?, &hex::decode(last)?])
                }
                Entry::Object { key, .. } | Entry::MissingObject { key } => {
                    let (room, content) = owner_of(key)?;
                    losses.objects.entry(room).or_default().insert(content);
                }
                Entry::Room(_) | Entry::TrashedRoom { .. } => {}
            }
        }
        losses.rooms.extend(index.rooms.keys().filter(|room| losses.shards.contains(&index.shard(**room))));
        for (uid, room) in index.rooms.clone().into_iter().filter(|(uid, _)| is_wanted(*uid)) {
            losses.name(&mut index, uid, &room).await?;
        }
        losses.named.sort();
        losses.named.dedup();
        Ok(losses)
    }

    fn add_records(&mut self, index: &Index, shard: ShardId, keys: [&[u8]; 2]) {
        let [Some(first), Some(last)] = keys.map(|key| room_of(shard, key)) else {
            self.shards.insert(shard);
            return;
        };
        if let [Some(from), Some(to)] = keys.map(|key| content_of(shard, key))
            && first == last
        {
            self.content.entry(first).or_default().push(from..=to);
            return;
        }
        let [_, documents] = own_ranges(shard, first);
        let has_only_documents = keys[0] >= documents.start.as_slice();
        let rooms = index.rooms.range(first..=last).filter(|(uid, _)| index.shard(**uid) == shard);
        self.rooms.extend(
            rooms.filter(|(_, room)| !has_only_documents || room.has_documents != Some(false)).map(|(uid, _)| uid),
        );
        self.rooms.extend(index.trashed_rooms.range(first..=last).filter(|uid| index.shard(**uid) == shard));
        // The index lacks the rooms that were being deleted.
        self.rooms.extend([first, last].into_iter().filter(|room| !index.rooms.contains_key(room)));
    }

    async fn name(&mut self, index: &mut Index, uid: RoomUid, room: &SavedRoom) -> Result<()> {
        let owner = room.tables_of().and_then(|owner| index.rooms.get_key_value(&owner.parse().ok()?));
        if owner.is_some_and(|(owner, _)| self.rooms.contains(owner)) {
            self.rooms.insert(uid);
            return Ok(());
        }
        let name = owner.map_or(&room.name, |(_, owner)| &owner.name);
        let whole = Loss { project: room.project.clone(), room: name.clone(), tables: owner.is_some(), path: None };
        let (ranges, ids) = (self.content.get(&uid), self.objects.get(&uid));
        if self.rooms.contains(&uid) {
            self.named.push(whole);
        } else if ranges.is_some() || ids.is_some() {
            let is_lost = |id| {
                ids.is_some_and(|ids| ids.contains(&id))
                    || ranges.into_iter().flatten().any(|range| range.contains(&id))
            };
            let files = index.files(uid, "").await?.into_iter();
            let lost = files.filter(|(_, file)| file.content.size_bytes > 0 && is_lost(file.content.id));
            for (path, _) in lost {
                let head = if whole.tables { index.database(uid, path.as_str()).await? } else { None };
                if head.clone().is_none_or(|head| databases::needs(head, path.as_str())) {
                    let path = head.and_then(databases::name).unwrap_or_else(|| path.to_string());
                    self.named.push(Loss { path: Some(path), ..whole.clone() });
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(path) = &self.path {
            write!(f, "{}{path:?} of ", if self.tables { "" } else { "file " })?;
        }
        write!(f, "{}room {}/{}", if self.tables { "the databases of " } else { "" }, self.project, self.room)
    }
}

/// Joins the first few items, and counts the rest.
pub fn abridged(items: &[impl ToString]) -> String {
    let rest = (items.len() > NAMED_IN_MESSAGE).then(|| format!("and {} more", items.len() - NAMED_IN_MESSAGE));
    items.iter().take(NAMED_IN_MESSAGE).map(ToString::to_string).chain(rest).collect::<Vec<_>>().join(", ")
}

/// Returns the room and the content that an object's key names.
pub(crate) fn owner_of(key: &str) -> Result<(RoomUid, ContentId)> {
    let mut names = key.split('/');
    let owner = names.next().and_then(|room| room.parse().ok()).zip(names.next().and_then(|id| id.parse().ok()));
    owner.with_context(|| format!("the index is damaged: {key:?} is not the key of an object"))
}
