//! Keeps an up-to-date copy of a meshwork's [`Board`] in the gateway's memory. The copy is dropped when calls no longer
//! use it.
//!
//! All waiting agents of a meshwork share one stream that watches the meshwork's room. A change wakes only the agents
//! that it concerns.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use conclave_client::{ClientError, Update, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{ErrorReason, ListEntryChangesRequest, RequestProgressRequest, WatchEntriesRequest};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use crate::board::{Affected, Board};
use crate::error::{Code, Error, Result};
use crate::limits::MAX_EVENT_STREAMS;
use crate::records::{BOARD, IDENTITY};
use crate::room::Room;
use crate::slots::pause;
use crate::upkeep::{self, UnwrittenToolCalls};

/// Maximum number of mirrors per gateway.
const MAX_MIRRORS: usize = 20_000;
/// Maximum number of meshworks whose records a gateway loads at once. The limit keeps a restarted gateway from flooding
/// the hosts.
const MAX_LOADING: usize = 64;
/// Maximum time for which a board counts towards `MAX_LOADING` while its watch stream is still opening. Without this
/// limit, boards on a shard that has no leader could keep all other boards from loading.
const OPENING_COUNTED_FOR: Duration = Duration::from_millis(500);
/// Time for which a gateway keeps a mirror after the last use. It is longer than the interval at which `conclave mesh
/// serve` pings the gateway, so that the pings keep the mirror loaded.
const LINGER: Duration = Duration::from_secs(60);
/// Pause before the stream that watches the room's state is reopened after a failure.
const RELOAD_PAUSE: Duration = Duration::from_millis(250);
/// Time to wait for a requested `Progress` event, which confirms that the board is up to date. After this time the
/// gateway requests the event again, because a failover can lose it.
const PROGRESS_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time that a call waits for the mirror to catch up with the room; after that, the call fails.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(15);

/// Identifies a meshwork by its project's name and its own name.
type MeshworkKey = (Arc<str>, Arc<str>);

/// One gateway's mirrors, one for each meshwork in use.
pub(crate) struct Mirrors {
    open: Mutex<HashMap<MeshworkKey, Arc<Mirror>>>,
    loading: Semaphore,
}

pub(crate) struct Mirror {
    board: RwLock<Board>,
    /// The room revision up to which `board` has all changes. 0 while `board` is being loaded.
    revision: watch::Sender<u64>,
    calls_by_agent: Mutex<HashMap<String, Arc<AgentCalls>>>,
    last_used: Mutex<Instant>,
    /// Held while a call adds an agent, adds a task or claims a task, so that such calls at the same gateway do not
    /// race each other.
    pub team_turn: tokio::sync::Mutex<()>,
    pub calls: UnwrittenToolCalls,
    /// Limits the number of event streams that this gateway serves for one meshwork. Each open stream holds one permit.
    pub feeds: Arc<Semaphore>,
}

/// State that is shared by all tool calls that one agent makes through this gateway.
#[derive(Default)]
pub(crate) struct AgentCalls {
    /// Notified when the records of the agent's meshwork change in a way that may end the agent's blocked `wait` call.
    pub changed: Notify,
    /// Lock held while one of the agent's calls writes. Without the lock, concurrent calls could make each other's
    /// conditional commits fail.
    pub turn: tokio::sync::Mutex<()>,
    /// Number of this agent's `wait` calls that are in progress at this gateway.
    pub waits: AtomicUsize,
}

impl Mirrors {
    pub fn new() -> Mirrors {
        Mirrors { open: Mutex::default(), loading: Semaphore::new(MAX_LOADING) }
    }

    /// Returns the room's mirror, and starts one if there is none. The mirror may lag behind the room;
    /// [`Mirror::barrier`] waits until it has caught up.
    pub async fn get(&self, room: &Room) -> Result<Arc<Mirror>> {
        let key = (room.project.clone(), room.name.clone());
        if let Some(mirror) = self.open.lock().get(&key) {
            *mirror.last_used.lock() = Instant::now();
            return Ok(mirror.clone());
        }
        // Copy a room's entries into memory only if the room is a meshwork. Only meshworks have size limits that keep
        // such a copy small.
        if room.entry(IDENTITY).await?.is_none() {
            return Err(Error::new(Code::MeshworkUnknown, "the room is not a meshwork"));
        }
        let mut open = self.open.lock();
        if open.len() >= MAX_MIRRORS {
            return Err(Error::unavailable("this gateway serves too many meshworks"));
        }
        let start = || {
            let mirror = Arc::new(Mirror::new());
            tokio::spawn(run(room.clone(), mirror.clone()));
            mirror
        };
        Ok(open.entry(key).or_insert_with(start).clone())
    }

    /// Waits until no call has used `mirror` for [`LINGER`], then removes it from the map of open mirrors.
    async fn remove_when_unused(&self, room: &Room, mirror: &Arc<Mirror>) {
        // Reference count of a mirror that no call uses. The map `open` holds one reference, and the mirror's
        // background task holds the other.
        const OWN_REFERENCES: usize = 2;
        loop {
            // Check periodically whether any call still uses `mirror`. Nothing notifies this task when the last such
            // call ends.
            pause(LINGER).await;
            let mut open = self.open.lock();
            if Arc::strong_count(mirror) == OWN_REFERENCES && mirror.last_used.lock().elapsed() >= LINGER {
                open.remove(&(room.project.clone(), room.name.clone()));
                return;
            }
        }
    }
}

async fn run(room: Room, mirror: Arc<Mirror>) {
    tokio::select! {
        () = mirror.follow(&room) => {}
        () = upkeep::run(&room, &mirror) => {}
        () = room.shared.mirrors.remove_when_unused(&room, &mirror) => {}
    }
}

impl Mirror {
    fn new() -> Mirror {
        Mirror {
            board: RwLock::default(),
            revision: watch::Sender::new(0),
            calls_by_agent: Mutex::default(),
            last_used: Mutex::new(Instant::now()),
            team_turn: Default::default(),
            calls: UnwrittenToolCalls::default(),
            feeds: Arc::new(Semaphore::new(MAX_EVENT_STREAMS)),
        }
    }

    pub fn read<T>(&self, read: impl FnOnce(&Board) -> T) -> T {
        read(&self.board.read())
    }

    pub fn revision(&self) -> u64 {
        *self.revision.borrow()
    }

    /// Waits until `condition` is true of the board.
    pub async fn wait_until(&self, condition: impl Fn(&Board) -> bool) {
        let _ = self.revision.subscribe().wait_for(|_| self.read(&condition)).await;
    }

    /// Returns the in-memory state that all calls of `agent` at this gateway share. Creates that state if needed. The
    /// agent must exist.
    pub fn calls_of(&self, agent: &str) -> Arc<AgentCalls> {
        self.calls_by_agent.lock().entry(agent.to_owned()).or_default().clone()
    }

    /// Returns the names of the agents whose calls at this gateway pass `filter`.
    pub fn agents_where(&self, filter: impl Fn(&AgentCalls) -> bool) -> Vec<String> {
        self.calls_by_agent.lock().iter().filter(|(_, calls)| filter(calls)).map(|(agent, _)| agent.clone()).collect()
    }

    /// Waits until the board has every change that the room acknowledged before this call.
    pub async fn barrier(&self, room: &Room) -> Result<()> {
        if self.catch_up_using_change_history(room).await? {
            Ok(())
        } else {
            self.catch_up_using_progress_request(room).await
        }
    }

    /// Brings the board up to date: asks the room which changes the board lacks, and waits until the board has them.
    /// Returns false if the board cannot be confirmed as up to date, for instance because it is still loading. Unlike a
    /// `RequestProgress` call, this sends no event to other gateways.
    async fn catch_up_using_change_history(&self, room: &Room) -> Result<bool> {
        let (parent, after_revision) = (room.path(), self.revision());
        if after_revision == 0 {
            return Ok(false);
        }
        let request = ListEntryChangesRequest { parent, after_revision, prefix: BOARD.into(), ..Default::default() };
        let lacking = match room.call(request).await {
            Err(error) if matches!(error.reason, Some(ErrorReason::RevisionTooOld | ErrorReason::CursorAhead)) => {
                return Ok(false);
            }
            lacking => lacking?,
        };
        let last_change = lacking.events.last().map_or(after_revision, |event| event.revision);
        if !lacking.next_page_token.is_empty() || !self.reaches(last_change, room).await {
            return Ok(false);
        }
        // The revisions after `last_change` did not change the records that this mirror copies into memory. Advance the
        // mirror's revision past them, so that the next `ListEntryChanges` request covers fewer revisions.
        self.revision.send_if_modified(|revision| {
            let is_behind = (last_change..lacking.revision).contains(revision);
            if is_behind {
                *revision = lacking.revision;
            }
            is_behind
        });
        Ok(true)
    }

    async fn catch_up_using_progress_request(&self, room: &Room) -> Result<()> {
        let deadline = Instant::now() + BARRIER_TIMEOUT;
        let mut wanted = u64::MAX;
        while Instant::now() < deadline {
            wanted = wanted.min(room.call(RequestProgressRequest { parent: room.path() }).await?.revision);
            if self.reaches(wanted, room).await {
                return Ok(());
            }
            if room.shared.closing.is_cancelled() {
                return Err(Error::unavailable("the gateway is stopping"));
            }
        }
        Err(Error::unavailable("the gateway cannot follow the meshwork"))
    }

    /// Waits until the board has all changes up to `revision`.
    pub async fn catch_up(&self, revision: u64, room: &Room) -> Result<()> {
        if self.reaches(revision, room).await { Ok(()) } else { self.barrier(room).await }
    }

    async fn reaches(&self, revision: u64, room: &Room) -> bool {
        let mut present = self.revision.subscribe();
        let reached = async { present.wait_for(|present| *present >= revision).await.is_ok() };
        tokio::select! {
            biased;
            reached = timeout(PROGRESS_TIMEOUT, reached) => reached.unwrap_or(false),
            () = room.shared.closing.cancelled() => false,
        }
    }

    /// Loads the meshwork's records into the board and keeps it up to date. Starts again after any failure, and never
    /// returns.
    async fn follow(&self, room: &Room) {
        loop {
            let began = Instant::now();
            let ended = Box::pin(self.watch(room)).await;
            // If the watch ended because its token expired, resume it instead of reloading all records. All watches of
            // a project share one token, so they would otherwise all reload at the same moment.
            if ended.reason == Some(ErrorReason::TokenExpired) && began.elapsed() > RELOAD_PAUSE {
                continue;
            }
            self.revision.send_replace(0);
            if ended.reason == Some(ErrorReason::RoomNotFound) {
                *self.board.write() = Board::default();
                self.wake(Affected::All);
            }
            tracing::debug!(meshwork = &*room.name, error = %ended, "the watch of a meshwork ended");
            // Pause before the next watch request. If the cluster keeps refusing the request, the gateway would
            // otherwise retry in a tight loop.
            sleep(RELOAD_PAUSE).await;
        }
    }

    /// Watches the room's state over one stream and updates the board. Returns the error that ended the stream.
    async fn watch(&self, room: &Room) -> ClientError {
        let shared = &room.shared;
        let loading = shared.mirrors.loading.acquire().await.ok();
        let (parent, after_revision) = (room.path(), self.revision());
        let request =
            WatchEntriesRequest { parent, after_revision, prefix: BOARD.into(), progress: true, ..Default::default() };
        let opened = async { shared.client(&shared.token(&room.project)?)?.watch_entries(request).await };
        let mut opened = Box::pin(opened);
        let (opened, mut loading) = match timeout(OPENING_COUNTED_FOR, &mut opened).await {
            Ok(opened) => (opened, loading),
            Err(_) => {
                drop(loading);
                (opened.await, None)
            }
        };
        let mut stream = match opened {
            Ok(stream) => stream,
            Err(error) => return error,
        };
        let mut snapshot = Board::default();
        loop {
            match stream.next().await {
                Some(Ok(update)) => {
                    if matches!(update.kind, UpdateKind::Live(_)) {
                        drop(loading.take());
                    }
                    if self.apply(update, &mut snapshot).is_none() {
                        return Status::internal("the events cannot be decoded").into();
                    }
                }
                Some(Err(error)) => return error,
                None => return Status::unavailable("the stream ended").into(),
            }
        }
    }

    /// Applies one update from the watch stream to the board. A snapshot arrives in several updates, and `snapshot`
    /// collects its parts until the last one has arrived.
    fn apply(&self, update: Update, snapshot: &mut Board) -> Option<()> {
        let mut affected = Vec::new();
        match update.kind {
            // The stream has skipped some changes, and sends a snapshot next. The board lacks those changes until the
            // snapshot arrives.
            UpdateKind::Gap(_) => return Some(()),
            UpdateKind::Live(_) => {}
            UpdateKind::Events(batch) => {
                // One lock for the whole batch, so that no reader sees half of a commit.
                let (events, mut board) = (batch.events().ok()?, self.board.write());
                for event in events {
                    match event.kind {
                        Some(Kind::EntryChange(change)) => {
                            affected.push(board.apply(&change.key, change.entry.as_ref()))
                        }
                        Some(Kind::EntrySnapshot(part)) => {
                            if part.part == 0 {
                                *snapshot = Board::default();
                            }
                            part.entries.iter().for_each(|entry| drop(snapshot.apply(&entry.key, Some(entry))));
                            if part.more {
                                continue;
                            }
                            *board = std::mem::take(snapshot);
                            affected.push(Affected::All);
                        }
                        _ => {}
                    }
                }
            }
        }
        self.revision.send_modify(|revision| *revision = update.revision.max(*revision));
        affected.into_iter().for_each(|affected| self.wake(affected));
        Some(())
    }

    fn wake(&self, affected: Affected) {
        match affected {
            Affected::None => {}
            Affected::Agent(agent) => {
                self.calls_by_agent.lock().get(&agent).iter().for_each(|calls| calls.changed.notify_waiters())
            }
            Affected::All => self.calls_by_agent.lock().values().for_each(|calls| calls.changed.notify_waiters()),
        }
    }
}
