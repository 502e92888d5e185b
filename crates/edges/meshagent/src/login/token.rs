//! Exchanges a code or a refresh token for a login's token. A refusal's text is an error code of RFC 6749.

use std::sync::Arc;

use axum::extract::{Request, State};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use conclave_edge::{Body, Edge, web};
use http::Response;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::Code;

use super::vault::{Contents, Ticket};
use super::{MAX_FORM_BYTES, field};
use crate::Shared;
use crate::rest::{Failure, Result, respond};

pub async fn answer(State(shared): State<Arc<Shared>>, request: Request) -> Response<Body> {
    let operation = shared.edge.operation("login.token", request.headers());
    let answer = Box::pin(exchange(&shared.edge, Body::new(request.into_body())));
    operation.answer(async { respond(answer.await) }).await
}

async fn exchange(edge: &Edge, body: Body) -> Result<Value> {
    let form = web::read_body(body, MAX_FORM_BYTES).await?;
    let (contents, refresh_token) = match field(&form, "grant_type").as_str() {
        "authorization_code" => (redeem(edge, &form).await?, None),
        "refresh_token" => {
            // The token is not replaced, because commands that run at the same time share it.
            let token = field(&form, "refresh_token");
            let slot = Ticket::Refresh.slot(edge, &token).ok_or_else(invalid_grant)?;
            (slot.read().await?.ok_or_else(invalid_grant)?.0, Some(token))
        }
        _ => return Err(Failure::invalid("unsupported_grant_type")),
    };
    if contents.client_id != field(&form, "client_id") {
        return Err(invalid_grant());
    }
    let project = match edge.authenticate(&contents.key).await {
        Err(error) if error.code == Code::Unauthenticated => return Err(invalid_grant()),
        caller => caller?.project,
    };
    let refresh_token = match refresh_token {
        Some(token) => token,
        None => Ticket::Refresh.issue(edge, &project, &contents).await?,
    };
    let access_token = Ticket::Access.issue(edge, &project, &contents).await?;
    Ok(json!({
        "token_type": "Bearer",
        "access_token": access_token,
        "refresh_token": refresh_token,
        "expires_in": Ticket::Access.lifetime().as_secs(),
    }))
}

/// Uses a code up, and checks that the client is the one that asked for it.
async fn redeem(edge: &Edge, form: &[u8]) -> Result<Contents> {
    let slot = Ticket::Code.slot(edge, &field(form, "code")).ok_or_else(invalid_grant)?;
    let contents = slot.take().await?.ok_or_else(invalid_grant)?;
    let challenge = BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(field(form, "code_verifier")));
    if contents.code_challenge != challenge || contents.redirect_uri != field(form, "redirect_uri") {
        return Err(invalid_grant());
    }
    Ok(contents)
}

fn invalid_grant() -> Failure {
    Failure::invalid("invalid_grant")
}
