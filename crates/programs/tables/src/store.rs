//! Gives handlers the databases of the room. Local files are only a cache of what the table server has committed.
//!
//! Everything that a handler does through a [`Store`] is one transaction, which [`transaction`] ends.

mod caller;
mod database;
mod etags;
mod math;
mod parking;
mod record;
pub mod spools;
#[cfg(test)]
mod tests;
mod transaction;
mod trash;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Seek, Write};
use std::ops::Bound;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
pub use conclave_proto::internal::v1::DatabaseHead as Head;
use conclave_proto::internal::v1::Discard;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
pub use database::Database;
pub use etags::etag;
use parking_lot::Mutex;
pub use spools::Spool;
pub use transaction::Changes;

use crate::{Error, Result};

/// Maximum number of databases in a room. An engine holds all their heads in memory.
const MAX_DATABASES: usize = 10_000;
/// Maximum size of a label, which each change of its database writes again.
const MAX_LABEL_BYTES: usize = 4 << 10;

/// The requests that an engine makes of its table server during a call.
pub trait Server: Send + Sync {
    /// Writes all records of a database to `target`, in order.
    fn load(&mut self, head: &Head, target: &mut dyn Write) -> io::Result<()>;

    /// Restarts the time after which the server kills the engine.
    fn report_progress(&mut self) -> io::Result<()>;
}

pub struct Store {
    server: Box<dyn Server>,
    folder: PathBuf,
    /// All databases of the room, by key.
    heads: BTreeMap<String, Head>,
    /// The databases that have a local file, by id, each with the time of its last use.
    loaded: BTreeMap<u64, (Database, Instant)>,
    /// The databases that the current call has used, by id.
    touched: BTreeMap<u64, Touched>,
    spools: BTreeMap<String, spools::Kept>,
    caller: caller::Caller,
    is_unfinished: bool,
    time_limit: Duration,
    deadline: Arc<Mutex<Instant>>,
}

struct Touched {
    /// `None` if the call has created the database.
    before: Option<Head>,
    /// The present key; `None` if the call has deleted the database.
    key: Option<String>,
    needs_snapshot: bool,
    /// See [`Store::discard`].
    discard: Option<Discard>,
    /// See [`Store::restore`]; otherwise 0.
    restored_revision: u64,
}

impl Touched {
    fn new(before: Option<Head>, key: &str) -> Touched {
        Touched { before, key: Some(key.into()), needs_snapshot: false, discard: None, restored_revision: 0 }
    }
}

impl Store {
    /// Creates a store without databases, which keeps its files in the empty `folder`.
    pub fn new(server: Box<dyn Server>, folder: PathBuf, time_limit: Duration) -> Store {
        Store {
            server,
            folder,
            heads: BTreeMap::new(),
            loaded: BTreeMap::new(),
            touched: BTreeMap::new(),
            spools: BTreeMap::new(),
            caller: caller::Caller::default(),
            is_unfinished: false,
            time_limit,
            deadline: Arc::new(Mutex::new(Instant::now())),
        }
    }

    /// Makes a stored database known.
    pub fn register(&mut self, head: Head) {
        self.heads.insert(head.key.clone(), head);
    }

    /// Describes a database without loading it. The size is that at the start of the call.
    pub fn head(&self, key: &str) -> Option<&Head> {
        self.heads.get(key)
    }

    /// Returns the databases whose keys start with `prefix`, in the order of the keys.
    pub fn list<'a>(&'a self, prefix: &str) -> impl Iterator<Item = &'a Head> + use<'a> {
        let from_prefix = self.heads.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let prefix = prefix.to_owned();
        from_prefix.map(|(_, head)| head).take_while(move |head| head.key.starts_with(&prefix))
    }

    /// Opens a database for reading and writing, until the call ends.
    pub fn open(&mut self, key: &str) -> Result<Database> {
        let head = self.touch(key)?.clone();
        let database = match self.loaded.get(&head.id) {
            Some((database, _)) => database.clone(),
            None => self.load(&head)?,
        };
        self.loaded.insert(head.id, (database.clone(), Instant::now()));
        database.begin()?;
        Ok(database)
    }

    pub fn create(&mut self, key: &str) -> Result<Database> {
        self.create_from(key, &mut io::empty())
    }

    /// Creates a database from the bytes of an SQLite file.
    pub fn create_from(&mut self, key: &str, content: &mut dyn io::Read) -> Result<Database> {
        self.check_space_for(key)?;
        let id = random()?;
        self.touched.insert(id, Touched { needs_snapshot: true, ..Touched::new(None, key) });
        io::copy(content, &mut File::create(self.path(id))?)?;
        let database = Database::open(id, self.path(id), self.deadline.clone())?;
        let size_bytes = database.file()?.metadata()?.len();
        self.register(Head { id, key: key.into(), size_bytes, create_time_ms: self.now_ms(), ..Head::default() });
        self.loaded.insert(id, (database, Instant::now()));
        self.open(key)
    }

    /// Creates `to` with the label of `from`, and the content that `from` had at the start of the call.
    pub fn copy(&mut self, from: &str, to: &str) -> Result<Database> {
        let mut content = self.open(from)?.file()?;
        let copy = self.create_from(to, &mut content)?;
        let label = self.touch(from)?.label.clone();
        self.set_label(to, label)?;
        Ok(copy)
    }

    pub fn rename(&mut self, from: &str, to: &str) -> Result<()> {
        let head = Head { key: to.into(), ..self.touch(from)?.clone() };
        self.check_free(to)?;
        self.heads.remove(from);
        self.touched.entry(head.id).and_modify(|touched| touched.key = Some(to.into()));
        self.register(head);
        Ok(())
    }

    /// Deletes a database without the trash.
    pub fn delete(&mut self, key: &str) -> Result<()> {
        let id = self.touch(key)?.id;
        self.heads.remove(key);
        self.touched.entry(id).and_modify(|touched| touched.key = None);
        Ok(())
    }

    /// Stores a few bytes in the head.
    pub fn set_label(&mut self, key: &str, label: Bytes) -> Result<()> {
        if label.len() > MAX_LABEL_BYTES {
            return Err(ApiError::too_large("label", MAX_LABEL_BYTES, label.len()).into());
        }
        self.touch(key)?.label = label;
        Ok(())
    }

    /// Returns the time at which SQLite stops. Soon afterwards, the server kills the engine.
    pub fn deadline(&self) -> Instant {
        *self.deadline.lock()
    }

    /// Grants the time limit again. Only for work whose cost is bounded by the size of its data.
    pub fn restart_clock(&mut self) -> Result<()> {
        *self.deadline.lock() = Instant::now() + self.time_limit;
        Ok(self.server.report_progress()?)
    }

    fn touch(&mut self, key: &str) -> Result<&mut Head> {
        let head = self.heads.get_mut(key).ok_or_else(|| Error::not_found(format!("{key:?}")))?;
        self.touched.entry(head.id).or_insert_with(|| Touched::new(Some(head.clone()), key));
        Ok(head)
    }

    fn check_space_for(&self, key: &str) -> Result<()> {
        self.check_free(key)?;
        if self.heads.len() >= MAX_DATABASES {
            let message = format!("the room has {MAX_DATABASES} databases, tables and memories; delete some");
            return Err(ApiError::new(ErrorReason::RecordLimit, message).with("limit", MAX_DATABASES).into());
        }
        Ok(())
    }

    fn check_free(&self, key: &str) -> Result<()> {
        self.head(key).map_or(Ok(()), |_| Err(Error::exists(format!("{key:?}"))))
    }

    fn load(&mut self, head: &Head) -> Result<Database> {
        if !self.resume_database(head)? {
            self.download(head)?;
        }
        Database::open(head.id, self.path(head.id), self.deadline.clone())
    }

    fn download(&mut self, head: &Head) -> Result<()> {
        let mut records = tempfile::tempfile_in(&self.folder)?;
        self.server.load(head, &mut records)?;
        records.rewind()?;
        let file = File::create(self.path(head.id))?;
        record::replay(&mut BufReader::new(records), &file, &mut || self.server.report_progress())?;
        file.set_len(head.size_bytes)?;
        self.restart_clock()
    }

    /// Removes the local files of a database.
    fn unload(&mut self, id: u64) {
        self.loaded.remove(&id);
        for path in [self.path(id), database::wal_path(&self.path(id))] {
            // Either file may be absent.
            let _ = fs::remove_file(path);
        }
    }

    fn path(&self, id: u64) -> PathBuf {
        self.folder.join(format!("{id:016x}.db"))
    }
}

fn random() -> io::Result<u64> {
    getrandom::u64().map_err(|error| io::Error::other(error.to_string()))
}
