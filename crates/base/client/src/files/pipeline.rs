//! Keeps several calls in flight, and returns their responses in order.

use std::collections::VecDeque;

use conclave_proto::methods::Call;
use tokio_util::task::AbortOnDropHandle;
use tonic::Code;

use crate::{Client, ClientError};

/// Each call runs in its own task, so it makes progress while the application reads or writes a disk. Dropping the
/// pipeline cancels the calls.
pub struct Pipeline<R: Call> {
    calls: VecDeque<RunningCall<R::Response>>,
}

type RunningCall<T> = AbortOnDropHandle<Result<T, ClientError>>;

impl<R: Call + Clone> Pipeline<R> {
    pub fn new() -> Self {
        Pipeline { calls: VecDeque::new() }
    }

    pub fn in_flight(&self) -> usize {
        self.calls.len()
    }

    pub fn start(&mut self, client: &Client, request: R) {
        let client = client.clone();
        let call = tokio::spawn(async move { client.call_with_retries(request).await });
        self.calls.push_back(AbortOnDropHandle::new(call));
    }

    /// Waits for the oldest call. Returns `None` if no call is in flight. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<R::Response>, ClientError> {
        let Some(oldest) = self.calls.front_mut() else { return Ok(None) };
        let joined = oldest.await;
        self.calls.pop_front();
        joined.map_err(|error| ClientError::new(Code::Cancelled, None, error.to_string()))?.map(Some)
    }
}
