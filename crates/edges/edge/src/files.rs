//! Sends and receives the content of files as HTTP bodies, in bounded memory.

mod digest;
mod headers;
mod receive;
mod respond;
mod selection;

use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::status::ApiError;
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

async fn admit() -> Result<SemaphorePermit<'static>, ClientError> {
    static TRANSFERS: Semaphore = Semaphore::const_new(MAX_TRANSFERS);
    match tokio::time::timeout(ADMISSION_TIMEOUT, TRANSFERS.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(crate::refusal(ApiError::overloaded(ADMISSION_TIMEOUT))),
    }
}
