//! Connects a session's [`Endpoint`] to its stream. A session that never uses calls has no endpoint.

use std::future::poll_fn;
use std::time::Duration;

use conclave_calls::Endpoint;
use tokio::sync::oneshot;

use super::{FrameClass, Purpose, Shared, State, Waiting, encoded, wake};
use crate::ClientError;

/// Time for which a closing session waits for callers to confirm the outputs of its tools.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

impl Shared {
    /// Runs `work` on the endpoint, and sends the frames that result.
    pub fn with_calls<T>(&self, work: impl FnOnce(&mut Endpoint) -> T) -> T {
        let mut state = self.state.lock();
        let calls = state.endpoint();
        let result = work(calls);
        let has_batch = calls.has_batch();
        if state.queue_call_requests() || has_batch {
            wake(state);
        }
        result
    }

    /// Ends the session's offers and calls, and waits until the finished outputs are delivered.
    pub async fn close_calls(&self) {
        if self.state.lock().calls.is_none() {
            return;
        }
        self.with_calls(|calls| calls.close(&ClientError::closed().to_frame_status()));
        let settled = poll_fn(|context| self.with_calls(|calls| calls.poll_settled(context)));
        // After the timeout, the remaining callers get OUTCOME_UNKNOWN.
        let _ = tokio::time::timeout(SETTLE_TIMEOUT, settled).await;
    }
}

impl State {
    /// Runs `work` on the endpoint, if the session has one. The caller wakes the encoder.
    pub(super) fn update_calls(&mut self, work: impl FnOnce(&mut Endpoint)) {
        if let Some(calls) = &mut self.calls {
            work(calls);
            self.queue_call_requests();
        }
    }

    fn endpoint(&mut self) -> &mut Endpoint {
        self.calls.get_or_insert_with(|| {
            let mut calls = Box::new(Endpoint::new(self.room.clone()));
            if let Some(error) = &self.over {
                calls.end(&error.to_frame_status());
            }
            calls
        })
    }

    /// Queues the endpoint's requests as frames. Returns true if it had any.
    fn queue_call_requests(&mut self) -> bool {
        let Some(calls) = &mut self.calls else { return false };
        let mut has_queued = false;
        while let Some((ticket, request)) = calls.next_request() {
            has_queued = true;
            let waiting = Waiting { reply: oneshot::channel().0, purpose: Purpose::Calls(ticket) };
            let queued = self.window.enqueue(FrameClass::Transient, encoded(request), waiting);
            if let Err((full, Waiting { purpose: Purpose::Calls(ticket), .. })) = queued {
                calls.answered(ticket, Err(ClientError::from(full).to_frame_status()));
            }
        }
        has_queued
    }
}
