//! Signs participant tokens with the caller's API key, in the form that MeshAgent's SDKs write.

use std::time::Duration;

use conclave_auth::api_key;
use conclave_auth::issue_time::ISSUED_CLAIM;
use conclave_auth::tether::{TETHER_CLAIM, Tether};
use conclave_types::ParticipantName;
use futures::FutureExt;
use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use tonic::Code;
use uuid::Uuid;

use super::{Failure, POST, Request, Result, Route};
use crate::aliases::DISABLED_ANNOTATION;
use crate::login::uuid_of;
use crate::room_grants::{Grant, token_for};

pub const ROUTES: &[Route] = &[
    (POST, "participant-tokens", "tokens.create", |request| create(request).boxed()),
    (POST, "rooms/{room}/connect", "rooms.connect", |request| connect(request).boxed()),
];

/// Lifetime of the token of one command.
const CONNECT_LIFETIME: Duration = Duration::from_secs(86_400);
/// Lifetime of a token for an agent, which cannot renew it.
const PARTICIPANT_LIFETIME: Duration = Duration::from_secs(30 * 86_400);
/// The release of MeshAgent whose rules the tokens follow.
pub const VERSION: &str = "0.56.0";
/// The sections of the `api` grant, in all supported releases.
pub const SECTIONS: &str = "admin agents containers database dataset developer livekit llm memory messaging queues secrets \
                        services sqlite storage sync tunnels";
/// The characters that are escaped in a segment of a URL's path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Deserialize)]
struct NewToken {
    name: Option<String>,
    email: Option<String>,
    room_name: Option<Value>,
    role: Option<Value>,
    api: Option<Value>,
    /// Replaces the three fields above.
    grants: Option<Value>,
}

async fn create(request: &Request) -> Result<Value> {
    let NewToken { name, email, room_name, role, api, grants } = request.json()?;
    let name = name.or(email).ok_or_else(|| Failure::invalid("name is missing"))?;
    let grants = grants.unwrap_or_else(|| {
        let scopes = [("room", room_name), ("role", role), ("api", api)];
        scopes.into_iter().filter_map(|(name, scope)| scope.map(|scope| grant(name, scope))).collect()
    });
    let token = sign(request, &name, grants, PARTICIPANT_LIFETIME, None).await?;
    Ok(json!({"token": token}))
}

async fn connect(request: &Request) -> Result<Value> {
    let room = request.parameter("room");
    let found = request.directory().find(room).await?;
    if found.as_ref().is_some_and(|room| room.annotations.contains_key(DISABLED_ANNOTATION)) {
        return Err(Failure::new(StatusCode::LOCKED, "the room is disabled: enable it to connect"));
    }
    let no_grant = || Failure::new(StatusCode::FORBIDDEN, "you have no grant for this room: ask its owner for one");
    let token = match request.person() {
        Some(person) => token_for(person, &found.ok_or_else(no_grant)?).await?.ok_or_else(no_grant)?,
        None => Box::pin(token_of_key(request, found)).await?,
    };
    let url = format!("{}/rooms/{}", request.base_url().replacen("http", "ws", 1), utf8_percent_encode(room, ESCAPED));
    Ok(json!({"jwt": token, "room_name": room, "project_id": uuid_of(&request.project), "room_url": url}))
}

/// Returns a token with all grants, or with those of the room grant for `email`. Without `email`, its name is the same
/// for each use of a key, because secrets belong to a name.
async fn token_of_key(request: &Request, room: Option<conclave_proto::v1::Room>) -> Result<String> {
    let email = request.json::<NewToken>()?.email;
    let granted = match room.zip(email.as_ref()) {
        Some((room, email)) => Grant::read(&request.records(), &room, email).await?,
        None => None,
    };
    let all = || SECTIONS.split(' ').map(|section| (section, json!({}))).collect();
    let api = granted.as_ref().map_or_else(all, |granted| json!(granted.permissions));
    let grants =
        json!([grant("room", request.parameter("room").into()), grant("role", "user".into()), grant("api", api)]);
    let name = email.as_ref().unwrap_or(&request.account.caller.name);
    sign(request, name, grants, CONNECT_LIFETIME, granted.as_ref().map(Grant::tether)).await
}

/// Returns a token that the gateway accepts.
async fn sign(
    request: &Request,
    name: &str,
    grants: Value,
    lifetime: Duration,
    tether: Option<Tether>,
) -> Result<String> {
    name.parse::<ParticipantName>().map_err(|error| Failure::invalid(format!("name {}", error.rule)))?;
    let signer = Box::pin(request.account.in_project(&request.project)).await?;
    let key = api_key::split(&signer.credential).ok_or_else(|| Failure::invalid("only an API key signs tokens"))?;
    let mut claims = json!({
        "name": name,
        "grants": grants,
        "sub": uuid_of(&request.project),
        "kid": key.kid,
        "version": VERSION,
        ISSUED_CLAIM: request.shared.edge.now_ms(),
        "jti": Uuid::new_v4().to_string(),
        "exp": (Duration::from_millis(request.shared.edge.now_ms()) + lifetime).as_secs(),
    });
    if let Some(tether) = tether {
        claims[TETHER_CLAIM] = json!(tether);
    }
    let token = key.sign(&claims);
    let limit = conclave_auth::token::MAX_TOKEN_BYTES;
    if token.len() > limit {
        return Err(Failure::invalid(format!("the token would exceed {limit} bytes: use fewer grants")));
    }
    match request.shared.edge.authenticate(&token).await {
        Ok(holder) => {
            let detail =
                format!("for {name} in {}: {}", holder.room.as_deref().unwrap_or("all rooms"), holder.scopes.join(" "));
            let account = request.shared.edge.account_of(&signer.caller, "");
            account.changed_with_detail("CreateToken", &format!("projects/{}", request.project), &detail);
            Ok(token)
        }
        Err(error) if error.code == Code::Unauthenticated => {
            Err(Failure::invalid(format!("check room_name, role, api and grants: {}", error.message)))
        }
        Err(error) => Err(error.into()),
    }
}

fn grant(name: &str, scope: Value) -> Value {
    json!({"name": name, "scope": scope})
}
