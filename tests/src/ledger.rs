//! Generates a steady load, records every acknowledgement, and compares that record with the cluster's data.
//!
//! Each room has one writer task and one reader task. The writer posts messages and sends queue items through a
//! session, and gives each write a number. The reader polls the room's revision. A write's body is generated from its
//! number, so the test can regenerate the body and check every byte. A write without a response has an *unknown*
//! outcome: it may be stored once or not at all. Writers send at a limited rate, so they do not saturate the cluster.
//!
//! [`Ledger::compare`] checks these invariants:
//! - Each acknowledged message is stored at its revision, and each acknowledged item at its queue position.
//! - The room contains only data that the writer wrote, and nothing twice.
//! - Acknowledged writes are stored in the order in which the writer submitted them.
//! - An item that the consumer has acked is never delivered again.
//! - A read returns at least the revision of every write that was acknowledged before the read began.

mod account;
mod book;
mod writer;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use conclave_client::Client;
use conclave_proto::v1::{CreateRoomRequest, ErrorReason, GetRoomRequest};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use self::account::Account;
use self::book::{Book, Sizes};
use conclave_workload::patience::{POLL, eventually};

/// Interval between two reads of one room.
const READ_EVERY: Duration = Duration::from_millis(100);
/// Timeout for one of the periodic reads of a room. A read that times out is ignored.
const READ_WITHIN: Duration = Duration::from_secs(5);

pub struct Ledger {
    client: Client,
    books: Vec<SharedBook>,
    /// For each room, the number of writes that had been submitted when [`Ledger::flow`] was last called.
    marks: Vec<u64>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<Result<()>>,
}

/// One room's record of writes, shared by its writer and reader tasks.
type SharedBook = Arc<Mutex<Book>>;

impl Ledger {
    /// Creates the rooms and starts a writer task and a reader task for each room.
    pub async fn open(client: Client, rooms: usize) -> Result<Ledger> {
        Ledger::open_with_room_prefix(client, "ledger", rooms).await
    }

    /// Like [`Ledger::open`], but the room names start with `prefix`, so that several `Ledger` workloads can use one
    /// cluster.
    pub async fn open_with_room_prefix(client: Client, prefix: &str, rooms: usize) -> Result<Ledger> {
        Ledger::start(client, prefix, rooms, Sizes::Small).await
    }

    /// Like [`Ledger::open`], but some writes are so large that the hosts store them in blob files.
    pub async fn open_with_large_writes(client: Client, rooms: usize) -> Result<Ledger> {
        Ledger::start(client, "ledger", rooms, Sizes::Mixed).await
    }

    async fn start(client: Client, prefix: &str, rooms: usize, sizes: Sizes) -> Result<Ledger> {
        let (stop, stopped) = watch::channel(false);
        let mut ledger = Ledger { client, books: Vec::new(), marks: Vec::new(), stop, tasks: JoinSet::new() };
        for index in 0..rooms {
            let room = format!("rooms/{prefix}-{index}");
            create(&ledger.client, &room).await?;
            let book = Arc::new(Mutex::new(Book::new(room, sizes)));
            ledger.tasks.spawn(writer::write(ledger.client.clone(), book.clone(), stopped.clone()));
            ledger.tasks.spawn(read(ledger.client.clone(), book.clone(), stopped.clone()));
            ledger.books.push(book);
        }
        Ok(ledger)
    }

    /// Returns the room names without the `rooms/` prefix.
    pub fn rooms(&self) -> Vec<String> {
        let name = |book: &SharedBook| lock(book).room().trim_start_matches("rooms/").to_owned();
        self.books.iter().map(name).collect()
    }

    /// Waits until every room accepts writes, that is, has acknowledged a write that was submitted after this call
    /// began. Returns the time waited.
    pub async fn flow(&mut self, within: Duration) -> Result<Duration> {
        let began = Instant::now();
        self.marks = self.books.iter().map(|book| lock(book).asked()).collect();
        loop {
            let flows = |(book, mark): (&SharedBook, &u64)| lock(book).acknowledged() > *mark;
            if self.books.iter().zip(&self.marks).all(flows) {
                return Ok(began.elapsed());
            }
            if let Some(ended) = self.tasks.try_join_next() {
                ended.context("a writer or reader panicked")??;
                bail!("a writer or reader has ended");
            }
            if began.elapsed() > within {
                let rooms = self.books.iter().zip(&self.marks).filter(|both| !flows(*both));
                let rooms: Vec<String> = rooms.map(|(book, _)| lock(book).to_string()).collect();
                bail!("no write was acknowledged within {within:?} in {}", rooms.join(", "));
            }
            tokio::time::sleep(POLL / 5).await;
        }
    }

    /// Returns the number of acknowledged writes that were submitted after the last call of [`Ledger::flow`].
    pub fn count_new_acknowledged_writes(&self) -> u64 {
        let since = |(book, mark): (&SharedBook, &u64)| lock(book).acknowledged().saturating_sub(*mark);
        self.books.iter().zip(&self.marks).map(since).sum()
    }

    /// Returns the highest revision of a room seen in any response so far.
    pub fn highest_revision(&self, room: &str) -> Result<u64> {
        let mut books = self.books.iter().map(|book| lock(book));
        let book = books.find(|book| book.room().trim_start_matches("rooms/") == room).context("no such room")?;
        Ok(book.highest_revision())
    }

    /// Returns the longest time that any room went without an acknowledged write since the previous call.
    pub fn take_longest_write_pause(&self) -> Duration {
        self.books.iter().map(|book| lock(book).take_longest_pause_between_writes()).max().unwrap_or_default()
    }

    /// Reads the messages and consumes the queue items of every room, and compares them with the acknowledged writes.
    /// The writers keep running during the comparison. Returns an error only if the cluster could not be read. Lost
    /// writes are counted in the returned [`Account`].
    pub async fn compare(&self) -> Result<Account> {
        let mut sum = Account::default();
        for book in &self.books {
            sum += account::of_room(&self.client, book).await.with_context(|| lock(book).to_string())?;
        }
        Ok(sum)
    }

    /// Like [`Ledger::compare`], but fails on any violation.
    pub async fn compare_and_fail_on_violation(&self) -> Result<Account> {
        let account = self.compare().await?;
        account.check()?;
        Ok(account)
    }

    /// Stops the writers and waits until every write has a response or has failed. Then runs [`Ledger::compare`] a last
    /// time.
    pub async fn close(mut self) -> Result<Account> {
        self.stop.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            ended.context("a writer or reader panicked")??;
        }
        self.compare().await
    }
}

async fn create(client: &Client, room: &str) -> Result<()> {
    eventually("a room", || async {
        match client.create_room(CreateRoomRequest { name: room.into(), ..Default::default() }).await {
            Ok(_) => Ok(()),
            Err(error) if error.reason == Some(ErrorReason::RoomExists) => Ok(()),
            Err(error) => Err(anyhow::Error::from(error)),
        }
    })
    .await
}

/// Polls a room's revision. Records a stale read if the revision is lower than one that the test had seen before the
/// read began.
async fn read(client: Client, book: SharedBook, mut stop: watch::Receiver<bool>) -> Result<()> {
    let name = lock(&book).room().to_owned();
    let mut turns = tokio::time::interval(READ_EVERY);
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return Ok(()),
            _ = turns.tick() => {}
        }
        let known = lock(&book).highest_revision();
        let question = client.get_room(GetRoomRequest { name: name.clone(), ..Default::default() });
        if let Ok(Ok(answer)) = tokio::time::timeout(READ_WITHIN, question).await {
            lock(&book).record_read_and_check_staleness(known, answer.revision);
        }
    }
}

fn lock(book: &Mutex<Book>) -> MutexGuard<'_, Book> {
    book.lock().unwrap_or_else(PoisonError::into_inner)
}
