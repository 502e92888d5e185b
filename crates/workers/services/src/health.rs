//! Checks a running service: its `liveness` paths must answer, and the identities of its endpoints be in the room.

use std::time::Duration;

use conclave_records::Result;
use tokio::time::{sleep, timeout};

use crate::endpoints::Endpoints;
use crate::records::Instance;

const MAX_FAILING_TIME: Duration = Duration::from_secs(30);
/// Time that an absent identity gets to join or to reconnect by itself. An earlier call could bring it in twice.
const MAX_ABSENCE: Duration = Duration::from_secs(20);

/// Calls absent identities again. Returns a reason if the service must be restarted.
pub async fn check(endpoints: &Endpoints<'_>, instance: &Instance) -> Result<Option<String>> {
    let Endpoints { room, goal, .. } = endpoints;
    let edge = &room.actor.edge;
    if goal.spec.container.is_none() {
        Box::pin(edge.require_effects()).await?;
    }
    let mut obstacle = String::new();
    if goal.spec.has_liveness()
        && timeout(MAX_FAILING_TIME, Box::pin(endpoints.wait_until_ready(edge.now_ms(), &mut obstacle))).await.is_err()
    {
        return Ok(Some(obstacle));
    }
    let mut present = endpoints.present_identities().await?;
    if goal.spec.endpoint_tokens().all(|token| present.contains(&token.identity)) {
        return Ok(None);
    }
    sleep(MAX_ABSENCE).await;
    present.extend(endpoints.present_identities().await?);
    let is_current = room.instance(&instance.id).await?.is_some_and(|stored| stored.value == *instance);
    if is_current { Box::pin(endpoints.call_into_room(&present)).await } else { Ok(None) }
}
