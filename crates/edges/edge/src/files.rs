//! Sends and receives the content of files as HTTP bodies, in bounded memory.

mod digest;
mod headers;
mod receive;
mod respond;
mod selection;

use std::sync::LazyLock;
use std::time::Duration;

use conclave_auth::meter::CONTINUATION_HEADER;
use conclave_budget::{Budget, Charge, Footprint, Held};
use conclave_client::{Client, ClientError};
use conclave_proto::status::ApiError;
use http::{HeaderName, HeaderValue};
use tokio::time::{Instant, sleep};

pub use headers::{Disposition, entity_tag};
pub use receive::receive;
pub use respond::respond;

/// Maximum number of transfers in a process, whichever edge serves them. Other participants may add 60% to those of
/// the first.
const MAX_TRANSFERS: usize = 256;
/// Memory that counts for the parts that a transfer reads ahead or has not stored yet.
pub const TRANSFER_BYTES: usize = 4 << 20;
/// Pause between two attempts of a transfer that waits for its turn.
const ADMISSION_PAUSE: Duration = Duration::from_millis(50);
/// Time for which a further transfer waits for its turn.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a transfer ends if its client neither sends nor reads.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a client for the calls after the first, so that a transfer counts as one request and no rate cuts it in half.
fn continuing(client: &Client) -> Client {
    let mark = (HeaderName::from_static(CONTINUATION_HEADER), HeaderValue::from_static("true"));
    client.clone().with_headers([mark].into_iter().collect())
}

/// The place and the memory of one transfer.
type Permit = (Held, Charge);

/// Waits until the caller of the current request has room for a transfer of this length.
async fn admit(length: u64) -> Result<Permit, ClientError> {
    static TRANSFERS: LazyLock<Budget> = LazyLock::new(|| Budget::for_one(MAX_TRANSFERS));
    let (footprint, bytes) = (Footprint::current(), length.min(TRANSFER_BYTES as u64) as usize);
    let (places, deadline) = (footprint.share_in(&TRANSFERS), Instant::now() + ADMISSION_TIMEOUT);
    let counted = footprint.count_connection(places.project(), places.participant(), 1);
    counted.map_err(|holder| crate::refusal(ApiError::connections_used(holder)))?;
    let take = || {
        let place = places.take(1).map_err(|holder| ApiError::share_used(holder, "file transfers at a gateway"))?;
        // The calls that carry the parts need room too.
        footprint.check(3 * bytes).map_err(ApiError::memory_used)?;
        Ok::<_, ApiError>((place, footprint.kept().of(bytes)))
    };
    loop {
        match take() {
            Ok(permit) => return Ok(permit),
            Err(error) if Instant::now() >= deadline => return Err(crate::refusal(error)),
            Err(_) => {}
        }
        sleep(ADMISSION_PAUSE).await;
    }
}
