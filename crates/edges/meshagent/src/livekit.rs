//! The toolkit `livekit`: signs access tokens for the operator's LiveKit server. No audio or video passes the gateway.

use std::time::Duration;

use jsonwebtoken::{EncodingKey, Header};
use serde::Deserialize;
use serde_json::json;

use crate::aliases::id_of;
use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::grants::Grants;

/// Time in which a token must be used. LiveKit renews the token of a connected participant by itself.
const TOKEN_LIFETIME: Duration = Duration::from_secs(600);
/// Keeps the name of a LiveKit room within that server's default limit of 256 bytes.
const MAX_BREAKOUT_BYTES: usize = 96;

/// The operator's LiveKit server.
#[derive(Clone, PartialEq, Eq)]
pub struct LiveKit {
    /// The address to which clients connect.
    pub url: String,
    /// The name of the API key.
    pub key: String,
    pub secret: String,
}

#[derive(Deserialize)]
struct Connect {
    /// Empty for the room's main meeting.
    #[serde(default)]
    breakout_room: String,
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if call.tool != "connect" {
        return Err(call.unknown_tool());
    }
    let Connect { breakout_room } = call.parse()?;
    let connection = &call.connection;
    check(&connection.grants, &breakout_room)?;
    let server = connection.shared.options.livekit.as_ref().ok_or_else(|| {
        let remedy = "the operator must set gateway.livekit_url, livekit_key and livekit_secret";
        Error::new(Code::DependencyMissing, format!("this server has no LiveKit: {remedy}"))
    })?;
    let caller = &connection.caller;
    let room =
        format!("{}/{}/{breakout_room}", caller.project, id_of(&connection.room, &connection.session.room_uid()));
    let end = (call.connection.shared.edge.now_seconds() + TOKEN_LIFETIME.as_secs()) as i64;
    let claims = json!({
        "iss": server.key,
        // Agents match LiveKit's participants with the room's by this id.
        "sub": connection.id,
        "name": caller.name,
        "kind": if caller.role == "agent" { "agent" } else { "standard" },
        "exp": caller.expires.map_or(end, |expiry| expiry.seconds.min(end)),
        "video": {
            "room": room,
            "roomJoin": true,
            "canPublish": true,
            "canPublishData": true,
            "canSubscribe": true,
            "canUpdateOwnMetadata": true,
        },
    });
    let token = EncodingKey::from_secret(server.secret.as_bytes())
        .and_then(|key| jsonwebtoken::encode(&Header::default(), &claims, &key));
    let token = token.map_err(|error| Error::new(Code::OperationFailed, format!("cannot sign a token: {error}")))?;
    Ok(Content::json(json!({"url": server.url, "token": token})))
}

fn check(grants: &Grants, breakout_room: &str) -> Result<()> {
    if breakout_room.len() > MAX_BREAKOUT_BYTES {
        return Err(Error::invalid(format!("breakout_room must have at most {MAX_BREAKOUT_BYTES} bytes")));
    }
    if !grants.is_meshagent_token {
        // A meeting lets a participant hear the whole room and speak to it.
        return grants.require("messaging", "read").and(grants.require("messaging", "broadcast"));
    }
    let allowed = &grants.section("livekit")?["breakout_rooms"];
    if allowed.is_null() || allowed.as_array().is_some_and(|names| names.iter().any(|name| name == breakout_room)) {
        return Ok(());
    }
    let text = format!("the token does not grant {}: add it to livekit.breakout_rooms", quoted(breakout_room));
    Err(Error::new(Code::PermissionDenied, text))
}

impl std::fmt::Debug for LiveKit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LiveKit").field("url", &self.url).field("key", &self.key).finish_non_exhaustive()
    }
}
