//! Derives a new cluster with one host from the metadata in a stopped host's store.
//!
//! The new cluster keeps the secret, the projects and the keys, so credentials and room secrets keep working. It has a
//! new cluster id, node id and replica ids, so its hosts and those of the former cluster refuse each other.

use std::collections::BTreeMap;

use conclave_raft::{PeerAddress, StoppedReplica};
use conclave_storage::{Engine, EngineError, Family, KeyRange, WriteBatch};
use conclave_types::{ClusterUuid, Epoch, FeatureLevel, GroupId, ReplicaId};

use crate::apply::{Applied, apply};
use crate::command::MetaCommand;
use crate::table::{ClusterTable, GroupState, Grouping, Moves, Node, Placement, Replica, TableError, TableRevision};
use crate::{machine, meta_replica};

/// Distance by which the table's revision jumps. A host sends its table only to watchers that know a lower revision, so
/// the new table must be above every table of the former cluster.
const TABLE_REVISION_JUMP: u64 = 1 << 32;

/// Returns the table that results from the store's whole metadata log, or `None` if the store has no metadata replica.
/// Writes nothing.
pub fn newest_table(engine: &dyn Engine) -> Result<Option<ClusterTable>, EngineError> {
    let mut table = machine::load(engine)?.as_deref().cloned();
    let replica = StoppedReplica::read(engine, GroupId::META)?;
    for entry in replica.unapplied() {
        let command = MetaCommand::decode(&entry?.payload)
            .map_err(|error| EngineError::Foreign(format!("a metadata command: {error}")))?;
        if let Ok(Applied::Changed(changed)) = apply(table.as_ref(), &command) {
            table = Some(changed);
        }
    }
    Ok(table)
}

/// Returns the table of the new cluster, in which `host` holds the only replica of every group.
pub fn table_of_one_host(former: &ClusterTable, cluster: ClusterUuid, host: Node) -> Result<ClusterTable, TableError> {
    let mut next_replica = former.next_replica;
    let mut new_replica = || {
        let replica = next_replica;
        next_replica = ReplicaId(replica.0 + 1);
        Replica { replica, node: host.node, store: host.store }
    };
    let meta_replicas = vec![new_replica()];
    let place = |(group, former): (GroupId, &Placement)| {
        let only = new_replica();
        let epoch = Epoch(former.epoch.0 + 1);
        (group, Placement { epoch, state: GroupState::Active, replicas: vec![only], preferred_leader: only.replica })
    };
    let placements = former.placements().filter(|(group, _)| !former.shards_of(*group).is_empty()).map(place).collect();
    let table = ClusterTable {
        cluster,
        revision: TableRevision(former.revision.0 + TABLE_REVISION_JUMP),
        replication: 1,
        // Older versions would ignore the records that keep revisions from repeating.
        feature_level: FeatureLevel::LATEST,
        next_replica,
        nodes: BTreeMap::from([(host.node, host)]),
        meta_replicas,
        grouping: Grouping { placements, running: Vec::new(), ..former.grouping.clone() },
        moves: Moves::default(),
        ..former.clone()
    };
    table.check()?;
    Ok(table)
}

/// Returns the write that puts the table of a backup into a new store, for [`newest_table`] to find.
pub fn storing(table: &ClusterTable) -> WriteBatch {
    let mut writes = WriteBatch::new();
    table.store(None, &mut writes);
    writes
}

/// Returns the writes that store a [`table_of_one_host`], discard all Raft logs, and forget the former cluster's
/// replicas and peers. The host records its new replicas when it first reads the table.
pub fn installing(engine: &dyn Engine, table: &ClusterTable) -> Result<WriteBatch, EngineError> {
    let mut writes = WriteBatch::new();
    writes.delete_range(Family::Node, KeyRange { from: vec![u8::MIN], to: vec![u8::MAX] });
    StoppedReplica::read_all_with_shards(engine)?.iter().for_each(|former| writes.append(former.discarding()));
    for group in table.groups() {
        for (replica, node) in table.members(group) {
            let address = PeerAddress { node: Some(node.node), address: node.address.clone() };
            let former = StoppedReplica::read(engine, group)?;
            writes.append(former.into_only_member(replica.replica, address, &table.shards_of(group))?);
            if group == GroupId::META {
                writes.append(meta_replica::recording(replica.replica));
            }
        }
    }
    table.store(ClusterTable::load(engine)?.as_ref(), &mut writes);
    Ok(writes)
}
