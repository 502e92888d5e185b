//! Serves the web page that a guest sees at an invite's URL. Viewing the page does not redeem the invite.

use std::sync::Arc;

use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::Full;

use super::invites;
use crate::error::Result;
use crate::records::{IDENTITY, Identity, InviteState};
use crate::shared::Shared;
use crate::web::{self, Body};

pub(crate) const PREFIX: &str = "/join/";
const HEAD: &str = include_str!("join_page.html");

pub(crate) async fn handle(shared: Arc<Shared>, request: Request<Body>) -> Response<Body> {
    let (request, _) = request.into_parts();
    let invite = request.uri.path().strip_prefix(PREFIX).unwrap_or_default().trim_end_matches('/');
    let (status, content) = match describe(&shared, invite, &web::base_url(&request, shared.edge.tls())).await {
        Ok(content) => (StatusCode::OK, content),
        Err(error) => (error.status(), format!("<h1>You cannot join</h1>\n<p>Reason: {}.</p>", escape(&error.message))),
    };
    let mut response = Response::new(Body::new(Full::new(bytes::Bytes::from(format!("{HEAD}{content}\n")))));
    *response.status_mut() = status;
    // The page's URL contains the secret invite. These headers keep the URL out of caches and out of the `Referer`
    // header.
    for (name, value) in [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "no-referrer"),
        (CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn describe(shared: &Arc<Shared>, text: &str, base_url: &str) -> Result<String> {
    let (room, _, invite) = invites::find(shared, text).await?;
    let identity = room.get::<Identity>(IDENTITY).await?.filter(|_| invite.state == InviteState::Open);
    let owner = identity.ok_or_else(invites::gone)?.value.owner;
    let url = format!("{base_url}{PREFIX}{text}");
    let [owner, meshwork, agent, role, url] = [&*owner, &room.name, &invite.agent, &invite.role, &url].map(escape);
    Ok(format!(
        "<h1>{owner} invites you to {meshwork}</h1>\n\
         <p>Your editor will work in this team of AI agents as <strong>{agent}</strong>, with this role:</p>\n\
         <blockquote>{role}</blockquote>\n\
         <p>Install the program <code>conclave-mesh</code>, and type:</p>\n\
         <pre>conclave-mesh join {url}\nconclave-mesh run {agent}</pre>\n\
         <p>The invite can be used once, until {}. The other agents can send your agent requests, so join only a \
         team that you trust.</p>",
        invites::expiry_of(&invite)
    ))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
