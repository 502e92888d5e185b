//! The facts about requests that routes and services share.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_edge::{Actor, Room, Transaction};

use crate::Result;
use crate::fields::invalid;

/// Annotations of a route, a port or an endpoint.
pub const VALIDATION_METHOD: &str = "meshagent.request.validation.method";
pub const VALIDATION_SECRET: &str = "meshagent.request.validation.secret";
const TOKEN_METHODS: [&str; 3] = ["bearer", "jwt", "cookie"];
const SENDERS: [&str; 10] =
    ["github", "salesforce", "sentry", "shopify", "slack", "stripe", "telegram", "twilio", "whatsapp", "zendesk"];
/// Gateways renew the mark of open requests each second.
const MARK_LIFETIME: Duration = Duration::from_secs(5);

pub fn check_validation(annotations: &BTreeMap<String, String>) -> Result<()> {
    let known = [&TOKEN_METHODS[..], &SENDERS].concat();
    if annotations.get(VALIDATION_METHOD).is_none_or(|method| known.contains(&method.as_str())) {
        return Ok(());
    }
    Err(invalid(VALIDATION_METHOD, &format!("must be one of {}", known.join(", "))))
}

/// Drops the line that MeshAgent's edge puts before the value of a participant's secret.
pub fn without_label(secret: &[u8]) -> &[u8] {
    let end = secret.iter().position(|byte| *byte == b'\n').filter(|_| secret.starts_with(b"meshagent-secret "));
    &secret[end.map_or(0, |end| end + 1)..]
}

/// Records that these containers of services are answering requests.
pub async fn mark_open(actor: &Actor, containers: &[String]) -> Result<()> {
    let mut transaction = Transaction::default();
    containers.iter().for_each(|id| transaction.put_with_ttl(&key(id), &true, MARK_LIFETIME));
    Box::pin(transaction.commit(&marks(actor))).await.map(drop)
}

pub async fn are_open(actor: &Actor, container: &str) -> Result<bool> {
    Ok(Box::pin(marks(actor).entry(&key(container))).await?.is_some())
}

fn marks(actor: &Actor) -> Room {
    actor.edge.project_room(&actor.project, "services")
}

fn key(container: &str) -> String {
    format!("requests/{container}")
}
