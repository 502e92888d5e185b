//! Sends the small calls that tasks make at the same moment as one `CallBundle`.
//!
//! No timer is involved. A call goes alone and at once if no other is in flight; otherwise it waits until the tasks
//! that are ready have run.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::methods::Method;
use conclave_proto::v1::{BundledAnswer, BundledCall, CallBundleRequest, ErrorReason};
use conclave_types::limits::MAX_BUNDLED_CALLS;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::Code;
use tonic_types::RpcStatusExt;

use crate::{Client, ClientError};

/// Time for which calls go alone after a gateway has refused a bundle for good, as during an upgrade.
const PAUSE: Duration = Duration::from_mins(1);

/// Receives the response of a call, or `None` if the call has not begun and must be sent alone.
type Waiter = oneshot::Sender<Option<Result<Bytes, ClientError>>>;

/// The calls of the clients that share a connection, a credential and headers.
#[derive(Debug, Default)]
pub(crate) struct Bundler {
    in_flight: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    gathered: Vec<(BundledCall, Waiter)>,
    paused_until: Option<Instant>,
}

/// Counts a call that could be bundled, until it is dropped.
pub(crate) struct InFlight<'a> {
    bundler: &'a Bundler,
    pub is_alone: bool,
}

impl Bundler {
    pub fn begin(&self) -> InFlight<'_> {
        InFlight { bundler: self, is_alone: self.in_flight.fetch_add(1, Ordering::Relaxed) == 0 }
    }

    /// Returns the encoded response, or `None` if the call must be sent alone.
    pub async fn call(
        self: &Arc<Self>,
        client: &Client,
        method: &Method,
        request: Bytes,
    ) -> Option<Result<Bytes, ClientError>> {
        let (waiter, answer) = oneshot::channel();
        let is_first = {
            let mut state = self.state.lock();
            if method.may_wait(&request) || state.paused_until.is_some_and(|until| Instant::now() < until) {
                return None;
            }
            state.gathered.push((BundledCall { method: method.path.into(), request, timeout: None }, waiter));
            state.gathered.len() == 1
        };
        if is_first {
            tokio::spawn(self.clone().send_gathered(client.clone()));
        }
        answer.await.unwrap_or_else(|_| Some(Err(unanswered())))
    }

    async fn send_gathered(self: Arc<Self>, client: Client) {
        tokio::task::yield_now().await;
        let gathered = std::mem::take(&mut self.state.lock().gathered);
        let mut wanted = gathered.into_iter().filter(|(_, waiter)| !waiter.is_closed()).peekable();
        let bundles = std::iter::from_fn(|| {
            wanted.peek()?;
            let calls = wanted.by_ref().take(MAX_BUNDLED_CALLS).map(|(call, waiter)| (call, Some(waiter)));
            let (calls, waiters) = calls.unzip();
            Some(self.send(&client, calls, Unanswered(Mutex::new(waiters))))
        });
        futures::future::join_all(bundles).await;
    }

    async fn send(&self, client: &Client, calls: Vec<BundledCall>, unanswered: Unanswered) {
        if calls.len() == 1 {
            return unanswered.end_all(None);
        }
        let exchange = pin!(async {
            let mut responses = client.stream(CallBundleRequest { calls }).await?;
            while let Some(response) = responses.message().await? {
                response.answers.into_iter().for_each(|answer| unanswered.end(answer));
            }
            Ok::<_, ClientError>(())
        });
        let ended = tokio::select! {
            biased;
            ended = exchange => ended,
            () = unanswered.wait_until_abandoned() => return,
        };
        let Err(error) = ended else { return };
        let is_lasting = error.code == Code::Unimplemented
            || matches!(error.reason, Some(ErrorReason::NotYetAvailable | ErrorReason::ScopeMissing));
        if is_lasting {
            self.state.lock().paused_until = Some(Instant::now() + PAUSE);
        }
        let may_have_begun = !is_lasting && error.reason.is_none_or(|reason| reason == ErrorReason::Draining);
        unanswered.end_all(may_have_begun.then_some(&error));
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.bundler.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The waiters of a bundle, by the positions of their calls. A caller may have stopped waiting, so sending can fail.
struct Unanswered(Mutex<Vec<Option<Waiter>>>);

impl Unanswered {
    fn end(&self, BundledAnswer { call_index, response, status }: BundledAnswer) {
        let Some(waiter) = self.0.lock().get_mut(call_index as usize).and_then(Option::take) else { return };
        let error = status.map(|status| ClientError {
            retry_after: status.get_details_retry_info().and_then(|info| info.retry_delay),
            ..status.into()
        });
        let _ = waiter.send(Some(error.map_or(Ok(response), Err)));
    }

    /// Fails the calls, or without an error lets them travel alone.
    fn end_all(&self, error: Option<&ClientError>) {
        for waiter in self.0.lock().drain(..).flatten() {
            let _ = waiter.send(error.cloned().map(Err));
        }
    }

    /// Returns once some calls are unanswered and no caller waits for any of them.
    fn wait_until_abandoned(&self) -> impl Future<Output = ()> {
        std::future::poll_fn(|context| {
            let mut waiters = self.0.lock();
            let mut open = waiters.iter_mut().flatten().peekable();
            let is_abandoned = open.peek().is_some()
                && open.all(|waiter| waiter.is_closed() || waiter.poll_closed(context).is_ready());
            if is_abandoned { Poll::Ready(()) } else { Poll::Pending }
        })
    }
}

fn unanswered() -> ClientError {
    ClientError::new(Code::Unavailable, Some(ErrorReason::OutcomeUnknown), "the bundle ended before the call's answer")
}
