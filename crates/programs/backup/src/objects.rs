//! Gives a recovered cluster its own copies of the objects of its files. The former cluster's objects stay as they are.

use std::cell::RefCell;
use std::collections::BTreeSet;

use anyhow::Result;
use conclave_cluster::ClusterTable;
use conclave_objects::Objects;
use conclave_room::backup::files::{NeededObject, needed_objects};
use conclave_room::backup::rooms;
use conclave_room::{TableReads, read};
use conclave_storage::Engine;
use conclave_types::RoomUid;
use futures::{StreamExt, TryStreamExt, stream};

use crate::losses::Loss;
use crate::progress::Progress;
use crate::store::Store;
use crate::tables::Tables;
use crate::{DEFAULT_PATIENCE, PARTS_AT_ONCE, databases};

/// Returns the size of the content that the rooms in a stopped store keep in an object store.
pub fn size_bytes(engine: &dyn Engine, table: &ClusterTable) -> Result<u64> {
    let tables = Tables(engine);
    let mut bytes = 0;
    for shard in table.shards().map(|(shard, _)| shard) {
        for room in rooms(&tables, shard)? {
            bytes += needed_objects(&tables, shard, room)?.iter().map(|one| u64::from(one.size_bytes)).sum::<u64>();
        }
    }
    Ok(bytes)
}

/// Copies the objects that the cluster of `table` lacks from the clusters `sources`. Returns the files that stay incomplete.
pub async fn copy(
    engine: &dyn Engine,
    table: &ClusterTable,
    objects: Objects,
    sources: &[String],
) -> Result<Vec<Loss>> {
    let tables = Tables(engine);
    let progress = Progress::new("copied", size_bytes(engine, table)?);
    let mut losses = Vec::new();
    for shard in table.shards().map(|(shard, _)| shard) {
        for room in rooms(&tables, shard)? {
            let lost = RefCell::new(BTreeSet::new());
            let copy = async |needed: NeededObject| {
                if !copy_one(&objects, sources, &table.cluster.to_string(), &needed).await? {
                    lost.borrow_mut().insert(needed.path.to_string());
                }
                progress.add(needed.size_bytes as usize);
                anyhow::Ok(())
            };
            stream::iter(needed_objects(&tables, shard, room)?)
                .map(Ok)
                .try_for_each_concurrent(PARTS_AT_ONCE, &copy)
                .await?;
            for path in lost.take() {
                losses.extend(loss(&tables, table, room, path)?);
            }
        }
    }
    losses.dedup();
    Ok(losses)
}

fn loss(tables: &Tables<'_>, table: &ClusterTable, room: RoomUid, path: String) -> Result<Option<Loss>> {
    let shard_of = |room: RoomUid| conclave_placement::shard_of(room.slot, table.shard_count());
    let find = |room| read::room(tables, shard_of(room), room);
    let Some(found) = find(room)? else { return Ok(None) };
    let owner = databases::owner(found.name.as_str()).and_then(|uid| uid.parse().ok()).map(find).transpose()?.flatten();
    let head = databases::head_key(shard_of(room), room, &path).filter(|_| owner.is_some());
    let database = head.map(|key| tables.get(&key)).transpose()?.flatten().and_then(databases::name);
    Ok(Some(Loss {
        project: found.project.to_string(),
        tables: owner.is_some(),
        room: owner.unwrap_or(found).name.to_string(),
        path: database.or(Some(path)),
    }))
}

/// Returns false if no source has the object.
async fn copy_one(objects: &Objects, sources: &[String], cluster: &str, needed: &NeededObject) -> Result<bool> {
    let store = Store::patient(objects.clone(), DEFAULT_PATIENCE);
    let size = u64::from(needed.size_bytes);
    let target = format!("{cluster}/{}", needed.key);
    if store.size(&target).await? == Some(size) {
        return Ok(true);
    }
    for source in sources.iter().map(|source| format!("{source}/{}", needed.key)) {
        if objects.copy(&source, &target).await.is_ok() && store.size(&target).await? == Some(size) {
            return Ok(true);
        }
        if let Some(data) = store.get(&source, size).await?.filter(|data| data.len() as u64 == size) {
            return store.put(&target, data.into()).await.map(|()| true);
        }
    }
    Ok(false)
}
