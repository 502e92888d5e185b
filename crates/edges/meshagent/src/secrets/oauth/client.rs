//! Makes requests to an OAuth token endpoint (RFC 6749).

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use conclave_edge::outgoing::{Bounds, Outgoing, OutgoingError};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::request::Builder;
use http::{Request, StatusCode, Uri};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{Code, Error, Result, quoted};

/// Maximum size of a response. Tokens must fit into a secret.
const MAX_RESPONSE_BYTES: usize = 48 << 10;

/// The settings of an OAuth client, as the SDKs write them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Client {
    pub client_id: Option<String>,
    pub client_secret: Option<String>,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub no_pkce: Option<bool>,
    pub scopes: Option<Vec<String>>,
    /// The MCP server that the tokens are for (RFC 8707). The SDKs do not know this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
}

/// The answer of a token endpoint.
pub struct Tokens {
    pub access_token: String,
    pub refresh_token: Option<String>,
    pub lifetime_seconds: Option<u64>,
    /// The granted scopes, if the provider names them.
    pub scopes: Option<Vec<String>>,
}

impl Client {
    pub fn scopes(&self) -> &[String] {
        self.scopes.as_deref().unwrap_or_default()
    }

    /// Returns the settings from which a user's program builds the address that the browser opens.
    pub fn for_user(&self) -> Client {
        let mut shown = Client { client_secret: None, resource: None, ..self.clone() };
        if let Some((endpoint, resource)) = shown.authorization_endpoint.as_mut().zip(self.resource.as_deref()) {
            endpoint.push(if endpoint.contains('?') { '&' } else { '?' });
            endpoint.push_str(&form(&[("resource", resource)]));
        }
        shown
    }

    /// Checks that the settings are complete. A user's browser opens the authorization endpoint.
    pub fn check(&self) -> Result<()> {
        required("oauth.client_id", &self.client_id)?;
        for (field, url) in [
            ("oauth.authorization_endpoint", &self.authorization_endpoint),
            ("oauth.token_endpoint", &self.token_endpoint),
        ] {
            web_address(field, required(field, url)?)?;
        }
        Ok(())
    }

    /// Redeems a code or a refresh token. Returns `None` if the endpoint has refused it for good.
    pub async fn redeem(&self, outgoing: &Outgoing, grant: &[(&str, &str)]) -> Result<Option<Tokens>> {
        const FIELD: &str = "oauth.token_endpoint";
        let endpoint = required(FIELD, &self.token_endpoint)?;
        let id = required("oauth.client_id", &self.client_id)?;
        let post = || Request::post(endpoint).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let resource = self.resource.as_deref().map(|resource| ("resource", resource));
        let grant = &[grant, resource.as_slice()].concat()[..];
        let mut fields = [grant, &[("client_id", id)]].concat();
        fields.extend(self.client_secret.as_deref().map(|secret| ("client_secret", secret)));
        let (mut status, mut answer) = fetch(outgoing, FIELD, post(), form(&fields)).await?;
        // The settings do not say whether the provider expects the secret in the form or in a header.
        if let Some(secret) = &self.client_secret
            && (status == StatusCode::UNAUTHORIZED || answer["error"] == "invalid_client")
        {
            let login = [id, secret].map(|part| String::from_iter(form_urlencoded::byte_serialize(part.as_bytes())));
            let request = post().header(AUTHORIZATION, format!("Basic {}", BASE64_STANDARD.encode(login.join(":"))));
            (status, answer) = fetch(outgoing, FIELD, request, form(grant)).await?;
        }
        match text(&answer, "access_token") {
            Some(access_token) if status.is_success() => {
                let lifetime = &answer["expires_in"];
                let lifetime_seconds = lifetime.as_u64().or_else(|| lifetime.as_str()?.parse().ok());
                // GitHub and Slack separate scopes with commas.
                let scopes = text(&answer, "scope").map(|scopes| scopes.split([' ', ',']).map(str::to_owned).collect());
                Ok(Some(Tokens {
                    access_token,
                    scopes,
                    refresh_token: text(&answer, "refresh_token"),
                    lifetime_seconds,
                }))
            }
            _ if answer["error"] == "invalid_grant" => Ok(None),
            _ if grant.contains(&("grant_type", "refresh_token")) && is_definite_refusal(status, &answer) => Ok(None),
            _ => Err(refusal(FIELD, status, &answer)),
        }
    }
}

/// True unless asking again could succeed. Providers have their own names for errors, and some send them with 200.
fn is_definite_refusal(status: StatusCode, answer: &Value) -> bool {
    const TEMPORARY: [&str; 8] = [
        "temporarily_unavailable",
        "server_error",
        "slow_down",
        "ratelimited",
        "internal_error",
        "fatal_error",
        "service_unavailable",
        "request_timeout",
    ];
    let is_answer = matches!(status.as_u16(), 200 | 400 | 401 | 403);
    is_answer && !answer["error"].is_null() && TEMPORARY.iter().all(|name| answer["error"] != *name)
}

/// Sends a request to the address in `field`. Returns the status, and the body or null if that is not JSON.
pub async fn fetch(outgoing: &Outgoing, field: &str, request: Builder, body: String) -> Result<(StatusCode, Value)> {
    let request = request.header(ACCEPT, "application/json").body(Bytes::from(body));
    let request = request.map_err(|error| Error::invalid(format!("{field}: {error}")))?;
    let bounds = Bounds { max_response_bytes: MAX_RESPONSE_BYTES, ..Default::default() };
    let response = outgoing.send_within(request, bounds).await.map_err(|error| {
        let code = match error {
            OutgoingError::UrlInvalid => Code::InvalidRequest,
            OutgoingError::AddressRefused { .. } => Code::PermissionDenied,
            OutgoingError::Timeout(_) => Code::Timeout,
            _ => Code::OperationFailed,
        };
        Error::new(code, format!("{field}: {error}"))
    })?;
    Ok((response.status(), serde_json::from_slice(response.body()).unwrap_or_default()))
}

/// Describes an unusable response. Only its error code is repeated, because the rest may hold credentials.
pub fn refusal(field: &str, status: StatusCode, answer: &Value) -> Error {
    let reason = answer["error"].as_str().map_or("no usable JSON".to_owned(), quoted);
    Error::new(Code::OperationFailed, format!("{field} answered with the status {} and {reason}", status.as_u16()))
}

pub fn required<'a>(field: &str, value: &'a Option<String>) -> Result<&'a str> {
    value.as_deref().filter(|value| !value.is_empty()).ok_or_else(|| Error::invalid(format!("{field} is missing")))
}

pub fn web_address(field: &str, url: &str) -> Result<Uri> {
    let address = url.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
    address.ok_or_else(|| Error::invalid(format!("{field} must be an http or https URL")))
}

pub fn text(answer: &Value, field: &str) -> Option<String> {
    answer[field].as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

fn form(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}
