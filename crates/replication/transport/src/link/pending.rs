//! Keeps the calls that were sent on one stream and wait for their answer.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::PeerFrame;
use conclave_raft::PeerError;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::{Answer, Outgoing};

/// Number of probe intervals in a row without any answer, after which a stream counts as dead. Intervals are counted,
/// and not seconds, so that a pause of this process does not end its streams.
const SILENT_INTERVALS: u32 = 10;

pub struct Pending {
    limit: usize,
    calls: Mutex<HashMap<u64, SentCall>>,
    /// Number of probe intervals that have begun since the last answer.
    silent_intervals: AtomicU32,
}

pub struct SentCall {
    pub sent: Instant,
    /// `None` for a probe.
    answer: Option<oneshot::Sender<Answer>>,
}

impl Pending {
    pub fn new(limit: usize) -> Self {
        Pending { limit, calls: Mutex::default(), silent_intervals: AtomicU32::new(0) }
    }

    /// Assigns a request id and registers the call. Returns `None` if the caller stopped waiting or too many calls are
    /// pending.
    pub fn admit(&self, Outgoing { frame, answer }: Outgoing, next_id: &mut u64) -> Option<PeerFrame> {
        if answer.is_closed() {
            return None;
        }
        if self.calls.lock().len() >= self.limit {
            // The caller may have stopped waiting.
            let _ = answer.send(Err(PeerError::Busy));
            return None;
        }
        Some(self.register(frame, Some(answer), next_id))
    }

    /// Registers a call that only measures the round trip. It has no body, so every version refuses it at once.
    pub fn register_probe(&self, next_id: &mut u64) -> PeerFrame {
        self.register(PeerFrame::default(), None, next_id)
    }

    /// Returns `None` if the call was removed after its deadline.
    pub fn take(&self, request_id: u64) -> Option<SentCall> {
        self.silent_intervals.store(0, Ordering::Relaxed);
        self.calls.lock().remove(&request_id)
    }

    pub fn remove_abandoned_calls(&self) {
        self.calls.lock().retain(|_, call| call.answer.as_ref().is_none_or(|answer| !answer.is_closed()));
    }

    /// Completes once the probes, of which one is sent in each `interval`, stay unanswered. HTTP/2 pings do not notice
    /// a stream that is cut in one direction, because hyper sends none while the peer's clock readings arrive.
    pub async fn probes_unanswered(&self, interval: Duration) {
        while self.silent_intervals.fetch_add(1, Ordering::Relaxed) < SILENT_INTERVALS {
            sleep(interval).await;
        }
    }

    pub fn fail(&self, reason: &PeerError) {
        self.calls.lock().drain().for_each(|(_, call)| call.finish(Err(reason.clone())));
    }

    fn register(&self, frame: PeerFrame, answer: Option<oneshot::Sender<Answer>>, next_id: &mut u64) -> PeerFrame {
        let request_id = *next_id;
        *next_id += 1;
        self.calls.lock().insert(request_id, SentCall { sent: Instant::now(), answer });
        PeerFrame { request_id, ..frame }
    }
}

impl SentCall {
    pub fn finish(self, answer: Answer) {
        // The caller may have stopped waiting.
        let _ = self.answer.map(|caller| caller.send(answer));
    }
}
