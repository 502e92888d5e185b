//! Shares the places of a runner among projects, so that the long jobs of one cannot keep the others waiting.
//!
//! A free place goes to the first ready job. If all places are taken and no job ends, the runner looks at the ready
//! jobs, and starts those of other projects in a reserve.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Room;
use conclave_edge::budget::{Budget, Share};
use conclave_proto::v1::ListItemsRequest;
use conclave_types::limits::MAX_BATCH_ITEMS;

use crate::Job;

/// Time without the end of a job after which a full runner looks for the jobs of other projects.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(1);

pub(crate) struct Places(Budget);

impl Places {
    pub fn new(capacity: usize) -> Places {
        Places(Budget::for_one(capacity))
    }

    /// Returns the share of the project whose job is in `body`.
    pub fn share_of(&self, body: &[u8]) -> Share {
        self.0.share(&serde_json::from_slice::<Job>(body).map(|job| job.project).unwrap_or_default(), "")
    }

    /// Returns the number of jobs to receive, of which the last has a place. Zero if none of the first jobs has one.
    pub async fn count_up_to_first_with_place(&self, room: &Room, queue: String) -> Result<usize, ClientError> {
        let request = ListItemsRequest { parent: queue, page_size: MAX_BATCH_ITEMS as u32, ..Default::default() };
        let mut ready = room.call(request).await?.items.into_iter().map(|item| item.content.unwrap_or_default());
        Ok(ready.position(|item| self.share_of(&item.body).check(1).is_ok()).map_or(0, |position| position + 1))
    }
}
