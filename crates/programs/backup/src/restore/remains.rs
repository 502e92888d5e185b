//! Removes what is left of the rooms, files and databases that a backup has lost.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::Result;
use conclave_room::backup::{files, own_ranges, salvage, shard_range};
use conclave_room::operation::DeleteEntry;
use conclave_room::{EntryWrite, TableReads, read};
use conclave_types::{ContentId, RoomUid, ShardId};

use super::hold::apply;
use crate::databases;
use crate::losses::Losses;
use crate::tables::Tables;

/// Safe to repeat.
pub fn remove(tables: &Tables<'_>, shards: u16, losses: &Losses) -> Result<()> {
    let shard_of = |room: &RoomUid| conclave_placement::shard_of(room.slot, shards);
    let rooms = losses.rooms.iter().flat_map(|room| own_ranges(shard_of(room), *room));
    rooms.chain(losses.shards.iter().copied().map(shard_range)).try_for_each(|keys| tables.delete(keys))?;
    for (room, ranges) in &losses.content {
        remove_databases(tables, shard_of(room), *room, ranges)?;
        for purge in salvage::purges_of_lost_trash(tables, shard_of(room), *room, ranges)? {
            apply(tables, shard_of(room), purge)?;
        }
        for lost in ranges {
            tables.write(salvage::forget_content(tables, shard_of(room), *room, lost)?)?;
        }
    }
    for shard in losses.rooms.iter().chain(losses.content.keys()).map(shard_of).collect::<BTreeSet<_>>() {
        tables.write(salvage::forget_rooms(tables, shard, &losses.rooms)?)?;
        tables.write(salvage::recount(tables, shard)?)?;
    }
    Ok(())
}

/// Without its file, a database would be listed but unreadable, and later backups could not know. The table server
/// deletes its other files.
fn remove_databases(
    tables: &Tables<'_>,
    shard: ShardId,
    room: RoomUid,
    lost: &[RangeInclusive<ContentId>],
) -> Result<()> {
    if read::room(tables, shard, room)?.is_none_or(|found| databases::owner(found.name.as_str()).is_none()) {
        return Ok(());
    }
    let (range, mut heads) = (files::file_range(shard, room, ""), BTreeSet::new());
    for pair in tables.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        let (path, file) = files::file(shard, &key, value)?;
        let is_lost = file.content.size_bytes > 0 && lost.iter().any(|range| range.contains(&file.content.id));
        let head = databases::head_key(shard, room, path.as_str()).filter(|_| is_lost);
        if head
            .map(|key| tables.get(&key))
            .transpose()?
            .flatten()
            .is_some_and(|head| databases::needs(head, path.as_str()))
        {
            heads.extend(databases::head_entry(path.as_str()));
        }
    }
    for key in heads {
        let write =
            EntryWrite { room, key, writer: "conclave-backup".parse()?, condition: None, return_previous: false };
        apply(tables, shard, DeleteEntry { write }.into())?;
    }
    Ok(())
}
