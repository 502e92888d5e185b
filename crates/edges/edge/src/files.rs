//! Sends and receives the content of files as HTTP bodies, in bounded memory.

mod digest;
mod headers;
mod receive;
mod respond;
mod selection;

use std::time::Duration;

use conclave_auth::meter::CONTINUATION_HEADER;
use conclave_client::{Client, ClientError};
use conclave_proto::status::ApiError;
use http::{HeaderName, HeaderValue};
use tokio::sync::{Semaphore, SemaphorePermit};

pub use headers::{Disposition, entity_tag};
pub use receive::receive;
pub use respond::respond;

/// Maximum number of transfers in a process. Each holds up to about 10 MiB, whichever edge serves it.
const MAX_TRANSFERS: usize = 256;
/// Time for which a further transfer waits for its turn.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a transfer ends if its client neither sends nor reads.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a client for the calls after the first, so that a transfer counts as one request and no rate cuts it in half.
fn continuing(client: &Client) -> Client {
    let mark = (HeaderName::from_static(CONTINUATION_HEADER), HeaderValue::from_static("true"));
    client.clone().with_headers([mark].into_iter().collect())
}

async fn admit() -> Result<SemaphorePermit<'static>, ClientError> {
    static TRANSFERS: Semaphore = Semaphore::const_new(MAX_TRANSFERS);
    match tokio::time::timeout(ADMISSION_TIMEOUT, TRANSFERS.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(crate::refusal(ApiError::overloaded(ADMISSION_TIMEOUT))),
    }
}
