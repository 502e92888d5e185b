//! Routes a client's answers to the calls that it serves.
//!
//! MeshAgent has no flow control for a single stream, so the only way to slow down a tool is to stop reading its
//! socket. That also holds up the client's other calls. A caller that stays stalled therefore loses its call.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::content::Content;
use crate::error::{Code, Error, Result};

/// Memory of unread answers at which the server stops reading the socket.
const MAX_BACKLOG_BYTES: usize = 16 << 20;
/// Time without a read after which a caller may no longer hold up other calls. It is longer than a failover.
const MAX_SHARED_STALL: Duration = Duration::from_secs(5);
/// Time for which a stalled caller may hold up the socket. The Python SDK waits 30 s for the answer to a ping.
pub const MAX_STALL: Duration = Duration::from_secs(25);
/// Number of bits in an id. JavaScript represents such numbers exactly.
const ID_BITS: u32 = 53;

#[derive(Debug, PartialEq)]
pub enum Answer {
    /// The result, or the start of a stream.
    Response(Content),
    /// An item of the stream or, before the response, an event.
    Chunk(Content),
}

/// The calls that wait for answers from one client.
#[derive(Default, Clone)]
pub struct Answers(Arc<Shared>);

#[derive(Default)]
struct Shared {
    table: Mutex<Table>,
    /// Notified when a call starts, reads or ends.
    changed: Notify,
    closed: CancellationToken,
}

#[derive(Default)]
struct Table {
    calls: HashMap<u64, Waiting>,
    backlog_bytes: usize,
}

struct Waiting {
    answers: mpsc::UnboundedSender<(Answer, usize)>,
    backlog_bytes: usize,
    /// The last time at which the call read an answer or had none to read.
    kept_up_at: Instant,
    evicted: CancellationToken,
}

/// The answers to one call. Dropping this value discards further answers.
pub struct Expected {
    /// Random, because a tool that finishes after a reconnect answers on the new connection with its old id.
    pub id: u64,
    /// Cancelled if the call must end with [`stalled`].
    pub evicted: CancellationToken,
    answers: mpsc::UnboundedReceiver<(Answer, usize)>,
    owner: Answers,
}

impl Answers {
    /// Starts to wait for answers under a new id.
    #[expect(clippy::disallowed_methods, reason = "the socket is not read beyond MAX_BACKLOG_BYTES")]
    pub fn expect(&self) -> Expected {
        let id = Uuid::new_v4().as_u64_pair().1 % (1 << ID_BITS);
        let (tx, answers) = mpsc::unbounded_channel();
        let evicted = CancellationToken::new();
        let call = Waiting { answers: tx, backlog_bytes: 0, kept_up_at: Instant::now(), evicted: evicted.clone() };
        self.0.table.lock().calls.insert(id, call);
        self.0.changed.notify_one();
        Expected { id, evicted, answers, owner: self.clone() }
    }

    /// Queues an answer, and then waits until the backlog is within its limit.
    pub async fn deliver(&self, id: u64, answer: Answer, size_bytes: usize) {
        self.queue(id, answer, size_bytes);
        let started = Instant::now();
        loop {
            let Some(deadline) = self.0.table.lock().evict_stalled(started) else { return };
            // The next round notices a deadline that has passed.
            let _ = timeout_at(deadline, self.0.changed.notified()).await;
        }
    }

    /// Makes each call fail once it has read its queued answers.
    pub fn close(&self) {
        self.0.closed.cancel();
    }

    /// Queues a call's only answer without waiting. Returns false if the call has ended or has an unread answer.
    pub fn reply(&self, id: u64, answer: Answer, size_bytes: usize) -> bool {
        let is_waiting = self.0.table.lock().calls.get(&id).is_some_and(|call| call.backlog_bytes == 0);
        is_waiting && self.queue(id, answer, size_bytes.max(1))
    }

    /// Queues an answer. Returns false if no call waits for it.
    fn queue(&self, id: u64, answer: Answer, size_bytes: usize) -> bool {
        let table = &mut *self.0.table.lock();
        let Some(call) = table.calls.get_mut(&id) else { return false };
        if call.backlog_bytes == 0 {
            call.kept_up_at = Instant::now();
        }
        call.backlog_bytes += size_bytes;
        table.backlog_bytes += size_bytes;
        call.answers.send((answer, size_bytes)).is_ok()
    }
}

impl Table {
    /// Ends stalled calls, largest backlog first. Returns the time of the next eviction if the backlog stays too large.
    fn evict_stalled(&mut self, full_since: Instant) -> Option<Instant> {
        while self.backlog_bytes > MAX_BACKLOG_BYTES {
            let (&id, call) = self.calls.iter().max_by_key(|(_, call)| call.backlog_bytes)?;
            let mut deadline = full_since + MAX_STALL;
            if self.calls.len() > 1 {
                deadline = deadline.min(call.kept_up_at + MAX_SHARED_STALL);
            }
            if Instant::now() < deadline {
                return Some(deadline);
            }
            self.remove(id)?.evicted.cancel();
        }
        None
    }

    fn remove(&mut self, id: u64) -> Option<Waiting> {
        self.calls.remove(&id).inspect(|call| self.backlog_bytes -= call.backlog_bytes)
    }
}

impl Expected {
    /// Waits for the next answer. Cancel-safe.
    pub async fn next(&mut self) -> Result<Answer> {
        let (answer, size_bytes) = tokio::select! {
            biased;
            answer = self.answers.recv() => answer.ok_or_else(stalled)?,
            () = self.owner.0.closed.cancelled() => self.answers.try_recv().map_err(|_| Error::disconnected())?,
        };
        let table = &mut *self.owner.0.table.lock();
        let call = table.calls.get_mut(&self.id).ok_or_else(stalled)?;
        call.kept_up_at = Instant::now();
        call.backlog_bytes -= size_bytes;
        table.backlog_bytes -= size_bytes;
        self.owner.0.changed.notify_one();
        Ok(answer)
    }
}

impl Drop for Expected {
    fn drop(&mut self) {
        self.owner.0.table.lock().remove(self.id);
        self.owner.0.changed.notify_one();
    }
}

/// Returns the error for a caller that has stopped reading.
pub fn stalled() -> Error {
    let text = format!("the tool's host has over {MAX_BACKLOG_BYTES} bytes of unread output: read the output sooner");
    Error::new(Code::OperationFailed, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk() -> Answer {
        Answer::Chunk(Content::empty())
    }

    #[tokio::test(start_paused = true)]
    async fn writer_waits_for_a_reader_that_pauses_and_nothing_is_lost() {
        let answers = Answers::default();
        let mut call = answers.expect();
        let started = Instant::now();
        let id = call.id;
        let write = async {
            answers.deliver(id, chunk(), MAX_BACKLOG_BYTES + 1).await;
            started.elapsed()
        };
        let pause = MAX_STALL - Duration::from_secs(1);
        let read = async {
            tokio::time::sleep(pause).await;
            call.next().await
        };
        assert_eq!(tokio::join!(write, read), (pause, Ok(chunk())));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_loses_its_call_and_the_other_call_goes_on() {
        let answers = Answers::default();
        let [mut stopped, mut other] = [answers.expect(), answers.expect()];
        let started = Instant::now();
        answers.deliver(stopped.id, chunk(), MAX_BACKLOG_BYTES).await;
        answers.deliver(other.id, chunk(), 1).await;
        assert_eq!(started.elapsed(), MAX_SHARED_STALL);
        assert!(stopped.evicted.is_cancelled());
        assert_eq!((stopped.next().await, other.next().await), (Err(stalled()), Ok(chunk())));

        answers.deliver(other.id, chunk(), MAX_BACKLOG_BYTES + 1).await;
        assert_eq!(started.elapsed(), MAX_SHARED_STALL + MAX_STALL);
    }

    #[tokio::test(start_paused = true)]
    async fn reader_that_stopped_earlier_does_not_delay_a_new_call() {
        let answers = Answers::default();
        let stopped = answers.expect();
        let started = Instant::now();
        let pause = MAX_SHARED_STALL + Duration::from_secs(1);
        let start_other = async {
            tokio::time::sleep(pause).await;
            answers.expect()
        };
        let ((), other) = tokio::join!(answers.deliver(stopped.id, chunk(), MAX_BACKLOG_BYTES + 1), start_other);
        assert_eq!(started.elapsed(), pause);
        assert!(stopped.evicted.is_cancelled() && !other.evicted.is_cancelled());
    }

    #[test]
    fn ended_call_frees_its_backlog_and_takes_no_answers() {
        let answers = Answers::default();
        let call = answers.expect();
        let id = call.id;
        assert!(answers.reply(id, chunk(), 100));
        assert!(!answers.reply(id, chunk(), 100), "replies must not pile up");
        drop(call);
        assert!(!answers.queue(id, chunk(), 100));
        assert_eq!(answers.0.table.lock().backlog_bytes, 0);
    }

    #[test]
    fn answer_from_an_earlier_connection_reaches_no_call() {
        let old_id = Answers::default().expect().id;
        let answers = Answers::default();
        let _call = answers.expect();
        assert!(!answers.queue(old_id, chunk(), 1));
    }
}
