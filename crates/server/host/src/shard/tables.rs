//! Reads the room tables from the engine.

use std::sync::Arc;

use bytes::Bytes;
use conclave_faults::Count;
use conclave_room::{Pairs, ReverseReads, TableError, TableReads};
use conclave_storage::{EngineError, EngineView, Family, KeyRange};

/// Lets `conclave-room` read its tables from the `State` column family of the engine or of an engine snapshot.
pub struct EngineTables<'a, V: EngineView + ?Sized>(pub &'a V);

impl<V: EngineView + ?Sized> TableReads for EngineTables<'_, V> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        Count::Gets.add();
        self.0.get(Family::State, key).map_err(table_error)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        scan(self.0, from, to)
    }
}

/// A snapshot of the room tables. A read with several lookups needs a snapshot to get a consistent result, because a
/// log entry can change the live store between two lookups.
pub struct SnapshotTables(pub Arc<dyn EngineView>);

impl TableReads for SnapshotTables {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        EngineTables(&*self.0).get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        scan(&*self.0, from, to)
    }
}

impl ReverseReads for SnapshotTables {
    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        let range = KeyRange { from: from.to_vec(), to: to.to_vec() };
        Box::new(self.0.scan_back(Family::State, range).map(|pair| pair.map_err(table_error)))
    }
}

fn scan<'a>(view: &'a (impl EngineView + ?Sized), from: &[u8], to: &[u8]) -> Pairs<'a> {
    let range = KeyRange { from: from.to_vec(), to: to.to_vec() };
    Box::new(view.scan(Family::State, range).map(|pair| pair.map_err(table_error)))
}

fn table_error(error: EngineError) -> TableError {
    TableError(error.to_string())
}
