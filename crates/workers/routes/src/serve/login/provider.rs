//! Signs a visitor in at one of the project's identity providers, by OAuth's code flow with PKCE.
//!
//! ```text
//! route: begin ─► provider ─► the gateway's own origin: redeem the code ─► route: finish with a ticket
//! ```

use std::sync::LazyLock;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use conclave_edge::outgoing::Outgoing;
use conclave_edge::vault::{Slot, new_secret};
use conclave_edge::{Body, Edge, HttpService, last_path_segment, web};
use conclave_proto::v1::{IdentityProvider, ListIdentityProvidersRequest};
use conclave_types::ProjectId;
use http::header::{CONTENT_TYPE, ORIGIN};
use http::{Request, Response, StatusCode, Uri};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Login, PREFIX, cookies, encode, redirect};
use crate::serve::failure::{Failure, Result};
use crate::serve::visit::Visit;

/// The path on the gateway's own origin to which providers send the visitor.
pub const LOGIN_PATHS: [&str; 1] = ["/site-login"];
const ATTEMPT_LIFETIME: Duration = Duration::from_secs(600);
const TICKET_LIFETIME: Duration = Duration::from_secs(60);
const DEFAULT_SCOPE: &str = "openid profile email";

/// Only operators add providers, so their addresses may be private.
static PROVIDERS: LazyLock<Outgoing> = LazyLock::new(Outgoing::unrestricted);

#[derive(Clone, Serialize, Deserialize)]
struct TokenEndpoint {
    url: String,
    client_id: String,
    gateway: String,
    /// The field of the answer with the token that the project accepts.
    field: String,
}

#[derive(Serialize, Deserialize)]
pub struct Renewal {
    endpoint: TokenEndpoint,
    refresh_token: String,
}

/// A visitor who is at the provider.
#[derive(Serialize, Deserialize)]
struct Attempt {
    endpoint: TokenEndpoint,
    verifier: String,
    cookie: String,
    site: String,
    next: String,
}

pub fn login_service(edge: Edge) -> HttpService {
    HttpService::new(tower::service_fn(move |request: Request<Body>| {
        let operation = edge.operation("redeem", request.headers());
        let answer = Box::pin(redeem(edge.clone(), request.uri().clone()));
        async move { Ok(operation.answer(async { answer.await.unwrap_or_else(Failure::response) }).await) }
    }))
}

pub async fn offered(Visit { shared, owner, .. }: &Visit) -> Result<Vec<IdentityProvider>> {
    let request = ListIdentityProvidersRequest { parent: format!("projects/{}", owner.project) };
    let mut providers =
        shared.edge.project_room(&owner.project, "logins").actor.call(request).await?.identity_providers;
    providers.retain(|provider| !provider.client_id.is_empty() && shared.options.login_url.is_some());
    Ok(providers)
}

pub async fn begin(visit: &Visit, name: &str, next: &str) -> Result<Response<Body>> {
    let provider = offered(visit).await?.into_iter().find(|provider| last_path_segment(&provider.name) == name);
    let provider = provider.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "the project has no such provider"))?;
    let [authorization_url, url] = Box::pin(discover(&provider.issuer)).await.ok_or_else(refused)?;
    let is_id_token = provider.audience == provider.client_id && matches!(provider.audience_claim.as_str(), "" | "aud");
    let field = if is_id_token { "id_token" } else { "access_token" }.into();
    let gateway = visit.shared.options.login_url.clone().unwrap_or_default();
    let attempt = Attempt {
        endpoint: TokenEndpoint { url, client_id: provider.client_id.clone(), gateway, field },
        verifier: new_secret()?,
        cookie: new_secret()?,
        site: site(visit),
        next: next.into(),
    };
    let project = &visit.owner.project;
    let state = format!("{project}.{}", new_secret()?);
    attempt_slot(&visit.shared.edge, project, &state).write(&attempt, ATTEMPT_LIFETIME).await?;
    let query = encode(&[
        ("response_type", "code"),
        ("client_id", &provider.client_id),
        ("redirect_uri", &attempt.endpoint.redirect_uri()),
        ("scope", if provider.sign_in_scope.is_empty() { DEFAULT_SCOPE } else { &provider.sign_in_scope }),
        ("state", &state),
        ("code_challenge", &BASE64_URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.verifier))),
        ("code_challenge_method", "S256"),
    ]);
    let audience =
        if is_id_token { String::new() } else { format!("&{}", encode(&[("audience", &provider.audience)])) };
    let separator = if authorization_url.contains('?') { '&' } else { '?' };
    let response = redirect(&format!("{authorization_url}{separator}{query}{audience}"));
    Ok(cookies::set(visit, response, cookies::ATTEMPT, &attempt.cookie, ATTEMPT_LIFETIME))
}

/// Returns the login, and the path that the visitor first asked for.
pub(super) async fn finish(visit: &Visit, ticket: &str) -> Result<(Login, String)> {
    let cookie = cookies::get(visit, cookies::ATTEMPT).ok_or_else(expired)?;
    ticket_slot(&visit.shared.edge, &visit.owner.project, [&site(visit), &cookie, ticket])
        .take()
        .await?
        .ok_or_else(expired)
}

pub(super) async fn renew(old: Login) -> Option<Login> {
    let Renewal { endpoint, refresh_token } = old.renewal.as_ref()?;
    let new = endpoint.call(&[("grant_type", "refresh_token"), ("refresh_token", refresh_token)]).await?;
    Some(Login { credential: new.credential, renewal: new.renewal.or(old.renewal), ..old })
}

async fn redeem(edge: Edge, uri: Uri) -> Result<Response<Body>> {
    let [state, code] = ["state", "code"].map(|name| web::query(&uri, name).unwrap_or_default());
    let (project, _) =
        state.split_once('.').filter(|(project, _)| project.parse::<ProjectId>().is_ok()).ok_or_else(expired)?;
    let Attempt { endpoint, verifier, cookie, site, next } =
        attempt_slot(&edge, project, &state).take().await?.ok_or_else(expired)?;
    let redirect_uri = endpoint.redirect_uri();
    let fields = [
        ("grant_type", "authorization_code"),
        ("code", &code),
        ("code_verifier", &verifier),
        ("redirect_uri", &redirect_uri),
    ];
    let login = Box::pin(endpoint.call(&fields)).await.ok_or_else(refused)?;
    let ticket = new_secret()?;
    ticket_slot(&edge, project, [&site, &cookie, &ticket]).write(&(login, next), TICKET_LIFETIME).await?;
    Ok(redirect(&format!("{site}{PREFIX}return?ticket={ticket}")))
}

impl TokenEndpoint {
    fn redirect_uri(&self) -> String {
        format!("{}{}", self.gateway, LOGIN_PATHS[0])
    }

    async fn call(&self, fields: &[(&str, &str)]) -> Option<Login> {
        let form = encode(&[fields, &[("client_id", &self.client_id)]].concat());
        // The client is registered as a single-page application, from which some providers demand an origin.
        let request = Request::post(&self.url)
            .header(ORIGIN, &self.gateway)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let answer = fetch(request.body(form.into()).ok()?).await?;
        let renewal = answer["refresh_token"]
            .as_str()
            .map(|token| Renewal { endpoint: self.clone(), refresh_token: token.into() });
        Some(Login { credential: answer[&self.field].as_str()?.into(), renewal, end_seconds: 0 })
    }
}

/// Returns the addresses of the authorization endpoint and the token endpoint.
async fn discover(issuer: &str) -> Option<[String; 2]> {
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let document =
        fetch(Request::get(url).body(Bytes::new()).ok()?).await.filter(|document| document["issuer"] == issuer)?;
    let is_safe =
        |url: &&str| url.starts_with("https://") || (url.starts_with("http://") && issuer.starts_with("http://"));
    let endpoint = |field: &str| document[field].as_str().filter(is_safe).map(String::from);
    Some([endpoint("authorization_endpoint")?, endpoint("token_endpoint")?])
}

async fn fetch(request: Request<Bytes>) -> Option<Value> {
    let response = Box::pin(PROVIDERS.send(request)).await.ok().filter(|response| response.status().is_success())?;
    serde_json::from_slice(response.body()).ok()
}

/// Takes only the scheme and the port from the request, because a ticket goes to this address.
fn site(visit: &Visit) -> String {
    let asked = web::base_url(&visit.head, visit.shared.edge.tls()).parse::<Uri>().unwrap_or_default();
    let port = asked.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
    let is_secure = asked.scheme_str() == Some("https")
        || visit.shared.options.login_url.iter().any(|url| url.starts_with("https"));
    format!("{}://{}{port}", if is_secure { "https" } else { "http" }, visit.route.domain)
}

fn attempt_slot(edge: &Edge, project: &str, state: &str) -> Slot<Attempt> {
    Slot::new(edge, project, &format!("/attempt {state}"))
}

fn ticket_slot(edge: &Edge, project: &str, secrets: [&str; 3]) -> Slot<(Login, String)> {
    Slot::new(edge, project, &format!("/ticket {}", secrets.join(" ")))
}

fn expired() -> Failure {
    Failure::new(StatusCode::BAD_REQUEST, "this sign-in has expired, or began in another browser: open the site again")
}

fn refused() -> Failure {
    Failure::new(StatusCode::BAD_GATEWAY, "the identity provider does not answer, or has refused the sign-in")
}
