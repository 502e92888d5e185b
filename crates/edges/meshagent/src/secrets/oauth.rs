//! Obtains OAuth tokens with the authorization code flow. A participant authorizes, and the edge redeems the code.

mod client;
mod credential;
mod discovery;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use conclave_edge::to_json;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::request::{OAUTH_TOOL, Request};
use super::store::{Label, Store, derived_id};
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::grants::matches;
use crate::toolkits::identity_of;
use client::{Client, required};
use credential::{Credential, Lookup};

/// The arguments of both tools.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Arguments {
    oauth: Client,
    connector: Connector,
    redirect_uri: Option<String>,
    delegated_to: Option<String>,
    delegated_by: Option<String>,
}

/// A service whose OAuth settings the caller leaves to the server.
#[derive(Default, Deserialize)]
struct Connector {
    openai_connector_id: Option<String>,
    /// The address of an MCP server.
    server_url: Option<String>,
    /// The id of the caller's secret that holds the client secret.
    client_secret_id: Option<String>,
}

/// Returns a token that the same participant has authorized before, or else asks for an authorization.
pub async fn request_token(connection: &Connection, content: &Content) -> Result<Content> {
    let request: Request = content.parse()?;
    let arguments = Arguments::allowed(connection, content)?;
    let redirect_uri = required("redirect_uri", &arguments.redirect_uri)?;
    let store = Store::own(connection, request.delegate_to.as_deref())?;
    let provider = identity_of(connection, &request.participant_id).await?;
    if let Some(token) = arguments.stored_token(connection, &store, Some(&provider)).await? {
        return Ok(answer(Some(token)));
    }

    let client = arguments.complete_client(connection, redirect_uri).await?;
    let verifier = (client.no_pkce != Some(true)).then(new_verifier);
    let shown = client.for_user();
    let challenge = verifier.as_deref().map(challenge);
    let question = json!({"request": {"oauth": shown, "redirect_uri": redirect_uri}, "challenge": challenge});
    let code = request.ask(connection, OAUTH_TOOL, question).await?;
    let code = String::from_utf8_lossy(&code);
    let mut form = vec![("grant_type", "authorization_code"), ("code", &code), ("redirect_uri", redirect_uri)];
    form.extend(verifier.as_deref().map(|verifier| ("code_verifier", verifier)));
    let _turn = connection.shared.edge.outgoing_turn(&connection.caller.project).await;
    let tokens = client.redeem(connection.shared.edge.outgoing(), &form).await?.ok_or_else(|| {
        Error::new(Code::PermissionDenied, "the token endpoint refused the code with invalid_grant: ask again")
    })?;

    let name = client.authorization_endpoint.clone().unwrap_or_default();
    let label = Label { name, r#type: "oauth".to_owned(), provided_by: Some(provider) };
    let credential = Credential::new(client, tokens, connection.shared.edge.now_seconds());
    store.put(&arguments.id(), &label, &to_json(&credential), None).await?;
    Ok(answer(Some(credential.access_token)))
}

/// Returns a stored token of the caller, or one that its owner has delegated to the caller. Asks no participant.
pub async fn offline_token(connection: &Connection, content: &Content) -> Result<Content> {
    let arguments = Arguments::allowed(connection, content)?;
    let own_name = connection.caller.name.as_str();
    let other = arguments.delegated_by.as_deref().filter(|name| *name != own_name);
    if let Some(owner) = other {
        let delegated = Store::new(connection, owner, Some(own_name))?;
        if let Some(token) = arguments.stored_token(connection, &delegated, None).await? {
            return Ok(answer(Some(token)));
        }
    }
    let own = Store::own(connection, arguments.delegated_to.as_deref())?;
    arguments.stored_token(connection, &own, other).await.map(answer)
}

impl Arguments {
    /// Reads the arguments, and checks them against the caller's grant.
    fn allowed(connection: &Connection, content: &Content) -> Result<Arguments> {
        let arguments: Arguments = content.parse()?;
        if !is_granted(&connection.grants.section("secrets")?["request_oauth_token"], &arguments.oauth) {
            let text =
                "the token's secrets.request_oauth_token does not list this authorization_endpoint and client_id";
            return Err(Error::new(Code::PermissionDenied, text));
        }
        Ok(arguments)
    }

    /// Returns the id of the secret that holds the tokens.
    fn id(&self) -> String {
        let Arguments { oauth, connector, .. } = self;
        let properties = [
            &oauth.authorization_endpoint,
            &oauth.token_endpoint,
            &oauth.client_id,
            &connector.server_url,
            &connector.openai_connector_id,
        ];
        derived_id("oauth", &properties.map(|property| property.as_deref().unwrap_or_default()))
    }

    async fn stored_token(
        &self,
        connection: &Connection,
        store: &Store,
        provided_by: Option<&str>,
    ) -> Result<Option<String>> {
        let lookup = Lookup { store, id: self.id(), provided_by, scopes: self.oauth.scopes() };
        Box::pin(lookup.access_token(&connection.shared.edge)).await
    }

    /// Returns the client's settings, with the missing ones taken from the connector.
    async fn complete_client(&self, connection: &Connection, redirect_uri: &str) -> Result<Client> {
        let mut client = Client { resource: self.connector.server_url.clone(), ..self.oauth.clone() };
        if let Some(id) = &self.connector.client_secret_id {
            let missing = || Error::new(Code::NotFound, format!("client_secret_id: you have no secret {}", quoted(id)));
            let secret = Store::own(connection, None)?.get(id).await?.ok_or_else(missing)?;
            client.client_secret = Some(String::from_utf8_lossy(&secret.value).trim().to_owned());
        }
        if let Some(server) = self.connector.server_url.as_ref().filter(|_| client.check().is_err()) {
            let _turn = connection.shared.edge.outgoing_turn(&connection.caller.project).await;
            Box::pin(discovery::complete(connection.shared.edge.outgoing(), &mut client, server, redirect_uri)).await?;
        }
        client.check().map(|()| client)
    }
}

fn is_granted(list: &Value, client: &Client) -> bool {
    let allows = |entry: &Value| {
        let endpoints = entry["endpoint"].as_str().zip(client.authorization_endpoint.as_deref());
        endpoints.is_some_and(|(pattern, endpoint)| matches(pattern, endpoint))
            && client.client_id.as_ref().is_some_and(|id| entry["client_id"] == *id)
    };
    list.is_null() || list.as_array().is_some_and(|entries| entries.iter().any(allows))
}

/// Returns a random code verifier for PKCE (RFC 7636).
fn new_verifier() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}

fn challenge(verifier: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(verifier))
}

fn answer(access_token: Option<String>) -> Content {
    Content::json(json!({"access_token": access_token}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grant_needs_both_the_endpoint_and_the_client() {
        let list = json!([{"endpoint": "https://a.example/oauth/*", "client_id": "c"}]);
        let client = |endpoint: &str, id: &str| Client {
            authorization_endpoint: Some(endpoint.into()),
            client_id: Some(id.into()),
            ..Default::default()
        };
        assert!(is_granted(&list, &client("https://a.example/oauth/start", "c")));
        for other in
            [client("https://a.example/oauth/start", "d"), client("https://b.example/", "c"), Client::default()]
        {
            assert!(!is_granted(&list, &other) && !is_granted(&json!([]), &other) && is_granted(&Value::Null, &other));
        }
    }
}
