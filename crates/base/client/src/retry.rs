//! Repeats a unary call after a temporary failure.

use std::time::Duration;

use conclave_proto::methods::Call;

use crate::reconnect::Attempts;
use crate::{Client, ClientError};

/// Time after a call's first failure during which it is repeated. It covers an election and a gateway's restart.
const RETRY_FOR: Duration = Duration::from_secs(30);

impl Client {
    /// Makes a unary call, and repeats it for 30 s while the cluster is unreachable or overloaded. All attempts of a
    /// write share one request id, so the write takes effect once. Do not use this for calls of tools.
    pub async fn call_with_retries<R: Call + Clone>(&self, mut request: R) -> Result<R::Response, ClientError> {
        if let Some(request_id) = request.request_id_mut() {
            self.clone().with_request_ids().identify(request_id);
        }
        let mut attempts = None;
        loop {
            let error = match Box::pin(self.call(request.clone())).await {
                Err(error) if error.is_transient() => error,
                answer => return answer,
            };
            let attempts = attempts.get_or_insert_with(|| Attempts::new(RETRY_FOR));
            if attempts.is_past_time_limit() {
                return Err(error);
            }
            tokio::time::sleep_until(attempts.next(error.retry_after)).await;
        }
    }
}
