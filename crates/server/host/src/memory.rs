//! Divides a host's budget of memory into parts, of which projects and their participants have shares.
//!
//! Each purpose has its own part, so that none can starve another: waiting receives never refuse the send that would
//! wake them, and output never waits for memory that only output can free.
//!
//! | part | holds | without room |
//! | --- | --- | --- |
//! | requests | calls and frames in progress | the request is refused |
//! | connections | sessions, streams, subscriptions, waiting calls, pools, presence, toolkits | a new one is refused |
//! | output | responses and events that wait for a gateway | streams wait, and reads are refused |
//! | read-ahead | documents, deliveries and call frames that wait for their stream | the stream waits |
//! | recent events | events that a listener has not read | the oldest are dropped, and read from storage |
//!
//! [Loaded documents](crate::documents::residents) borrow from the part of connections, which rarely need all of it.
//!
//! While one of the last three is tight, the host [ends the streams](output) that have stalled.

pub mod output;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use conclave_admission::{Budget, Exceeded, Held, Share};
use conclave_auth::Claims;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::v1::ErrorReason;
use conclave_types::{ProjectId, RoomName};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::faults::{Fault, OVERLOADED_RETRY};

/// Cost of a unary call in progress, besides its request.
pub const CALL_BYTES: usize = 4 << 10;
/// Cost of a session, a stream or a waiting call.
pub const CONNECTION_BYTES: usize = 8 << 10;
/// Cost of a subscription, a frame in progress, a participant or a sender of awareness, besides its payload.
pub const ENTRY_BYTES: usize = 1 << 10;
/// Size from which a response counts against its caller's share. A smaller one fits its stream's window.
pub const LARGE_ANSWER_BYTES: usize = 16 << 10;
/// Retry delay after a refused connection. A gateway does not wait this long, and so passes the refusal on at once.
pub const CONNECTION_RETRY: Duration = Duration::from_secs(10);
/// Range of the pause between two tries of a stream that waits for memory. The pause doubles with each try.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

pub struct HostMemory {
    pub requests: Part,
    pub connections: Part,
    pub output: Part,
    pub read_ahead: Part,
    pub recent_events: Part,
    streams: output::OpenStreams,
}

#[derive(Debug, Clone)]
pub struct Part(Arc<PartState>);

#[derive(Debug)]
struct PartState {
    budget: Budget,
    /// Words for an error message.
    purpose: &'static str,
    retry_after: Duration,
    /// Notified while this part is tight.
    room_wanted: Arc<Notify>,
}

/// The share that one participant or one room has of a part.
#[derive(Debug, Clone)]
pub struct MemoryShare {
    part: Part,
    share: Share,
}

impl HostMemory {
    pub fn new(bytes: usize) -> HostMemory {
        let room_wanted = Arc::new(Notify::new());
        let part = |sixteenths: usize, purpose, retry_after| {
            let budget = Budget::new(bytes / 16 * sixteenths);
            Part(Arc::new(PartState { budget, purpose, retry_after, room_wanted: room_wanted.clone() }))
        };
        HostMemory {
            requests: part(2, "requests in progress", OVERLOADED_RETRY),
            connections: part(6, "sessions, streams and waiting calls", CONNECTION_RETRY),
            output: part(4, "unread responses", OVERLOADED_RETRY),
            read_ahead: part(2, "data that waits for a stream", OVERLOADED_RETRY),
            recent_events: part(2, "unread events", OVERLOADED_RETRY),
            streams: Default::default(),
        }
    }

    /// Returns the memory that loaded documents may hold now: two thirds of what connections leave of their part. The
    /// rest is room for the connections that arrive before documents are unloaded.
    pub fn spare_for_documents(&self) -> usize {
        let budget = &self.connections.0.budget;
        budget.limit().saturating_sub(budget.used()) / 3 * 2
    }

    /// Returns a number of concurrent calls that the budget never grants.
    pub fn max_calls(&self) -> usize {
        (self.requests.0.budget.limit() + self.connections.0.budget.limit()) / CALL_BYTES
    }
}

impl Part {
    pub fn of(&self, claims: &Claims) -> MemoryShare {
        self.share(claims.project.as_str(), claims.participant.as_str())
    }

    /// Returns the share for what a room's participants hold together.
    pub fn of_room(&self, project: &ProjectId, room: &RoomName) -> MemoryShare {
        self.share(project.as_str(), &format!("rooms/{room}"))
    }

    pub fn share(&self, project: &str, holder: &str) -> MemoryShare {
        MemoryShare { part: self.clone(), share: self.0.budget.share(project, holder) }
    }
}

impl MemoryShare {
    /// Takes `bytes`, or fails with `OVERLOADED`.
    pub fn take(&self, bytes: usize) -> Result<Held, Fault> {
        self.share.take(bytes).map_err(|exceeded| self.refusal(exceeded))
    }

    /// Like [`Self::take`], for what the caller would keep. Fails with `reason`, which ends no session.
    pub fn take_or_refuse(&self, bytes: usize, reason: ErrorReason) -> Result<Held, Fault> {
        self.share.take(bytes).map_err(|exceeded| self.describe(exceeded, reason))
    }

    /// Counts bytes that are already in use, even beyond the share.
    pub fn charge(&self, bytes: usize) -> Held {
        self.share.charge(bytes)
    }

    /// Fails with `OVERLOADED` unless the share has room for `bytes` that are soon released again.
    ///
    /// A project that holds nothing always has room, and no amount counts as more than a quarter of the part. A large
    /// request or document therefore gets its turn even in a small budget.
    pub fn check_room(&self, bytes: usize) -> Result<(), Fault> {
        self.find_room(bytes).map_err(|exceeded| self.refusal(exceeded))
    }

    /// Fails with `OVERLOADED` if a read has made a large answer of `bytes` while this share is full. A check before
    /// the read is not enough, because any number of reads pass it before the first has an answer.
    pub fn check_answer(&self, method: &Method, bytes: usize) -> Result<(), Fault> {
        if method.kind == Kind::Read && bytes >= LARGE_ANSWER_BYTES { self.check_room(0) } else { Ok(()) }
    }

    /// Takes `bytes` if [`Self::check_room`] succeeds.
    pub fn take_briefly(&self, bytes: usize) -> Result<Held, Fault> {
        self.check_room(bytes).map(|()| self.charge(bytes))
    }

    /// True if [`Self::check_room`] would succeed.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.find_room(bytes).is_ok()
    }

    /// Waits until [`Self::has_room`] holds. Cancel-safe.
    pub async fn wait_for_room(&self, bytes: usize) {
        let mut pause = FIRST_PAUSE;
        while !self.has_room(bytes) {
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    fn find_room(&self, bytes: usize) -> Result<(), Exceeded> {
        let PartState { budget, room_wanted, .. } = &*self.part.0;
        if budget.is_tight() {
            room_wanted.notify_one();
        }
        if self.share.used_by_project() == 0 { Ok(()) } else { self.share.check(bytes.min(budget.limit() / 4)) }
    }

    fn refusal(&self, exceeded: Exceeded) -> Fault {
        self.describe(exceeded, ErrorReason::Overloaded).retry_after(self.part.0.retry_after)
    }

    /// Returns the error that names the share without room.
    pub fn describe(&self, exceeded: Exceeded, reason: ErrorReason) -> Fault {
        let PartState { budget, purpose, .. } = &*self.part.0;
        let holder = match exceeded {
            Exceeded::Project => self.share.project(),
            Exceeded::Participant => self.share.participant(),
        };
        let message = format!(
            "{holder} has used up its share of a host's memory for {purpose}: use fewer, or raise host.memory_mib"
        );
        Fault::new(reason, message).with("field", "host.memory_mib").with("limit", budget.limit())
    }
}

/// Lets `conclave-calls` count in a share.
#[derive(Debug)]
pub struct CallMemory {
    share: MemoryShare,
    held: Held,
}

impl CallMemory {
    pub fn new(share: MemoryShare) -> Box<CallMemory> {
        Box::new(CallMemory { held: share.charge(0), share })
    }
}

impl conclave_calls::Allowance for CallMemory {
    fn set_used(&mut self, bytes: usize) {
        self.held.set(bytes);
    }

    fn is_used_up(&self) -> bool {
        !self.share.has_room(0)
    }
}
