//! Passes requests for models to the model proxy, which is an edge of its own.
//!
//! Older agents send them to their room's address, and newer ones to the API's.

use std::sync::Arc;

use axum::extract::{Request, State};
use conclave_edge::{Body, Caller, web};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use tower::ServiceExt;

use crate::grants::Grants;
use crate::rest::Failure;
use crate::version::is_before;
use crate::{Shared, aliases, handshake, login};

/// The first version whose tokens can have the grant `llm`.
const LLM_GRANT_SINCE: [u32; 3] = [0, 37, 0];
/// Holds the text that an agent shows if its handshake is refused.
const MESSAGE_HEADER: &str = "x-meshagent-error-message";

/// Answers a request below `/meshagent/rooms`, which is for a model or opens a connection.
pub async fn answer_in_room(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let is_for_model = split(request.uri().path()).is_some();
    if is_for_model { answer(State(shared), request).await } else { handshake::answer(State(shared), request).await }
}

pub async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let (mut head, body) = request.map(Body::new).into_parts();
    let (message, mut response) = match Box::pin(redirect(&shared, &mut head)).await {
        Ok(()) => {
            let Ok(response) = shared.models.clone().oneshot(http::Request::from_parts(head, body)).await;
            (response.headers().get("x-error-message").cloned(), response)
        }
        Err(failure) => {
            // Discard the body, or a client that is still sending would miss the refusal.
            let _ = web::read_body(body, 0).await;
            (HeaderValue::from_str(&failure.text).ok(), failure.response())
        }
    };
    if let Some(message) = message {
        response.headers_mut().insert(MESSAGE_HEADER, message);
    }
    response
}

/// Gives a request the proxy's path, and its verified caller.
async fn redirect(shared: &Shared, head: &mut Parts) -> Result<(), Failure> {
    let unknown = || Failure::new(StatusCode::NOT_FOUND, "the model proxy serves /openai/v1 and /anthropic/v1");
    let (room, target) = head.uri.path_and_query().and_then(|target| split(target.as_str())).ok_or_else(unknown)?;
    let credential = web::bearer(&head.headers).or_else(|| head.headers.get("x-api-key")?.to_str().ok());
    let credential = credential.ok_or_else(|| {
        Failure::new(StatusCode::UNAUTHORIZED, "send a participant token as the bearer, or in the header x-api-key")
    })?;
    let project = head.headers.get("meshagent-project-id").and_then(|project| project.to_str().ok());
    let mut caller: Caller = login::authenticate(&shared.edge, credential, project).await?;
    if let Some(room) = room {
        caller = aliases::admit(caller, &room).await?.caller;
    }
    if predates_llm_grant(&caller.token_claims().unwrap_or_default()) {
        caller.scopes.push("models".into());
    }
    head.uri = target.parse().map_err(|_| unknown())?;
    head.extensions.insert(caller);
    Ok(())
}

/// Returns the room that a path names, and the path under which the proxy serves the rest.
fn split(path: &str) -> Option<(Option<String>, String)> {
    let path = path.strip_prefix("/meshagent/")?;
    let (room, rest) = match path.strip_prefix("rooms/").and_then(|below| below.split_once('/')) {
        Some((room, rest)) => (Some(percent_decode_str(room).decode_utf8_lossy().into_owned()), rest),
        None => (None, path),
    };
    let provider = match rest.split_once("v1/")?.0 {
        "" => "openai/",
        "openai/" | "anthropic/" => "",
        _ => return None,
    };
    Some((room, format!("/models/{provider}{rest}")))
}

/// True for a token with an `api` grant whose library could not write the section `llm`. It may use every model.
fn predates_llm_grant(claims: &Value) -> bool {
    let api = claims["grants"].as_array().into_iter().flatten().find(|grant| grant["name"] == "api");
    Grants::new(Vec::new(), claims).is_meshagent_token
        && api.is_some_and(|api| api["scope"]["llm"].is_null())
        && claims["version"].as_str().is_some_and(|version| is_before(version, LLM_GRANT_SINCE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_base_address_leads_to_the_proxy_and_a_rooms_own_address_does_not() {
        let in_room = Some((Some("a b".to_owned()), "/models/openai/v1/realtime?model=m".to_owned()));
        assert_eq!(split("/meshagent/rooms/a%20b/openai/v1/realtime?model=m"), in_room);
        assert_eq!(split("/meshagent/rooms/a%20b/v1/realtime?model=m"), in_room);
        assert_eq!(split("/meshagent/anthropic/v1/messages"), Some((None, "/models/anthropic/v1/messages".into())));
        for path in ["/meshagent/rooms/v1", "/meshagent/rooms/openai", "/meshagent/rooms/a/b/v1/c"] {
            assert_eq!(split(path), None, "{path}");
        }
    }
}
