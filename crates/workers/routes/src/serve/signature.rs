//! Admits the requests that a sender such as GitHub has signed with a secret of the room.

use conclave_edge::web;
use conclave_proto::v1::{GetSecretRequest, ListSecretsRequest};
use conclave_records::requests::{VALIDATION_SECRET, without_label};
use conclave_webhooks::{SignedRequest, Verified};
use http::StatusCode;

use super::failure::{Failure, Result};
use super::visit::Visit;

pub async fn verify(visit: &Visit, sender: &str, secret: Option<&String>, body: &[u8]) -> Result<Verified> {
    let parent = format!("rooms/{}", visit.route.room);
    let prefix = format!("{parent}/secrets/");
    let listed = Box::pin(visit.owner.call(ListSecretsRequest { parent })).await?.secrets;
    let names: Vec<_> = listed.iter().filter_map(|secret| secret.name.strip_prefix(&prefix)).collect();
    let missing = || Failure::unavailable(format!("{VALIDATION_SECRET} must name exactly one secret of the room"));
    let name = prefix.clone() + secret.and_then(|id| choose(&names, id)).ok_or_else(missing)?;
    let stored = Box::pin(visit.owner.call(GetSecretRequest { name })).await?.value;
    // A secret from a file often ends in a newline.
    let secret = str::from_utf8(without_label(&stored)).unwrap_or_default().trim();
    let edge = &visit.shared.edge;
    let request = SignedRequest { head: &visit.head, body, now_seconds: edge.now_seconds() };
    let verified = request.verify_named(sender, secret, &web::base_url(&visit.head, edge.tls()));
    verified.map_err(|remedy| Failure::new(StatusCode::UNAUTHORIZED, remedy))
}

/// Finds a secret by its name, or by the id under which MeshAgent's command line has stored it. The secrets of other
/// participants count only by their full names, because any of them can choose that id.
fn choose<'a>(names: &[&'a str], id: &str) -> Option<&'a str> {
    let is_of_key = |name: &&str| {
        name.strip_prefix("meshagent/key-").and_then(|rest| rest.split_once("//")).is_some_and(|(_, own)| own == id)
    };
    let mut of_keys = names.iter().copied().filter(is_of_key);
    names.iter().copied().find(|name| *name == id).or_else(|| of_keys.next().filter(|_| of_keys.next().is_none()))
}
