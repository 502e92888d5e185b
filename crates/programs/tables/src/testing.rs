//! Runs the engine inside a test, and keeps the committed records in memory.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::{Discard, TableCall};
use conclave_proto::methods::Call;
use parking_lot::Mutex;
use prost::Message;
use tempfile::TempDir;

use crate::store::{Changes, Server};
use crate::{Head, Methods, Result, Store};

pub struct TestRoom {
    pub participant: String,
    pub scopes: Vec<String>,
    pub now_ms: u64,
    pub feature_level: u32,
    /// Takes effect at the next [`TestRoom::reopen`].
    pub time_limit: Duration,
    pub store: Store,
    /// The deletions of clients. An entry's revision is its index plus 1.
    pub trash: Vec<(Discard, Stored)>,
    methods: Methods,
    committed: Committed,
    folder: TempDir,
    /// The folder of the present engine.
    files: PathBuf,
}

/// A head, and the records of its generation.
type Stored = (Head, Vec<u8>);

/// The databases by id, and the number of bytes that engines have loaded.
#[derive(Clone, Default)]
struct Committed(Arc<Mutex<BTreeMap<u64, Stored>>>, Arc<AtomicUsize>);

impl TestRoom {
    pub fn new() -> TestRoom {
        let folder = TempDir::new().unwrap();
        let committed = Committed::default();
        let time_limit = Duration::from_secs(60);
        TestRoom {
            participant: "ada".into(),
            scopes: vec!["admin".into()],
            now_ms: 1_800_000_000_000,
            feature_level: conclave_types::FeatureLevel::LATEST.0,
            time_limit,
            store: Store::new(Box::new(committed.clone()), folder.path().into(), time_limit),
            trash: Vec::new(),
            methods: Methods::all(),
            committed,
            files: folder.path().into(),
            folder,
        }
    }

    pub fn call<R: Call>(&mut self, request: R) -> Result<R::Response> {
        loop {
            if let Some(response) = self.step(&request)? {
                return Ok(response);
            }
        }
    }

    /// Runs a call up to its next commit. Returns `None` if it is unfinished.
    pub fn step<R: Call>(&mut self, request: &R) -> Result<Option<R::Response>> {
        let (response, changes) = self.run(R::METHOD.path, request)?;
        let may_write = R::METHOD.request_id_field.is_some();
        assert!(may_write || changes.databases.is_empty(), "table servers read no receipt for {}", R::METHOD.name);
        let response = (!changes.is_unfinished).then(|| R::Response::decode(response.as_slice()).unwrap());
        self.commit(changes);
        Ok(response)
    }

    /// Runs a call, and leaves its commit to the caller.
    pub fn run(&mut self, method: &str, request: &impl Message) -> Result<(Vec<u8>, Changes)> {
        let call = TableCall {
            participant: self.participant.clone(),
            scopes: self.scopes.clone(),
            feature_level: self.feature_level,
            method: method.into(),
            request: request.encode_to_vec().into(),
            ..Default::default()
        };
        self.methods.run(&mut self.store, &call, self.now_ms)
    }

    /// Continues without the local files, as another table server would.
    pub fn reopen(&mut self) {
        self.files = tempfile::tempdir_in(&self.folder).unwrap().keep();
        self.restart();
    }

    pub fn loaded_bytes(&self) -> usize {
        self.committed.1.load(Ordering::Relaxed)
    }

    /// Continues with a new engine, which finds the files of the present one.
    pub fn restart(&mut self) {
        self.store = Store::new(Box::new(self.committed.clone()), self.files.clone(), self.time_limit);
        self.committed.0.lock().values().for_each(|(head, _)| self.store.register(head.clone()));
    }

    pub fn commit(&mut self, mut changes: Changes) {
        let snapshots_due = changes.snapshots_due();
        for change in changes.databases {
            let mut committed = self.committed.0.lock();
            let before = match change.restored_revision {
                0 => change.before.and_then(|head| committed.remove(&head.id)),
                revision => Some(self.trash[revision as usize - 1].1.clone()),
            };
            self.trash.extend(change.discard.and_then(|discard| Some((discard, before.clone()?))));
            let Some(head) = change.after else { continue };
            let (_, mut records) = before.filter(|(old, _)| old.generation == head.generation).unwrap_or_default();
            Read::take(&mut changes.records, change.record_bytes).read_to_end(&mut records).unwrap();
            committed.insert(head.id, (head, records));
        }
        for key in snapshots_due {
            let (_, changes) = self.store.snapshot(&key).unwrap();
            self.commit(changes);
        }
    }
}

impl Server for Committed {
    fn load(&mut self, head: &Head, target: &mut dyn Write) -> io::Result<()> {
        let records = &self.0.lock()[&head.id].1;
        self.1.fetch_add(records.len(), Ordering::Relaxed);
        target.write_all(records)
    }

    fn report_progress(&mut self) -> io::Result<()> {
        Ok(())
    }
}
