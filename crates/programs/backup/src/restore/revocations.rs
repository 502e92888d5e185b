//! Adds what later backups know to be revoked, so that a restore does not revive it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use bytes::Bytes;
use conclave_cluster::ClusterTable;
use conclave_proto::internal::v1::BackupRecords;
use conclave_room::backup::room_keys;
use conclave_room::{Pairs, TableError, TableReads, read};
use conclave_types::{RoomUid, ShardId, Timestamp};
use futures::TryStreamExt;
use prost::Message;

use super::hold::run;
use crate::manifest::Entry;
use crate::progress::note;
use crate::repository::unless_damaged;
use crate::tables::Tables;
use crate::{Manifest, Repository, SavedRoom};

/// A backup's table with the revocations of later backups.
pub struct Revoked {
    pub table: ClusterTable,
    /// The readable later backups of the same cluster, from the newest to the first that is whole.
    newest: Vec<Manifest>,
}

impl Revoked {
    /// Takes each project's revocations from the newest backup that has the project: of the backup's own cluster, and of
    /// each that was restored from it. A project may have been deleted before the last backup.
    pub async fn find(repository: &Repository, backup: &Manifest) -> Result<Revoked> {
        let mut revoked = Revoked { table: backup.table()?, newest: Vec::new() };
        let (mut seen, mut source) = (BTreeSet::new(), backup.id());
        for id in repository.ids().await?.into_iter().rev().take_while(|id| *id != backup.id()) {
            let later = unless_damaged(repository.manifest(&id).await)?.map_err(anyhow::Error::from);
            let (table, later) = match later.and_then(|later| Ok((later.table()?, later))) {
                Ok(read) => read,
                Err(error) => {
                    note(&format!("notice: the revocations of backup {id} cannot be read: {error:#}"));
                    continue;
                }
            };
            for project in &table.projects {
                let life = (table.cluster, project.clone());
                if revoked.table.shares_project(&table, project) && !seen.contains(&life) {
                    revoked.table.add_revocations_of(&table, project, Timestamp(later.time_ms));
                    // An earlier backup may know more than an unconfirmed table.
                    seen.extend((!later.is_table_unconfirmed).then_some(life));
                    source = source.max(if later.is_partial() { String::new() } else { id.clone() });
                }
            }
            if table.cluster == revoked.table.cluster && revoked.newest.iter().all(Manifest::is_partial) {
                revoked.newest.push(later);
            }
        }
        note(&format!("revocations are known up to backup {source}: repeat those that were made after its time"));
        Ok(revoked)
    }

    /// Ends the room keys and invites in a restored store that have ended in the newest backup with their room.
    pub(super) async fn end_room_keys(&self, repository: &Repository, tables: &Tables<'_>) -> Result<()> {
        for later in self.newest.iter().rev() {
            if let Err(damage) = unless_damaged(self.compare_room_keys(repository, later, tables).await)? {
                note(&format!("notice: room keys that were revoked later may work again: {damage}"));
            }
        }
        Ok(())
    }

    async fn compare_room_keys(&self, repository: &Repository, newest: &Manifest, tables: &Tables<'_>) -> Result<()> {
        let shard_of = |room: RoomUid| conclave_placement::shard_of(room.slot, self.table.shard_count());
        // The rooms that have keys, and the end of their range of records, by its start.
        let mut wanted = BTreeMap::new();
        let mut entries = repository.entries(newest);
        while let Some(entry) = entries.try_next().await? {
            let (Entry::Room(SavedRoom { uid, .. }) | Entry::TrashedRoom { uid }) = entry else { continue };
            let room = uid.parse()?;
            let range = room_keys::range(shard_of(room), room);
            if tables.scan(&range.start, &range.end).next().is_some() {
                wanted.insert(range.start, (range.end, room));
            }
        }
        let overlaps = |first: &[u8], last: &[u8]| {
            wanted.range(..=last.to_vec()).next_back().is_some_and(|(_, (end, _))| first < end.as_slice())
        };
        let mut later = BTreeMap::<Bytes, Bytes>::new();
        let mut entries = repository.entries(newest);
        while let Some(entry) = entries.try_next().await? {
            if let Entry::Records { first, last, part, .. } = entry
                && overlaps(&hex::decode(first)?, &hex::decode(last)?)
            {
                let records = BackupRecords::decode(&repository.read_part(&part).await?[..])?.records.into_iter();
                let records = records.filter(|record| overlaps(&record.key, &record.key));
                later.extend(records.map(|record| (record.key, record.value)));
            }
        }
        wanted.into_values().try_for_each(|(_, room)| end_keys(tables, &later, shard_of(room), room))
    }
}

/// Also changes a room in the trash, whose keys would otherwise return with it.
fn end_keys(tables: &Tables<'_>, later: &BTreeMap<Bytes, Bytes>, shard: ShardId, room: RoomUid) -> Result<()> {
    let reads = AsActive { tables, header: read::header_for_reading_withdrawn_room(tables, shard, room)? };
    for operation in room_keys::later_ends(tables, later, shard, room)? {
        let (_, mut writes) = run(&reads, shard, operation)?;
        writes.retain(|(key, _)| reads.replaced(key).is_none());
        tables.write(writes)?;
    }
    Ok(())
}

/// Shows a room in the trash to the state machine as an active one.
struct AsActive<'a> {
    tables: &'a Tables<'a>,
    header: Option<(Vec<u8>, Bytes)>,
}

impl AsActive<'_> {
    fn replaced(&self, key: &[u8]) -> Option<Bytes> {
        self.header.as_ref().filter(|(own, _)| own == key).map(|(_, value)| value.clone())
    }
}

impl TableReads for AsActive<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.replaced(key).map_or_else(|| self.tables.get(key), |header| Ok(Some(header)))
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        self.tables.scan(from, to)
    }
}

#[cfg(test)]
mod tests {
    use conclave_room::operation::{ChangeTrash, CreateRoom, CreateRoomKey, DeleteRoom};
    use conclave_room::{Operation, Outcome, RoomKeyFormat, TrashChange, TrashTerms};
    use conclave_storage::MemoryEngine;
    use conclave_types::Slot;

    use super::*;
    use crate::restore::hold::apply;

    #[test]
    fn key_that_was_revoked_later_does_not_return_with_a_room_from_the_trash() -> Result<()> {
        let (engine, shard, participant) = (MemoryEngine::default(), ShardId(0), "ada".parse()?);
        let tables = Tables(&engine);
        let play = |operation: Operation| apply(&tables, shard, operation).unwrap().remove(0);
        let ((metadata, annotations), project, room) = (Default::default(), "default".parse()?, "lab".parse()?);
        let create = CreateRoom { slot: Slot(1), project, room, metadata, annotations };
        let Outcome::RoomCreated { room, .. } = play(create.into()) else { panic!("no room") };
        let (role, scopes, ttl_ms, replace, invite, makers) = Default::default();
        let format = RoomKeyFormat { prefix: "rk_".into(), short: true };
        let key = CreateRoomKey { room, participant, role, scopes, format, ttl_ms, replace, invite, makers };
        let Outcome::RoomKeyIssued { number, .. } = play(key.into()) else { panic!("no key") };
        let deleter = "ada".parse()?;
        let terms = TrashTerms { deleter, wall_time: Timestamp(1), period_ms: 9, max_bytes: u64::MAX, size_bytes: 0 };
        let delete = DeleteRoom { trash: Some(terms.into()), ..DeleteRoom::erasing(room) };
        let Outcome::RoomDeleted { revision } = play(delete.into()) else { panic!("not deleted") };

        end_keys(&tables, &BTreeMap::new(), shard, room)?;
        assert_eq!(read::revision(&tables, shard, room)?, None, "the room stays in the trash");
        let change = TrashChange::Restore { participant: "ada".parse()?, new_path: None };
        assert!(matches!(play(ChangeTrash { room, revision, change }.into()), Outcome::RoomUpdated { .. }));
        assert!(read::room_key(&tables, shard, room, number)?.is_none());
        Ok(())
    }
}
