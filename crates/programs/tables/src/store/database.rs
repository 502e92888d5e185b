//! Holds the only connection to a local SQLite file.
//!
//! Invariant: between calls the write-ahead log (WAL) is empty, so after a commit it holds exactly the changed pages.

use std::any::Any;
use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use rusqlite::Connection;
use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;

use crate::{Error, Result};

/// Maximum size of a database. A server that takes a room over downloads the whole file.
const MAX_DATABASE_BYTES: i64 = 1 << 30;
/// Maximum size of a value or row.
const MAX_VALUE_BYTES: i32 = 64 << 20;
/// Number of SQLite's instructions between two looks at the clock.
const STEPS_BETWEEN_CHECKS: i32 = 10_000;
/// The file needs no sync, because no process reads it after a crash.
const SETTINGS: &str = "PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = OFF; PRAGMA auto_vacuum = FULL;
    PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON";

/// An open database. A handler must not keep it beyond its call.
#[derive(Clone)]
pub struct Database(Arc<Shared>);

struct Shared {
    id: u64,
    path: PathBuf,
    connection: Mutex<Connection>,
    /// SQLite's count of changed rows at the end of the last transaction.
    settled_changes: AtomicU64,
    /// True while the call's transaction is being ended. Any other commit would be missing from the record.
    is_ending: Arc<AtomicBool>,
    caches: Mutex<Vec<Arc<dyn Any + Send + Sync>>>,
}

impl Database {
    /// Returns a number that no other database has or will have.
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// Returns the connection, which is inside the call's transaction. The lock is not reentrant.
    pub fn lock(&self) -> MutexGuard<'_, Connection> {
        self.0.connection.lock()
    }

    /// Returns the database's one value of type `T`. It is dropped with the local file, and when changes are undone.
    pub fn cache<T: Default + Send + 'static>(&self) -> Arc<Mutex<T>> {
        let mut caches = self.0.caches.lock();
        let found = caches.iter().find_map(|cache| cache.clone().downcast::<Mutex<T>>().ok());
        found.unwrap_or_else(|| {
            let cache = Arc::new(Mutex::new(T::default()));
            caches.push(cache.clone());
            cache
        })
    }

    /// Opens the SQLite file, which lacks the changes of the current call.
    pub fn file(&self) -> io::Result<File> {
        File::open(&self.0.path)
    }

    pub(super) fn open(id: u64, path: PathBuf, deadline: Arc<Mutex<Instant>>) -> Result<Database> {
        let is_new = path.metadata()?.len() == 0;
        let mut connection = Connection::open(&path)?;
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        connection.set_limit(Limit::SQLITE_LIMIT_ATTACHED, 0)?;
        connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES)?;
        super::math::register(&mut connection)?;
        // Setting `auto_vacuum` writes a page, and a stored file must not change outside a call.
        for setting in SETTINGS.split(';').filter(|setting| is_new || !setting.contains("auto_vacuum")) {
            run(&connection, setting)?;
        }
        if connection.query_row("PRAGMA journal_mode", [], |row| row.get::<_, String>(0))? != "wal" {
            return Err(Error::sql("the file cannot be opened with a write-ahead log"));
        }
        let page_bytes: i64 = connection.query_row("PRAGMA page_size", [], |row| row.get(0))?;
        run(&connection, &format!("PRAGMA max_page_count = {}", MAX_DATABASE_BYTES / page_bytes))?;
        connection.progress_handler(STEPS_BETWEEN_CHECKS, Some(move || Instant::now() > *deadline.lock()))?;
        let is_ending = Arc::new(AtomicBool::new(false));
        let may_commit = is_ending.clone();
        connection.commit_hook(Some(move || !may_commit.load(Ordering::Relaxed)))?;
        let connection = Mutex::new(connection);
        let shared =
            Shared { id, path, connection, settled_changes: AtomicU64::new(0), is_ending, caches: Mutex::default() };
        let database = Database(Arc::new(shared));
        database.checkpoint()?;
        Ok(database)
    }

    pub(super) fn begin(&self) -> Result<()> {
        let connection = self.lock();
        if connection.is_autocommit() { run(&connection, "BEGIN") } else { Ok(()) }
    }

    /// Commits locally, and returns the WAL unless it is empty. [`Self::checkpoint`] must follow.
    pub(super) fn commit(&self) -> Result<Option<File>> {
        self.end("COMMIT")?;
        let wal = File::open(wal_path(&self.0.path))?;
        Ok((wal.metadata()?.len() > 0).then_some(wal))
    }

    pub(super) fn roll_back(&self) -> Result<()> {
        if self.lock().total_changes() != self.0.settled_changes.load(Ordering::Relaxed) {
            self.0.caches.lock().clear();
        }
        self.end("ROLLBACK")?;
        self.checkpoint()
    }

    /// Moves the committed pages into the file, and empties the WAL.
    pub(super) fn checkpoint(&self) -> Result<()> {
        let is_blocked: bool = self.lock().query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get(0))?;
        if is_blocked { Err(io::Error::other("a statement is still open").into()) } else { Ok(()) }
    }

    fn end(&self, statement: &str) -> Result<()> {
        let connection = self.lock();
        if !connection.is_autocommit() {
            self.0.is_ending.store(true, Ordering::Relaxed);
            let ended = run(&connection, statement);
            self.0.is_ending.store(false, Ordering::Relaxed);
            ended?;
        }
        self.0.settled_changes.store(connection.total_changes(), Ordering::Relaxed);
        Ok(())
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Database({:016x})", self.id())
    }
}

pub(super) fn wal_path(database: &Path) -> PathBuf {
    database.with_extension("db-wal")
}

/// Runs a statement to its end, and ignores its rows.
fn run(connection: &Connection, sql: &str) -> Result<()> {
    let mut statement = connection.prepare(sql)?;
    let mut rows = statement.raw_query();
    while rows.next()?.is_some() {}
    Ok(())
}
