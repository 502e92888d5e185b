//! Counts the memory that one request holds at a gateway, whatever its protocol.
//!
//! A [`Footprint`] lasts as long as the request's call, stream or WebSocket. Each buffer of the request has a
//! [`Charge`], and the sum counts against the share of the request's caller.
//!
//! | bytes | method | beyond the caller's share |
//! | --- | --- | --- |
//! | that can still be refused | [`Charge::try_set`] | the request is refused |
//! | that are in memory already | [`Charge::set`] | the request is **cut**, once the budget is nearly used up |
//!
//! To cut a request is to drop its HTTP/1 connection, HTTP/2 stream or WebSocket. A status would not free the memory,
//! because it would wait behind the output that the client does not read.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{AbortHandle, Abortable};
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::task::futures::TaskLocalFuture;
use tokio::time::{Instant, sleep};

use crate::memory::Memory;
use crate::{Budget, Exceeded, Held, Share, SharedConnection};

/// A footprint counts in whole units of this size. Small calls and events thus touch no counter that threads share.
const UNIT_BYTES: usize = 4 << 10;
/// The project of all callers that are not known yet. No real project has this name.
const NO_PROJECT: &str = "";
/// First and longest pause of [`Footprint::wait_for_room`].
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

tokio::task_local! {
    static CURRENT: Footprint;
    static TASK: AbortHandle;
}

/// The memory of one request. Clones count together.
#[derive(Clone)]
pub struct Footprint(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    memory: Memory,
    /// Stands for the participant until the caller is known.
    address: Option<IpAddr>,
    task: Option<AbortHandle>,
    socket: AtomicWaker,
    is_cut: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    held: Option<Held>,
    is_assigned: bool,
    has_connection: bool,
    connection: Option<Held>,
    shared_connection: Option<SharedConnection>,
    bytes: usize,
    /// The part of `bytes` that only the client can free, and the time of its last change.
    waiting_bytes: usize,
    progressed: Option<Instant>,
    /// The key under which the memory lists this footprint, once it has counted.
    number: Option<u64>,
}

/// The size of one buffer of a request. It counts until it is dropped.
#[must_use = "the bytes stop counting when this is dropped"]
pub struct Charge {
    footprint: Footprint,
    bytes: usize,
    waits_for_client: bool,
}

/// The state of a footprint that waits for its client.
pub(crate) struct Wait {
    pub share: Share,
    pub bytes: usize,
    pub since: Instant,
}

/// Runs the task of an HTTP/1 connection or an HTTP/2 stream. Cutting a footprint that was made in it drops `task`.
pub fn cuttable<F: Future>(task: F) -> impl Future<Output = ()> {
    let (handle, registration) = AbortHandle::new_pair();
    futures::FutureExt::map(TASK.scope(handle, Abortable::new(task, registration)), drop)
}

impl Footprint {
    /// Starts to count for a request from `address`.
    pub fn new(memory: &Memory, address: Option<IpAddr>) -> Footprint {
        Footprint::in_task(memory.clone(), address, TASK.try_with(AbortHandle::clone).ok())
    }

    /// Returns the footprint of the enclosing scope, or else one without a limit. A spawned task inherits no scope.
    pub fn current() -> Footprint {
        CURRENT.try_with(Footprint::clone).unwrap_or_default()
    }

    pub fn scope<F: Future>(self, work: F) -> TaskLocalFuture<Footprint, F> {
        CURRENT.scope(self, work)
    }

    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }

    /// Makes the request count for a participant. Only the first call has an effect.
    pub fn assign(&self, project: &str, participant: &str) {
        let mut state = self.0.state.lock();
        if !std::mem::replace(&mut state.is_assigned, true) {
            let counted = state.held.take().map_or(0, |held| held.amount());
            state.held = Some(self.0.memory.budget().share(project, participant).charge(counted));
            // A refusal closes the connection, also if the request's protocol does not report it.
            let _ = self.count_shared_connection(&state, project, participant);
        }
    }

    /// Marks a request that has a connection to itself, as with HTTP/1 and WebSockets.
    pub fn note_own_connection(&self) {
        self.0.state.lock().has_connection = true;
    }

    /// Marks a request that has come over HTTP/2.
    pub fn note_shared_connection(&self, connection: SharedConnection) {
        self.0.state.lock().shared_connection = Some(connection);
    }

    /// Counts the request's own connection `weight` times against a participant's share, until the request has ended,
    /// or else its shared one. Does nothing while the caller is unknown, or if the connection counts that much already.
    pub fn count_connection(&self, project: &str, participant: &str, weight: usize) -> Result<(), Exceeded> {
        let mut state = self.0.state.lock();
        if !state.has_connection || project == NO_PROJECT {
            return self.count_shared_connection(&state, project, participant);
        }
        let share = || self.0.memory.connections().share(project, participant).charge(0);
        let held = state.connection.get_or_insert_with(share);
        weight.checked_sub(held.amount()).filter(|more| *more > 0).map_or(Ok(()), |more| held.grow(more))
    }

    pub fn is_assigned(&self) -> bool {
        self.0.state.lock().is_assigned
    }

    /// Returns the share of this request's caller in another budget.
    pub fn share_in(&self, budget: &Budget) -> Share {
        self.with_share(|share| budget.share(share.project(), share.participant()))
    }

    /// Returns an empty charge for bytes that the gateway needs for its work.
    pub fn kept(&self) -> Charge {
        Charge { footprint: self.clone(), bytes: 0, waits_for_client: false }
    }

    /// Returns an empty charge for unread output or an incomplete message. Each change counts as the client's progress.
    pub fn waiting(&self) -> Charge {
        Charge { footprint: self.clone(), bytes: 0, waits_for_client: true }
    }

    /// Fails if the caller's share has no room for `more`.
    pub fn check(&self, more: usize) -> Result<(), Exceeded> {
        self.with_share(|share| share.check(more))
    }

    /// True if the caller could hold twice as much as it does. Otherwise, buffers that only add speed should stay empty.
    pub fn may_read_ahead(&self) -> bool {
        self.with_share(|share| share.check(share.used()).is_ok())
    }

    /// Waits until the caller's share has room for `bytes`.
    pub async fn wait_for_room(&self, bytes: usize) {
        let mut pause = FIRST_PAUSE;
        while bytes >= UNIT_BYTES && self.check(bytes).is_err() {
            self.0.memory.ask_for_room();
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    /// Returns the sum of the charges that wait for the client.
    pub fn waiting_bytes(&self) -> usize {
        self.0.state.lock().waiting_bytes
    }

    pub fn is_cut(&self) -> bool {
        self.0.is_cut.load(Ordering::Acquire)
    }

    /// Sets the task to wake on a cut. A WebSocket needs this, because it outlives the task of its connection.
    pub fn wake_on_cut(&self, waker: &Waker) {
        self.0.socket.register(waker);
    }

    pub(crate) fn cut(&self) {
        if !self.0.is_cut.swap(true, Ordering::AcqRel) {
            self.0.memory.count_cut();
            self.0.task.iter().for_each(AbortHandle::abort);
            self.0.socket.wake();
        }
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        let state = self.0.state.lock();
        let held = state.held.as_ref().filter(|held| held.amount() > 0 && state.waiting_bytes > 0)?;
        Some(Wait { share: held.share().clone(), bytes: held.amount(), since: state.progressed? })
    }

    fn in_task(memory: Memory, address: Option<IpAddr>, task: Option<AbortHandle>) -> Footprint {
        let (socket, is_cut) = (AtomicWaker::new(), AtomicBool::new(false));
        Footprint(Arc::new(Shared { memory, address, task, socket, is_cut, state: Mutex::default() }))
    }

    fn count_shared_connection(&self, state: &State, project: &str, participant: &str) -> Result<(), Exceeded> {
        let connection = state.shared_connection.as_ref().filter(|_| project != NO_PROJECT);
        connection.map_or(Ok(()), |connection| connection.count(self.0.memory.connections(), project, participant))
    }

    fn with_share<T>(&self, read: impl FnOnce(&Share) -> T) -> T {
        read(self.held(&mut self.0.state.lock()).share())
    }

    fn held<'a>(&self, state: &'a mut State) -> &'a mut Held {
        state.held.get_or_insert_with(|| {
            let address = self.0.address.map(|address| address.to_string()).unwrap_or_default();
            self.0.memory.budget().share(NO_PROJECT, &address).charge(0)
        })
    }
}

impl Charge {
    /// Changes the size, unless it grows beyond the caller's share.
    pub fn try_set(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.change(bytes, Held::grow)
    }

    /// Changes the size. Cuts the request if it grows beyond the caller's share while the budget is nearly used up.
    pub fn set(&mut self, bytes: usize) {
        let mut must_cut = false;
        let _ = self.change(bytes, |held, more| {
            held.set(held.amount() + more);
            must_cut = held.share().check(0).is_err();
            Ok(())
        });
        if must_cut && self.footprint.0.memory.is_nearly_full() {
            self.footprint.cut();
        }
    }

    /// Returns the charge after [`Self::set`].
    pub fn of(mut self, bytes: usize) -> Charge {
        self.set(bytes);
        self
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Stops waiting for the client, because its message is complete.
    pub fn into_kept(mut self) -> Charge {
        if std::mem::take(&mut self.waits_for_client) {
            self.footprint.0.state.lock().waiting_bytes -= self.bytes;
        }
        self
    }

    /// Leaves the bytes in the footprint until the request has ended.
    pub fn keep_until_end(self) {
        let mut charge = self.into_kept();
        charge.bytes = 0;
        drop(charge);
    }

    /// Shows that the client has made progress, although the size is unchanged.
    pub fn note_progress(&self) {
        self.footprint.0.state.lock().progressed = Some(Instant::now());
    }

    /// Returns `bytes`, which count until their last clone and slice are dropped. Few bytes do not count.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        if bytes.len() < UNIT_BYTES / 4 {
            return bytes;
        }
        Bytes::from_owner(Counted { _charge: self.of(bytes.len()), bytes })
    }

    fn change(
        &mut self,
        bytes: usize,
        grow: impl FnOnce(&mut Held, usize) -> Result<(), Exceeded>,
    ) -> Result<(), Exceeded> {
        if bytes == self.bytes {
            return Ok(());
        }
        let Shared { memory, state, .. } = &*self.footprint.0;
        let mut state = state.lock();
        let total = (state.bytes - self.bytes).saturating_add(bytes);
        let [old, new] = [state.bytes, total].map(|bytes| bytes - bytes % UNIT_BYTES);
        if new > old {
            let grown = grow(self.footprint.held(&mut state), new - old);
            if grown.is_err() || memory.budget().is_tight() {
                memory.ask_for_room();
            }
            grown?;
            state.number.get_or_insert_with(|| memory.list(&self.footprint));
        } else if new < old {
            self.footprint.held(&mut state).set(new);
        }
        state.bytes = total;
        if self.waits_for_client {
            state.waiting_bytes = state.waiting_bytes - self.bytes + bytes;
            state.progressed = Some(Instant::now());
        }
        self.bytes = bytes;
        Ok(())
    }
}

struct Counted {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Default for Footprint {
    /// Returns a footprint without a limit.
    fn default() -> Footprint {
        Footprint::in_task(Memory::new(usize::MAX), None, None)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if let Some(number) = self.state.get_mut().number {
            self.memory.unlist(number);
        }
    }
}

impl fmt::Debug for Charge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes)
    }
}
