//! The record by which hosts recognise a store that went back in time.
//!
//! A store has an *age*: a counter that rises at each start, and regularly while the host runs. The store lists its
//! latest starts, each with a random id and the age that it reached. It also keeps the newest start that it has met of
//! each other store. A store is an older copy if a peer has met a start or an age that the store does not list. The
//! counter alone would not do, because an old copy could catch up by restarting.
//!
//! Invariant: a host shows a start or an age to its peers only after syncing it. A crash therefore never makes a store
//! look older.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_storage::{Engine, EngineError, Family, WriteBatch};
use conclave_types::NodeUuid;
use prost::Message;

use crate::table::wire::node_uuid;
use crate::table::{TableError, check_address};

const KEY: &[u8] = b"H";
/// Number of its own starts that a store lists. The limit keeps the record, which probes carry, at about 4 KiB.
const MAX_STARTS: usize = 256;

/// True if the host that owns the store `peer` refuses `copy` as an older copy of the store `store` of `node`.
pub fn would_refuse(peer: &dyn Engine, node: NodeUuid, store: u32, copy: &dyn Engine) -> Result<bool, EngineError> {
    let Some(met) = StartRecord::load(peer)?.and_then(|mut peer| peer.met.remove(&(node, store))) else {
        return Ok(false);
    };
    Ok(StartRecord::load(copy)?.is_none_or(|copy| copy.lacks(met.start)))
}

/// Returns the write that deletes the record, for a store that leaves its peers for good.
pub fn forgetting() -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.delete(Family::Node, KEY);
    batch
}

/// One process's use of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Start {
    pub id: u64,
    pub age: u64,
}

/// The newest start that a host has met of another store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Met {
    pub start: Start,
    pub address: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StartRecord {
    pub store: u32,
    /// The address that the current start advertises.
    pub address: String,
    pub current: Start,
    /// Oldest first.
    earlier: Vec<Start>,
    /// Keyed by node and store number. A node's old store stays valid until the cluster table lists a newer one.
    pub met: BTreeMap<(NodeUuid, u32), Met>,
    /// Address of the peer that proved this store to be an older copy.
    pub refused_by: Option<String>,
}

impl StartRecord {
    /// Returns the record of a store that starts once more. `previous` is `None` at the first start.
    pub fn started(previous: Option<StartRecord>, id: u64, store: u32, address: String) -> StartRecord {
        let Some(mut record) = previous else {
            let current = Start { id, age: 1 };
            return StartRecord {
                store,
                address,
                current,
                earlier: Vec::new(),
                met: BTreeMap::new(),
                refused_by: None,
            };
        };
        record.earlier.push(record.current);
        record.earlier.drain(..record.earlier.len().saturating_sub(MAX_STARTS));
        StartRecord { store, address, current: Start { id, age: record.current.age.saturating_add(1) }, ..record }
    }

    /// True if this store has certainly not passed through `start`.
    pub fn lacks(&self, start: Start) -> bool {
        let may_be_forgotten =
            self.earlier.len() >= MAX_STARTS && self.earlier.first().is_some_and(|oldest| start.age < oldest.age);
        match self.earlier.iter().chain([&self.current]).find(|own| own.id == start.id) {
            Some(own) => own.age < start.age,
            None => !may_be_forgotten,
        }
    }

    pub fn load(engine: &dyn Engine) -> Result<Option<StartRecord>, EngineError> {
        let Some(bytes) = engine.get(Family::Node, KEY)? else { return Ok(None) };
        let record = wire::StartRecord::decode(&bytes[..]).ok().and_then(|record| StartRecord::from_wire(record).ok());
        record.map(Some).ok_or_else(|| EngineError::Foreign("the record of the host's starts has another form".into()))
    }

    /// Returns the write that stores this record.
    pub fn saving(&self) -> WriteBatch {
        let mut batch = WriteBatch::new();
        batch.put(Family::Node, KEY, self.to_wire().encode_to_vec());
        batch
    }

    pub fn to_wire(&self) -> wire::StartRecord {
        let start = |start: &Start| wire::StoreStart { id: start.id, age: start.age };
        let met = self.met.iter().map(|((node, store), met)| wire::MetStore {
            node_uuid: Bytes::copy_from_slice(&node.0),
            store: *store,
            start: Some(start(&met.start)),
            address: met.address.clone(),
        });
        wire::StartRecord {
            store: self.store,
            address: self.address.clone(),
            starts: self.earlier.iter().chain([&self.current]).map(start).collect(),
            met: met.collect(),
            refused_by: self.refused_by.clone().unwrap_or_default(),
        }
    }

    pub fn from_wire(record: wire::StartRecord) -> Result<StartRecord, TableError> {
        let start = |start: wire::StoreStart| Start { id: start.id, age: start.age };
        let met = record.met.into_iter().map(|met| {
            let start = met.start.map(start).ok_or_else(|| TableError::new("met.start", "is missing"))?;
            Ok(((node_uuid("met.node_uuid", &met.node_uuid)?, met.store), Met { start, address: met.address }))
        });
        check_address(&record.address)?;
        let mut earlier: Vec<Start> = record.starts.into_iter().map(start).collect();
        Ok(StartRecord {
            store: record.store,
            address: record.address,
            current: earlier.pop().ok_or_else(|| TableError::new("starts", "is empty"))?,
            earlier,
            met: met.collect::<Result<_, TableError>>()?,
            refused_by: Some(record.refused_by).filter(|peer| !peer.is_empty()),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use conclave_storage::MemoryEngine;

    use super::*;

    fn after_starts(record: Option<&StartRecord>, ids: Range<u64>) -> StartRecord {
        ids.fold(record.cloned(), |record, id| Some(StartRecord::started(record, id, 1, "a:1".into()))).unwrap()
    }

    #[test]
    fn store_never_lacks_its_own_start_however_often_it_restarts() {
        let met = after_starts(None, 1..3);
        for restarts in [0, 1, 255, 256, 257, 1_000] {
            let later = after_starts(Some(&met), 10..10 + restarts);
            assert!(!later.lacks(met.current) && later.earlier.len() <= MAX_STARTS, "{restarts}");
        }
    }

    #[test]
    fn old_copy_does_not_catch_up_by_restarting() {
        let copy = after_starts(None, 1..3);
        let restarted = after_starts(Some(&copy), 3..4).current;
        let kept_running = Start { age: copy.current.age + 1, ..copy.current };
        for restarts in [0, 1, 2, 256] {
            let copy = after_starts(Some(&copy), 10..10 + restarts);
            assert!(copy.lacks(restarted) && copy.lacks(kept_running), "{restarts}");
        }
    }

    #[test]
    fn stored_record_refuses_only_an_older_copy_of_the_same_store() {
        let node = NodeUuid([1; 16]);
        let (old, new) = (after_starts(None, 1..2), after_starts(None, 1..3));
        let mut peer = after_starts(None, 7..9);
        peer.met.insert((node, 1), Met { start: new.current, address: "b:1".into() });
        peer.refused_by = Some("c:1".into());
        let [old, new, peer] = [old, new, peer].map(|record| {
            let engine = MemoryEngine::new();
            engine.write(record.saving()).unwrap();
            assert_eq!(StartRecord::load(&engine).unwrap(), Some(record));
            engine
        });
        let refuses = |store, copy: &MemoryEngine| would_refuse(&peer, node, store, copy).unwrap();
        assert_eq!([refuses(1, &old), refuses(1, &new), refuses(2, &old)], [true, false, false]);
        peer.write(forgetting()).unwrap();
        assert!(!refuses(1, &old));
    }
}
