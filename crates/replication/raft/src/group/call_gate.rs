//! Ends a replica's pending calls to openraft before openraft's core task is stopped.
//!
//! openraft logs an error for each call that finds the core task stopped, even after an orderly shutdown. The error is
//! logged while the call's future is being polled. This module therefore stops polling the pending calls.
//!
//! Calls through openraft's `trigger()` log nothing, so this module does not need to end them.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use openraft::errors::Fatal;
use parking_lot::RwLock;
use tokio::sync::Notify;

use crate::types::Raft;

#[derive(Default)]
pub(crate) struct OpenraftCallGate {
    /// Locked for reading during each poll of a call, so that no poll is still running when `close` returns.
    is_closed: RwLock<bool>,
    closed: Notify,
}

impl OpenraftCallGate {
    /// Runs `call`, or fails with [`Fatal::Stopped`] as soon as this `OpenraftCallGate` is closed. A call that fails
    /// this way may still have taken effect.
    ///
    /// `call` must not block and must not use this gate, because the gate holds its lock while it polls `call`.
    pub async fn run<T, E: From<Fatal<Raft>>>(&self, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let mut call = pin!(call);
        // Create this future before reading the flag, so that no wakeup is missed.
        let mut closed = pin!(self.closed.notified());
        poll_fn(|context| {
            let is_closed = self.is_closed.read();
            if *is_closed {
                return Poll::Ready(Err(Fatal::Stopped.into()));
            }
            let polled = call.as_mut().poll(context);
            if polled.is_pending() {
                // Poll `closed` only to register the waker. It cannot be ready, because `close` needs the write lock on
                // `is_closed`, and this code holds the read lock.
                let _ = closed.as_mut().poll(context);
            }
            polled
        })
        .await
    }

    pub fn is_closed(&self) -> bool {
        *self.is_closed.read()
    }

    /// Makes all running and future calls fail. Does not wait for the running calls to notice.
    pub fn close(&self) {
        *self.is_closed.write() = true;
        self.closed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn closing_the_gate_fails_a_call_that_is_still_pending() {
        let gate = std::sync::Arc::new(OpenraftCallGate::default());
        let shared = gate.clone();
        let call = tokio::spawn(async move { shared.run(pending::<Result<(), Fatal<Raft>>>()).await });
        tokio::task::yield_now().await;
        gate.close();
        let ended = tokio::time::timeout(Duration::from_secs(1), call).await;
        assert_eq!(ended.expect("the call was woken").unwrap(), Err(Fatal::Stopped));
    }
}
