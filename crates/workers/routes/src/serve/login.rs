//! Signs browsers in to private routes. A *login* is a cookie that opens a credential in the vault, for one route.
//!
//! The route's own scripts can read all that passes through its origin. So the form there takes only a credential for
//! that one room, and the token of a [`provider`] never leaves the gateways.

pub mod cookies;
mod page;
pub mod provider;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::vault::{Slot, new_secret};
use conclave_edge::{Body, Caller, refusal, web};
use http::header::{ACCEPT, CACHE_CONTROL, LOCATION};
use http::{HeaderValue, Method, Response, StatusCode};
use serde::{Deserialize, Serialize};
use tonic::Code;

use super::failure::{Failure, Result, empty};
use super::visit::{Audience, OPERATION, Visit};

/// Starts the paths that no service gets.
pub const PREFIX: &str = "/.conclave/";
const LIFETIME: Duration = Duration::from_secs(12 * 3_600);
const MAX_FORM_BYTES: usize = 32 << 10;
const MAX_PATH_BYTES: usize = 2 << 10;

/// Lets one request of a login renew its token while the others wait, because a provider takes a refresh token once.
#[derive(Default)]
pub struct Renewals(parking_lot::Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>);

#[derive(Serialize, Deserialize)]
struct Login {
    credential: String,
    renewal: Option<provider::Renewal>,
    end_seconds: u64,
}

/// Answers the paths below [`PREFIX`].
pub async fn answer(visit: &Visit, body: Body) -> Result<Response<Body>> {
    visit.account.request(OPERATION).map_err(refusal)?;
    let query = |name| web::query(&visit.head.uri, name).unwrap_or_default();
    match (&visit.head.method, &visit.path[PREFIX.len()..]) {
        (&Method::GET, "login") => Ok(page::show(visit, StatusCode::OK, "", &query("next")).await),
        (&Method::POST, "login") => Box::pin(by_form(visit, body)).await,
        (&Method::GET, "provider") => Box::pin(provider::begin(visit, &query("name"), own_path(&query("next")))).await,
        (&Method::GET, "return") => {
            let (login, next) = Box::pin(provider::finish(visit, &query("ticket"))).await?;
            Box::pin(start(visit, login, &next)).await
        }
        (&Method::GET | &Method::POST, "logout") => {
            slot(visit, &cookies::get(visit, cookies::LOGIN).unwrap_or_default()).take().await?;
            Ok(cookies::set(visit, redirect("/"), cookies::LOGIN, "", Duration::ZERO))
        }
        _ => Err(Failure::new(StatusCode::NOT_FOUND, "the paths below /.conclave are login and logout")),
    }
}

/// Returns the member behind the request's cookie. Otherwise a browser gets the form, and a program `refused`.
pub async fn member(visit: &Visit, audience: Audience, refused: Failure) -> Result<Caller> {
    let (refused, problem) = match caller(visit).await? {
        None => (refused, ""),
        Some(_) if audience != Audience::MembersOnOtherSite && is_from_other_site(visit) => {
            return Err(web::Refusal::OtherOrigin.into());
        }
        Some(caller) => match visit.as_member(caller).await {
            Err(refused) if refused.status == StatusCode::FORBIDDEN => (refused, page::NO_ACCESS),
            member => return member,
        },
    };
    let head = &visit.head;
    let wants_page =
        head.headers.get(ACCEPT).and_then(|types| types.to_str().ok()).is_some_and(|types| types.contains("text/html"));
    if head.method != Method::GET || !wants_page {
        return Err(refused);
    }
    let page =
        page::show(visit, refused.status, problem, head.uri.path_and_query().map_or("/", |path| path.as_str())).await;
    Err(refused.shown_as(page))
}

/// Routes of other tenants share this one's parent domain, so `SameSite` does not keep their pages out. Links may lead here.
fn is_from_other_site(Visit { head, .. }: &Visit) -> bool {
    let header = |name: &str| head.headers.get(name).map_or(&b""[..], HeaderValue::as_bytes);
    match header("sec-fetch-site") {
        b"" => web::check_origin(head).is_err(),
        b"same-origin" | b"none" => false,
        _ => head.method != Method::GET || header("sec-fetch-dest") != b"document",
    }
}

async fn by_form(visit: &Visit, body: Body) -> Result<Response<Body>> {
    let form = web::read_body(body, MAX_FORM_BYTES).await?;
    let field = |name: &str| form_urlencoded::parse(&form).find(|(key, _)| key == name).unwrap_or_default().1;
    let credential = conclave_types::text::trim_invisible(&field("token")).to_owned();
    if verify(visit, &credential).await?.is_some_and(|caller| caller.room.is_none()) {
        return Ok(page::show(visit, StatusCode::FORBIDDEN, page::TOO_WIDE, &field("next")).await);
    }
    start(visit, Login { credential, renewal: None, end_seconds: 0 }, &field("next")).await
}

async fn start(visit: &Visit, login: Login, next: &str) -> Result<Response<Body>> {
    let Some(caller) = verify(visit, &login.credential).await? else {
        return Ok(page::show(visit, StatusCode::FORBIDDEN, page::INVALID, next).await);
    };
    if let Err(refused) = visit.as_member(caller).await {
        let is_foreign = refused.status == StatusCode::FORBIDDEN;
        return if is_foreign {
            Ok(page::show(visit, StatusCode::FORBIDDEN, page::NO_ACCESS, next).await)
        } else {
            Err(refused)
        };
    }
    let cookie = new_secret()?;
    let end_seconds = visit.shared.edge.now_seconds() + LIFETIME.as_secs();
    slot(visit, &cookie).write(&Login { end_seconds, ..login }, LIFETIME).await?;
    Ok(cookies::set(visit, redirect(own_path(next)), cookies::LOGIN, &cookie, LIFETIME))
}

async fn caller(visit: &Visit) -> Result<Option<Caller>> {
    let Some(cookie) = cookies::get(visit, cookies::LOGIN) else { return Ok(None) };
    let slot = slot(visit, &cookie);
    let Some((login, revision)) = slot.read().await? else { return Ok(None) };
    let caller = verify(visit, &login.credential).await?;
    if caller.is_some() || login.renewal.is_none() {
        return Ok(caller);
    }
    let _turn = visit.shared.renewals.of(cookie).lock_owned().await;
    if slot.read().await?.is_some_and(|(_, current)| current == revision) {
        let left = Duration::from_secs(login.end_seconds.saturating_sub(visit.shared.edge.now_seconds()).max(1));
        if let Some(renewed) = Box::pin(provider::renew(login)).await {
            slot.replace(revision, &renewed, left).await?;
        }
    }
    let Some((login, _)) = slot.read().await? else { return Ok(None) };
    verify(visit, &login.credential).await
}

async fn verify(visit: &Visit, credential: &str) -> Result<Option<Caller>> {
    match Box::pin(visit.shared.edge.authenticate(credential)).await {
        Err(error) if matches!(error.code, Code::Unauthenticated | Code::InvalidArgument | Code::PermissionDenied) => {
            Ok(None)
        }
        caller => Ok(Some(caller?)),
    }
}

impl Renewals {
    fn of(&self, cookie: String) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.0.lock();
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        turns.entry(cookie).or_default().clone()
    }
}

fn slot(Visit { shared, owner, route, .. }: &Visit, cookie: &str) -> Slot<Login> {
    Slot::new(&shared.edge, &owner.project, &format!("/site {} {} {cookie}", route.domain, route.room_uid))
}

/// Returns `/` for a text that could lead a browser to another site.
fn own_path(text: &str) -> &str {
    let is_plain = text.len() <= MAX_PATH_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if is_plain && text.starts_with('/') && !text.starts_with("//") { text } else { "/" }
}

fn redirect(location: &str) -> Response<Body> {
    let mut response = empty(StatusCode::SEE_OTHER);
    response.headers_mut().extend(HeaderValue::from_str(location).map(|location| (LOCATION, location)));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

fn encode(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}
