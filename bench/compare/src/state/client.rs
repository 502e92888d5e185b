//! The traits that each compared key-value system implements.

use anyhow::Result;
use bytes::Bytes;

use super::work::System;
use crate::cluster::Processes;

/// A running system.
pub trait Site {
    type Client: Client;

    fn system(&self) -> System;

    /// Connects `count` clients, each on its own connection. Their keys are in the key space with the given name,
    /// which is a room in Conclave and a key prefix in etcd.
    async fn connect(&self, key_space: &str, count: usize) -> Result<Connected<Self::Client>>;
}

/// Connected clients, and the processes whose resource usage is reported for each measurement.
pub struct Connected<C> {
    pub clients: Vec<C>,
    pub processes: Processes,
}

/// A client of one of the compared key-value systems. All its requests use the same key space.
pub trait Client: Send + Sync + 'static {
    type Watcher: Watcher;

    /// Writes an entry and returns its new revision.
    fn put(&self, key: &str, value: Bytes) -> impl Future<Output = Result<u64>> + Send;

    /// Writes an entry if it has the given revision. Returns the new revision, or `None` if the condition failed.
    fn put_if(&self, key: &str, value: Bytes, revision: u64) -> impl Future<Output = Result<Option<u64>>> + Send;

    /// Reads an entry linearizably. Fails if the entry is absent.
    fn get(&self, key: &str) -> impl Future<Output = Result<Entry>> + Send;

    /// Watches all keys of the key space. Returns once the server has confirmed that later changes will be sent.
    async fn watch(&self) -> Result<Self::Watcher>;
}

/// The value of an entry, and the revision of its last write.
pub struct Entry {
    pub value: Bytes,
    pub revision: u64,
}

/// An open watch.
pub trait Watcher: Send + 'static {
    /// Waits for the next message of the watch, and reads the key, value and revision of each change in it.
    fn next(&mut self) -> impl Future<Output = Result<WatchMessage>> + Send;
}

pub enum WatchMessage {
    /// The revisions of the delivered changes, in the order of their arrival.
    Changes(Vec<u64>),
    /// The server has skipped the changes up to this revision.
    Gap { to_revision: u64 },
}
