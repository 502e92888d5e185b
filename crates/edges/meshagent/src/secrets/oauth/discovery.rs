//! Finds the OAuth settings of an MCP server: its authorization server (RFC 9728), that server's endpoints (RFC 8414),
//! and a client id by registration (RFC 7591).

use conclave_edge::outgoing::Outgoing;
use http::Request;
use http::header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE};
use serde_json::{Value, json};

use super::client::{Client, fetch, refusal, text, web_address};
use crate::error::{Code, Error, Result, quoted};

const FIELD: &str = "connector.server_url";

/// Fills in the settings that `client` lacks.
pub async fn complete(outgoing: &Outgoing, client: &mut Client, server: &str, redirect_uri: &str) -> Result<()> {
    let challenge = challenge_of(outgoing, server).await.unwrap_or_default();
    let places = parameter(&challenge, "resource_metadata").into_iter().chain(resource_places(server)?);
    let resource = first_document(outgoing, places.collect()).await?.unwrap_or_default();
    // A server must not obtain a token for another server by naming that one.
    let is_own = |named: &String| format!("{server}/").starts_with(&format!("{}/", named.trim_end_matches('/')));
    client.resource = text(&resource, "resource").filter(is_own).or(client.resource.take());
    let asked = parameter(&challenge, "scope").map(|scopes| scopes.split(' ').map(str::to_owned).collect());
    client.scopes = client.scopes.take().or(asked);
    let issuers = match resource["authorization_servers"][0].as_str() {
        Some(issuer) => vec![issuer.to_owned()],
        // In MCP's rules of March 2025, a server names no issuer, and its host is one.
        None => vec![server.to_owned(), origin_and_path(server)?.0],
    };
    let metadata = metadata_of(outgoing, &issuers).await?;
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

/// Returns the first metadata that names the issuer at whose address it lies.
async fn metadata_of(outgoing: &Outgoing, issuers: &[String]) -> Result<Value> {
    let mut problem = "publishes no OAuth metadata".to_owned();
    for issuer in issuers {
        for place in metadata_places(issuer)? {
            let Some(metadata) = first_document(outgoing, vec![place]).await? else { continue };
            let named = metadata["issuer"].as_str().unwrap_or_default();
            if named.trim_end_matches('/') == issuer.trim_end_matches('/') {
                return Ok(metadata);
            }
            problem = format!("has OAuth metadata with the issuer {} instead of {}", quoted(named), quoted(issuer));
        }
    }
    Err(Error::new(Code::NotFound, format!("{FIELD} {problem}: pass the settings as oauth")))
}

/// Returns the addresses of an issuer's metadata, in MCP's order. Those of its host belong to another issuer.
fn metadata_places(issuer: &str) -> Result<Vec<String>> {
    let (origin, path) = origin_and_path(issuer)?;
    let mut places = vec![
        format!("{origin}/.well-known/oauth-authorization-server{path}"),
        format!("{origin}/.well-known/openid-configuration{path}"),
        format!("{origin}{path}/.well-known/openid-configuration"),
    ];
    places.dedup();
    Ok(places)
}

/// Returns the addresses of a server's own metadata: the one for its path, and then the one for its host.
fn resource_places(server: &str) -> Result<Vec<String>> {
    let (origin, path) = origin_and_path(server)?;
    let of_host = format!("{origin}/.well-known/oauth-protected-resource");
    let mut places = vec![format!("{of_host}{path}"), of_host];
    places.dedup();
    Ok(places)
}

/// Splits a URL. The path has no final slash.
fn origin_and_path(url: &str) -> Result<(String, String)> {
    let url = web_address(FIELD, url)?;
    let authority = url.authority().map(|authority| authority.as_str()).unwrap_or_default();
    let origin = format!("{}://{authority}", url.scheme_str().unwrap_or_default());
    Ok((origin, url.path().trim_end_matches('/').to_owned()))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_of_an_issuer_with_a_path_is_not_sought_at_its_host() {
        let paths = |issuer| metadata_places(issuer).unwrap().join(" ").replace("https://a.test/", "");
        assert_eq!(
            paths("https://a.test/t/"),
            ".well-known/oauth-authorization-server/t .well-known/openid-configuration/t t/.well-known/openid-configuration"
        );
        assert_eq!(paths("https://a.test"), ".well-known/oauth-authorization-server .well-known/openid-configuration");
    }
}
