//! Finds the OAuth settings of an MCP server: its authorization server (RFC 9728), that server's endpoints (RFC 8414),
//! and a client id by registration (RFC 7591).

use conclave_edge::outgoing::Outgoing;
use http::Request;
use http::header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE};
use serde_json::{Value, json};

use super::client::{Client, fetch, refusal, text, web_address};
use crate::error::{Code, Error, Result};

const FIELD: &str = "connector.server_url";

/// Fills in the settings that `client` lacks.
pub async fn complete(outgoing: &Outgoing, client: &mut Client, server: &str, redirect_uri: &str) -> Result<()> {
    let challenge = challenge_of(outgoing, server).await.unwrap_or_default();
    let places =
        parameter(&challenge, "resource_metadata").into_iter().chain(well_known(server, "oauth-protected-resource")?);
    let resource = first_document(outgoing, places.collect()).await?.unwrap_or_default();
    // A server must not obtain a token for another server by naming that one.
    let is_own = |named: &String| format!("{server}/").starts_with(&format!("{}/", named.trim_end_matches('/')));
    client.resource = text(&resource, "resource").filter(is_own).or(client.resource.take());
    let asked = parameter(&challenge, "scope").map(|scopes| scopes.split(' ').map(str::to_owned).collect());
    client.scopes = client.scopes.take().or(asked);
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

/// Returns the header with which the server refuses a request without a token.
async fn challenge_of(outgoing: &Outgoing, server: &str) -> Option<String> {
    let request = Request::post(server)
        .header(CONTENT_TYPE, "application/json")
        .header(ACCEPT, "application/json, text/event-stream");
    let ping = json!({"jsonrpc": "2.0", "id": 1, "method": "ping"}).to_string();
    let response = outgoing.send(request.body(ping.into()).ok()?).await.ok()?;
    let values = response.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
    Some(Vec::from_iter(values).join(", "))
}

/// Returns a parameter of such a header, with or without quotes.
fn parameter(challenge: &str, name: &str) -> Option<String> {
    let (_, rest) =
        challenge.split_once(&format!(" {name}=")).or_else(|| challenge.split_once(&format!(",{name}=")))?;
    let value = rest.strip_prefix('"').map_or(rest.split([',', ' ']).next(), |quoted| quoted.split('"').next());
    value.filter(|value| !value.is_empty()).map(str::to_owned)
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
