//! Ends a call: collects its changes for the table server, or undoes them.

use std::io::Seek;
use std::time::Instant;

use conclave_proto::internal::v1::DatabaseChange;
use tempfile::SpooledTempFile;

use super::{Touched, record};
use crate::{Database, Error, Head, Result, Store};

/// Maximum number of databases that one call changes. Each takes up to four of a commit's 128 writes.
const MAX_CHANGES: usize = 24;
/// Maximum size of a room's databases together, which bounds an engine's use of the local disk.
const MAX_ROOM_BYTES: u64 = 4 << 30;
/// Number of databases that stay loaded between calls. Each has two open files and a page cache.
const MAX_LOADED: usize = 64;
/// Size up to which a call's records stay in memory.
const RECORDS_IN_MEMORY_BYTES: usize = 1 << 20;
/// Size below which a log is not worth a snapshot.
const MIN_LOG_BYTES: u64 = 1 << 20;
/// Cost of storing and loading a record, beside its bytes.
const RECORD_OVERHEAD_BYTES: u64 = 1 << 10;

/// The effects of a call.
pub struct Changes {
    pub databases: Vec<DatabaseChange>,
    /// The new records of `databases`, one after the other.
    pub records: SpooledTempFile,
    /// See [`Store::run_again`].
    pub is_unfinished: bool,
}

impl Changes {
    /// Returns the keys of the databases whose logs have outgrown them. Snapshots thus at most double what is written.
    pub fn snapshots_due(&self) -> Vec<String> {
        let is_due =
            |head: &&Head| head.log_bytes + head.records * RECORD_OVERHEAD_BYTES > head.size_bytes.max(MIN_LOG_BYTES);
        let heads = self.databases.iter().filter_map(|change| change.after.as_ref());
        heads.filter(is_due).map(|head| head.key.clone()).collect()
    }
}

impl Store {
    /// Runs `work` as one transaction. After an error, all databases are as before.
    pub fn transact(&mut self, work: &dyn Fn(&mut Store) -> Result<Vec<u8>>) -> Result<(Vec<u8>, Changes)> {
        *self.deadline.lock() = Instant::now() + self.time_limit;
        let mut committed = Vec::new();
        let result = work(self).and_then(|response| Ok((response, self.collect(&mut committed)?)));
        if result.is_err() {
            committed.into_iter().for_each(|id| self.unload(id));
            self.undo();
        }
        self.touched.clear();
        self.is_unfinished = false;
        while self.loaded.len() > MAX_LOADED
            && let Some(id) = self.loaded.iter().min_by_key(|(_, (_, used))| *used).map(|(id, _)| *id)
        {
            self.unload(id);
        }
        result
    }

    /// Has the server commit the changes, drop the response and repeat the call. Each run must leave less to do.
    ///
    /// Other calls come between two runs only after a failure.
    pub fn run_again(&mut self) {
        self.is_unfinished = true;
    }

    /// Starts a new generation of a database, with one record that holds the whole file.
    pub fn snapshot(&mut self, key: &str) -> Result<(Vec<u8>, Changes)> {
        self.transact(&|store| {
            let id = store.open(key)?.id();
            store.touched.entry(id).and_modify(|touched| touched.needs_snapshot = true);
            Ok(Vec::new())
        })
    }

    /// Commits locally. Adds to `committed` each database whose file a rollback can no longer restore.
    fn collect(&mut self, committed: &mut Vec<u64>) -> Result<Changes> {
        let records = SpooledTempFile::new_in(RECORDS_IN_MEMORY_BYTES, &self.folder);
        let mut changes = Changes { databases: Vec::new(), records, is_unfinished: self.is_unfinished };
        let ids: Vec<u64> = self.touched.keys().copied().collect();
        for id in ids {
            let before = self.touched[&id].before.clone();
            let mut after = self.touched[&id].key.as_ref().and_then(|key| self.head(key)).cloned();
            let mut record_bytes = 0;
            match (&mut after, self.loaded.get(&id).cloned()) {
                (None, _) => {
                    self.unload(id);
                    self.remove_parked(id)?;
                }
                (Some(head), Some((database, _))) => {
                    committed.push(id);
                    record_bytes = self.write_record(&database, head, &mut changes.records)?;
                    self.register(head.clone());
                }
                (Some(_), None) => {}
            }
            if before != after {
                let Touched { discard, restored_revision, .. } = &self.touched[&id];
                let (discard, restored_revision) = (discard.clone(), *restored_revision);
                changes.databases.push(DatabaseChange { before, after, record_bytes, discard, restored_revision });
            }
        }
        self.check_limits(&changes.databases)?;
        changes.records.rewind()?;
        Ok(changes)
    }

    /// Commits one database, appends its record, and updates its head. Returns the record's size.
    fn write_record(&mut self, database: &Database, head: &mut Head, records: &mut SpooledTempFile) -> Result<u64> {
        let start = records.stream_position()?;
        let progress = &mut || self.server.report_progress();
        let wal = database.commit()?;
        if self.touched[&head.id].needs_snapshot {
            database.checkpoint()?;
            record::write_snapshot(&database.file()?, records, progress)?;
            *head = Head { generation: head.generation + 1, records: 0, log_bytes: 0, ..head.clone() };
        } else if let Some(wal) = wal {
            record::write_changes(&wal, records, progress)?;
            database.checkpoint()?;
            head.log_bytes += records.stream_position()? - start;
            head.writes += u64::from(self.has_level_5());
        }
        let record_bytes = records.stream_position()? - start;
        if record_bytes > 0 {
            head.records += 1;
            head.size_bytes = database.file()?.metadata()?.len();
        }
        Ok(record_bytes)
    }

    fn check_limits(&self, changes: &[DatabaseChange]) -> Result<()> {
        if changes.len() > MAX_CHANGES {
            return Err(Error::limit("databases", format!("one call may change at most {MAX_CHANGES} databases")));
        }
        let size = |head: Option<&Head>| head.map_or(0, |head| head.size_bytes);
        let grows = changes.iter().any(|change| size(change.after.as_ref()) > size(change.before.as_ref()));
        if grows && self.heads.values().map(|head| head.size_bytes).sum::<u64>() > MAX_ROOM_BYTES {
            return Err(Error::limit(
                "size",
                "the room's databases, tables and memories would exceed 4 GiB; delete some",
            ));
        }
        Ok(())
    }

    fn undo(&mut self) {
        let touched = std::mem::take(&mut self.touched);
        for key in touched.values().filter_map(|touched| touched.key.as_ref()) {
            self.heads.remove(key);
        }
        for (id, touched) in touched {
            let is_restored = self.loaded.get(&id).is_some_and(|(database, _)| database.roll_back().is_ok());
            if !is_restored || touched.before.is_none() {
                self.unload(id);
            }
            if let Some(head) = touched.before {
                self.register(head);
            }
        }
    }
}
