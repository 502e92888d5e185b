//! Asks the user at the browser for an API key, and sends the browser back to the command line with a code.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{Html, IntoResponse, Redirect, Response};
use conclave_edge::{Body, Edge, web};
use conclave_proto::v1::CredentialKind;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY};
use http::{Method, StatusCode, Uri};
use tonic::Code;

use super::vault::{Contents, Ticket};
use super::{MAX_FORM_BYTES, field};
use crate::Shared;
use crate::rest::{Failure, Result};

/// Maximum length of `client_id`, `redirect_uri` and `state`.
const MAX_PARAMETER_BYTES: usize = 512;
/// Length of a SHA-256 hash in base64.
const CHALLENGE_BYTES: usize = 43;
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

pub async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let operation = shared.edge.operation("login.authorize", request.headers());
    let answer = Box::pin(authorize(&shared.edge, request));
    operation.answer(async { answer.await.unwrap_or_else(|failure| failure.response().into_response()) }).await
}

async fn authorize(edge: &Edge, request: Request) -> Result<Response> {
    let (head, body) = request.into_parts();
    let query = head.uri.query().unwrap_or_default().as_bytes();
    let mut contents = parse(query)?;
    contents.key = if head.method == Method::POST {
        field(&web::read_body(Body::new(body), MAX_FORM_BYTES).await?, "key").trim().to_owned()
    } else if let Some(key) = web::bearer(&head.headers) {
        key.to_owned()
    } else {
        return Ok(page(StatusCode::OK, ""));
    };
    let project = match edge.authenticate(&contents.key).await {
        Ok(caller) if caller.kind == CredentialKind::ApiKey => caller.project,
        Err(error) if !matches!(error.code, Code::Unauthenticated | Code::InvalidArgument) => return Err(error.into()),
        _ => return Ok(page(StatusCode::FORBIDDEN, "This is not a valid API key of this cluster.")),
    };
    let code = Ticket::Code.issue(edge, &project, &contents).await?;
    let state: String = form_urlencoded::byte_serialize(field(query, "state").as_bytes()).collect();
    let target = format!("{}?code={code}&state={state}", contents.redirect_uri);
    Ok(([(CACHE_CONTROL, "no-store")], Redirect::to(&target)).into_response())
}

fn parse(query: &[u8]) -> Result<Contents> {
    let [client_id, redirect_uri, code_challenge, state] =
        ["client_id", "redirect_uri", "code_challenge", "state"].map(|name| field(query, name));
    if [&client_id, &redirect_uri, &state].iter().any(|value| value.len() > MAX_PARAMETER_BYTES) {
        let text = format!("client_id, redirect_uri and state must have at most {MAX_PARAMETER_BYTES} bytes each");
        return Err(Failure::invalid(text));
    }
    if field(query, "response_type") != "code" {
        return Err(Failure::invalid("response_type must be code: start with `meshagent auth login`"));
    }
    if field(query, "code_challenge_method") != "S256" || code_challenge.len() != CHALLENGE_BYTES {
        return Err(Failure::invalid("code_challenge must be a PKCE challenge with the code_challenge_method S256"));
    }
    if !is_on_users_machine(&redirect_uri) {
        return Err(Failure::invalid("redirect_uri must be an http address on localhost, without a query"));
    }
    Ok(Contents { key: String::new(), client_id, redirect_uri, code_challenge })
}

/// True for a loopback address. Clients are not registered, so any other address could belong to a stranger.
fn is_on_users_machine(address: &str) -> bool {
    let is_plain = address.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/[]._-".contains(&byte));
    let is_loopback = |uri: Uri| matches!(uri.host(), Some("localhost" | "127.0.0.1" | "[::1]"));
    is_plain && address.starts_with("http://") && address.parse::<Uri>().is_ok_and(is_loopback)
}

/// Returns the form. It shows no text from the request.
fn page(status: StatusCode, problem: &'static str) -> Response {
    let html = include_str!("page.html").replace("{problem}", problem);
    (status, [(CONTENT_SECURITY_POLICY, POLICY), (CACHE_CONTROL, "no-store")], Html(html)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_is_sent_only_to_loopback() {
        for address in ["http://localhost:8765/callback", "http://127.0.0.1/", "http://[::1]:1/a"] {
            assert!(is_on_users_machine(address), "{address}");
        }
        for rest in ["localhost.test/", "localhost@a.test/", "a.test\\@localhost/", "localhost/?a", "localhost/\n", ""]
        {
            assert!(!is_on_users_machine(&format!("http://{rest}")), "{rest}");
        }
        assert!(!is_on_users_machine("javascript://localhost/"));
    }
}
