//! Signs the tokens of services, and decides when they have ended.

use conclave_auth::tether::Tether;
use conclave_containers::sign_token;
use conclave_edge::Actor;
use conclave_proto::v1::Service;
use conclave_records::{Result, rooms};
use serde_json::{Value, json};

use crate::records::{RoomServices, id_of, serves};
use crate::spec::{Spec, Token};

pub async fn sign(room: &RoomServices, service: &Service, token: &Token) -> Result<String> {
    let Actor { edge, project, .. } = &room.actor;
    let uid = rooms::get(&room.actor, &room.room).await?.uid;
    let tether =
        Tether::Service { room: room.room.clone(), uid, id: id_of(service), epoch: service.token_epoch.clone() };
    let holder = (token.identity.as_str(), token.role.as_deref().unwrap_or("agent"));
    Box::pin(sign_token(edge, project, &room.room, holder, api_of(token).as_ref(), tether)).await
}

/// Returns all that decides which tokens a service gets, and where they go. A change of it ends the tokens.
pub fn settings(spec: &Spec) -> Value {
    let variables = spec.environment().iter().filter(|variable| variable.token.is_some());
    let names = Vec::from_iter(variables.map(|variable| &variable.name));
    let template = spec.container.as_ref().map(|container| [&container.template]);
    let key = spec.container.as_ref().map(|container| &container.api_key);
    json!([Vec::from_iter(spec.tokens()), names, template, spec.url(), key])
}

/// True if the tokens with this epoch are valid in the room with this uid.
pub fn are_valid(service: &Service, room_uid: &str, epoch: &str) -> bool {
    serves(service, room_uid) && !service.paused && service.token_epoch == epoch
}

fn api_of(token: &Token) -> Option<Value> {
    let mut sections = token.api.clone()?;
    // This section opens the account that has the token's name, outside of the room.
    sections.remove("mesh");
    // The releases of MeshAgent that write `database` have no section `llm`, and their agents may use all models.
    if sections.contains_key("database") {
        sections.entry("llm").or_insert_with(|| json!({}));
    }
    Some(Value::Object(sections))
}
