//! Keeps a room's services from holding its run open, unless they work.

use std::collections::BTreeSet;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room};
use conclave_proto::v1::{ErrorReason, GetRoomRequest, ListQueuesRequest};
use conclave_types::limits::MAX_PAGE_SIZE;

use crate::plan::{self, Plan};
use crate::records::RUNS;

/// Changes the set of token names under which services join `room`. Starts no run.
pub async fn change_identities(
    edge: &Edge,
    project: &str,
    room: &str,
    change: &(dyn Fn(&mut BTreeSet<String>) + Sync),
) -> Result<(), ClientError> {
    let decide = |plan: &mut Plan| change(&mut plan.latest.service_identities);
    Box::pin(plan::change(&edge.project_room(project, RUNS), room, &decide)).await.map(drop)
}

/// Lets the quiet time of the room's active run begin again. Starts no run.
pub async fn prolong(edge: &Edge, project: &str, room: &str) -> Result<(), ClientError> {
    let decide = |plan: &mut Plan| {
        if plan.latest.active.is_some() {
            plan.touch(edge.now_ms());
        }
    };
    Box::pin(plan::change(&edge.project_room(project, RUNS), room, &decide)).await.map(drop)
}

/// The signs of work in a room: a revision that grows, or a leased item.
#[derive(Default)]
pub(crate) struct Work {
    pub revision: Option<u64>,
    pub has_leases: bool,
}

impl Work {
    pub async fn read(room: &Room) -> Result<Work, ClientError> {
        let revision = match room.call(GetRoomRequest { name: room.path(), ..Default::default() }).await {
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => return Ok(Work::default()),
            found => Some(found?.revision),
        };
        let mut request = ListQueuesRequest { parent: room.path(), page_size: MAX_PAGE_SIZE, ..Default::default() };
        loop {
            let page = room.call(request.clone()).await?;
            let has_leases = page.queues.iter().any(|queue| queue.leased_count > 0);
            if has_leases || page.next_page_token.is_empty() {
                return Ok(Work { revision, has_leases });
            }
            request.page_token = page.next_page_token;
        }
    }
}
