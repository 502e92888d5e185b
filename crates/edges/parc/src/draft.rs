//! A job's private copy of a room. It shows the job its own writes, and notes what the job reads.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::{Transaction, to_json};
use conclave_proto::v1::{NewMessage, PutEntryRequest};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::limits::{MAX_RECORD_BYTES, MAX_WRITES};
use crate::logs::Log;
use crate::meter::{BYTES_PER_STEP, Meter, decoding_steps};
use crate::presence::Presence;
use crate::records::{DATA, PRESENCE, unescape};
use crate::snapshot::{Reads, Snapshot};
use crate::time::Time;

/// Steps for finding a key.
const LOOKUP_STEPS: usize = 4;
/// The hosts' limit for the key of a state entry.
const MAX_STORED_KEY_BYTES: usize = 512;

/// Once the meter is exhausted, reads find nothing.
pub struct Draft {
    pub now: Time,
    pub meter: Meter,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    snapshot: Snapshot,
    reads: Reads,
    /// The keys that were written or deleted, each with its time to live.
    changed: BTreeMap<String, Option<Duration>>,
    messages: Vec<NewMessage>,
}

impl Draft {
    pub fn new(snapshot: Snapshot, now: Time, max_steps: usize) -> Arc<Draft> {
        Arc::new(Draft { now, meter: Meter::new(max_steps), state: Mutex::new(State { snapshot, ..State::default() }) })
    }

    /// Reads a record. One that another program has damaged counts as absent.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        serde_json::from_slice(&self.encoded(key)?).ok()
    }

    fn encoded(&self, key: &str) -> Option<Arc<[u8]>> {
        if !self.meter.charge(LOOKUP_STEPS) || key.len() > MAX_STORED_KEY_BYTES {
            return None;
        }
        let mut state = self.state.lock();
        state.reads.note(key);
        state.snapshot.records.get(key).filter(|json| self.meter.charge(decoding_steps(json))).cloned()
    }

    /// Reads a counter, which starts at 0.
    pub fn count(&self, key: &str) -> u64 {
        self.get(key).unwrap_or(0)
    }

    /// Raises a counter by one, and returns its new value.
    pub fn count_up(&self, key: &str) -> Result<u64> {
        let count = self.count(key).saturating_add(1);
        self.put(key, &count).map(|()| count)
    }

    /// Lists the names of the records and folders directly inside a folder.
    pub fn names(&self, folder: &str) -> Vec<String> {
        let mut names = Vec::new();
        let mut from = folder.to_owned();
        while let Some(key) = self.first_key(folder, from) {
            let rest = &key[folder.len()..];
            let (name, successor) = match rest.split_once('/') {
                // `0` follows `/`, so this skips the content of the inner folder.
                Some((inner, _)) => (inner, '0'),
                None => (rest, '\0'),
            };
            names.push(unescape(name));
            from = format!("{folder}{name}{successor}");
        }
        names
    }

    /// Returns the first key at any depth inside a folder that is not before `from`.
    pub fn first_key(&self, folder: &str, from: String) -> Option<String> {
        if !self.meter.charge(LOOKUP_STEPS + from.len() / BYTES_PER_STEP) || folder.len() > MAX_STORED_KEY_BYTES {
            return None;
        }
        let mut state = self.state.lock();
        state.reads.note(folder);
        state.snapshot.records.range(from..).next().map(|(key, _)| key.clone()).filter(|key| key.starts_with(folder))
    }

    /// Returns the presence that this gateway has not written yet.
    pub fn mark(&self, agent: &str) -> Option<Presence> {
        self.state.lock().snapshot.marks.get(agent).cloned()
    }

    /// Returns the end of a log. If the snapshot lacks it, the job will run again on one that has it.
    pub fn log(&self, log: Log) -> Option<Arc<Value>> {
        let mut state = self.state.lock();
        state.reads.note(log.counter());
        let rows = state.snapshot.logs.iter().find(|(fetched, _)| *fetched == log).map(|(_, rows)| rows.clone());
        if rows.is_none() {
            state.reads.missing_logs.insert(log);
        }
        rows
    }

    /// True if the moment has come. Otherwise the job's result is valid only until then.
    pub fn has_passed(&self, moment: Time) -> bool {
        if moment > self.now {
            let deadline = &mut self.state.lock().reads.deadline;
            *deadline = Some(deadline.map_or(moment, |deadline| deadline.min(moment)));
        }
        moment <= self.now
    }

    pub fn put(&self, key: &str, record: &impl Serialize) -> Result<()> {
        self.put_encoded(key, to_json(record), None)
    }

    pub fn put_encoded(&self, key: &str, json: Vec<u8>, ttl: Option<Duration>) -> Result<()> {
        if key.len() > MAX_STORED_KEY_BYTES {
            return Err(Error::too_large("key", MAX_STORED_KEY_BYTES, "bytes with its scope and escapes"));
        }
        self.admit("value", &json)?;
        let mut state = self.state.lock();
        state.snapshot.records.insert_mut(key.into(), json.into());
        state.changed.insert(key.into(), ttl);
        Ok(())
    }

    pub fn delete(&self, key: &str) {
        if key.len() <= MAX_STORED_KEY_BYTES {
            let mut state = self.state.lock();
            state.snapshot.records.remove_mut(key);
            state.changed.insert(key.into(), None);
        }
    }

    pub fn post(&self, message: NewMessage) -> Result<()> {
        self.admit("body", &message.body)?;
        self.state.lock().messages.push(message);
        Ok(())
    }

    fn admit(&self, field: &str, json: &[u8]) -> Result<()> {
        let state = self.state.lock();
        if state.changed.len() + state.messages.len() >= MAX_WRITES {
            return Err(Error::too_large("request", MAX_WRITES, "changed records"));
        }
        if json.len() > MAX_RECORD_BYTES || !self.meter.charge(json.len() / BYTES_PER_STEP) {
            return Err(Error::too_large(field, MAX_RECORD_BYTES, "bytes"));
        }
        Ok(())
    }

    /// Ends the job. Returns its reads, and a transaction that applies its writes if those reads are still valid.
    /// Messages are the transaction's first writes.
    pub fn finish(&self) -> (Reads, Transaction) {
        let State { snapshot, reads, changed, messages } = take(&mut *self.state.lock());
        let mut transaction = Transaction::default();
        for folder in [DATA, PRESENCE].into_iter().filter(|folder| reads.touches(folder)) {
            transaction.require_unchanged(folder, snapshot.revision);
        }
        messages.into_iter().for_each(|message| transaction.post_message(message));
        for (key, ttl) in changed {
            match snapshot.records.get(&key) {
                Some(json) => {
                    let ttl = ttl.and_then(|ttl| ttl.try_into().ok());
                    transaction
                        .put_entry(&key, PutEntryRequest { value: json.to_vec().into(), ttl, ..Default::default() });
                }
                None => transaction.delete(&key),
            }
        }
        (reads, transaction)
    }
}
