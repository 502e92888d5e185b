//! Finds the OAuth settings of an MCP server: its authorization server (RFC 9728), that server's endpoints (RFC 8414),
//! and a client id by registration (RFC 7591).

use conclave_edge::outgoing::Outgoing;
use http::Request;
use http::header::CONTENT_TYPE;
use serde_json::{Value, json};

use super::client::{Client, fetch, refusal, text, web_address};
use crate::error::{Code, Error, Result};

const FIELD: &str = "connector.server_url";

/// Fills in the settings that `client` lacks.
pub async fn complete(outgoing: &Outgoing, client: &mut Client, server: &str, redirect_uri: &str) -> Result<()> {
    let resource = first_document(outgoing, well_known(server, "oauth-protected-resource")?).await?.unwrap_or_default();
    let issuer = resource["authorization_servers"][0].as_str().unwrap_or(server);
    let mut places = well_known(issuer, "oauth-authorization-server")?;
    places.push(format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')));
    let metadata = first_document(outgoing, places).await?.ok_or_else(|| {
        Error::new(Code::NotFound, format!("{FIELD} publishes no OAuth metadata: pass the settings as oauth"))
    })?;
    client.authorization_endpoint = client.authorization_endpoint.take().or(text(&metadata, "authorization_endpoint"));
    client.token_endpoint = client.token_endpoint.take().or(text(&metadata, "token_endpoint"));
    client.scopes = client.scopes.take().or_else(|| serde_json::from_value(resource["scopes_supported"].clone()).ok());
    match text(&metadata, "registration_endpoint") {
        Some(endpoint) if client.client_id.is_none() => register(outgoing, client, &endpoint, redirect_uri).await,
        _ => Ok(()),
    }
}

async fn register(outgoing: &Outgoing, client: &mut Client, endpoint: &str, redirect_uri: &str) -> Result<()> {
    const FIELD: &str = "the connector's registration_endpoint";
    let registration = json!({
        "client_name": "Conclave",
        "redirect_uris": [redirect_uri],
        "grant_types": ["authorization_code", "refresh_token"],
        "response_types": ["code"],
        "token_endpoint_auth_method": "none",
    });
    let request = Request::post(endpoint).header(CONTENT_TYPE, "application/json");
    let (status, answer) = fetch(outgoing, FIELD, request, registration.to_string()).await?;
    client.client_id = Some(text(&answer, "client_id").ok_or_else(|| refusal(FIELD, status, &answer))?);
    client.client_secret = text(&answer, "client_secret");
    Ok(())
}

/// Returns the addresses of a document: the one for the URL's path, and then the one for its host.
fn well_known(url: &str, document: &str) -> Result<Vec<String>> {
    let url = web_address(FIELD, url)?;
    let authority = url.authority().map(|authority| authority.as_str()).unwrap_or_default();
    let of_host = format!("{}://{authority}/.well-known/{document}", url.scheme_str().unwrap_or_default());
    let mut places = vec![format!("{of_host}{}", url.path().trim_end_matches('/')), of_host];
    places.dedup();
    Ok(places)
}

async fn first_document(outgoing: &Outgoing, places: Vec<String>) -> Result<Option<Value>> {
    for place in places {
        let (status, document) = fetch(outgoing, FIELD, Request::get(place), String::new()).await?;
        if status.is_success() && document.is_object() {
            return Ok(Some(document));
        }
    }
    Ok(None)
}
