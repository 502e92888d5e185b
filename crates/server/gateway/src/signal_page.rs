//! Serves the page of a signed link that gives a signal to a job.
//!
//! Mail scanners follow links, so GET and HEAD only show a button. The button posts to the same URL.

use std::convert::Infallible;
use std::sync::Arc;

use conclave_proto::items::is_json;
use conclave_proto::methods::Call as _;
use conclave_proto::status::reason_of;
use conclave_proto::v1::{ErrorReason, JobValue, SignalJobRequest};
use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::{ServiceBuilder, ServiceExt, service_fn};

use crate::auth::Authority;
use crate::core::Core;
use crate::frames::framed;
use crate::mounts::HttpService;
use crate::{entrance, wire};

pub const PATH: &str = "/signal";
const HEAD: &str = include_str!("signal_page.html");
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'";

/// The content of a response.
enum Page {
    Confirm(SignalJobRequest),
    Sent(SignalJobRequest),
    Used,
    Ended,
    Expired,
    Withdrawn,
    Invalid,
    /// The signal may or may not have been stored.
    Unavailable,
    WrongMethod,
}

pub fn service(core: &Arc<Core>, authority: &Arc<Authority>) -> HttpService {
    let shared = (core.clone(), authority.clone());
    let pages = service_fn(move |head: Parts| {
        let (core, authority) = shared.clone();
        async move { Ok::<_, Infallible>(answer(core, &authority, &head).await.unwrap_or_else(Page::of_refusal)) }
    });
    let pages = ServiceBuilder::new().load_shed().concurrency_limit(core.places.max_unverified_calls()).service(pages);
    HttpService::new(service_fn(move |request: Request<Body>| {
        // Over HTTP/2, the server does not leave out the body by itself.
        let is_head = request.method() == Method::HEAD;
        let page = pages.clone().oneshot(request.into_parts().0);
        async move {
            let response = page.await.unwrap_or(Page::Unavailable).into_response();
            Ok(response.map(|html| if is_head { Body::empty() } else { Body::new(html) }))
        }
    }))
}

async fn answer(core: Arc<Core>, authority: &Arc<Authority>, head: &Parts) -> Result<Page, Status> {
    if ![Method::GET, Method::HEAD, Method::POST].contains(&head.method) {
        return Ok(Page::WrongMethod);
    }
    let path = SignalJobRequest::METHOD.path;
    let mut query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let signature = query.find(|(name, _)| name == "signature").unwrap_or_default().1;
    let verified = authority.authenticate_signal_url(&signature).await;
    let (caller, mut signal) = verified.inspect_err(|error| core.metering.meter().unauthenticated(path, error))?;
    if head.method != Method::POST {
        return Ok(Page::Confirm(signal));
    }
    // The id lets the gateway repeat the call after a change of leader.
    signal.request_id = format!("link-{:x}-{:x}", core.jitter.number(), core.clock.wall().0);
    let mut call = wire::request(path, wire::single(framed(&signal)));
    call.extensions_mut().insert(caller);
    let response = entrance::handle(core, authority, call).await.response().await;
    match wire::status_of(response.headers()) {
        Some(status) if status.code() != Code::Ok => Err(status),
        _ => Ok(Page::Sent(signal)),
    }
}

impl Page {
    fn of_refusal(status: Status) -> Page {
        match reason_of(&status) {
            Some(ErrorReason::RecordExists) => Page::Used,
            Some(ErrorReason::JobEnded | ErrorReason::JobNotFound | ErrorReason::QueueNotFound) => Page::Ended,
            Some(ErrorReason::TokenExpired) => Page::Expired,
            Some(ErrorReason::TokenRevoked | ErrorReason::RoomNotFound | ErrorReason::ScopeMissing) => Page::Withdrawn,
            Some(ErrorReason::TokenInvalid) => Page::Invalid,
            _ => Page::Unavailable,
        }
    }

    fn into_response(self) -> Response<String> {
        let (status, title, advice) = self.wording();
        let details = match &self {
            Page::Confirm(signal) => describe(signal) + "<form method=\"post\"><button>Confirm</button></form>\n",
            Page::Sent(signal) => describe(signal),
            _ => String::new(),
        };
        let html = format!("{HEAD}<title>{title}</title>\n<h1>{title}</h1>\n<p>{advice}</p>\n{details}");
        let length = HeaderValue::from(html.len());
        let mut response = Response::new(html);
        response.headers_mut().insert(CONTENT_LENGTH, length);
        *response.status_mut() = status;
        // The URL is a secret, so it must reach no cache and no `Referer` header.
        for (name, value) in [
            (CONTENT_TYPE, "text/html; charset=utf-8"),
            (CACHE_CONTROL, "no-store"),
            (REFERRER_POLICY, "no-referrer"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (ALLOW, "GET, HEAD, POST"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }

    /// Returns the status, the title and the advice. The reader is a person who does not know Conclave.
    fn wording(&self) -> (StatusCode, &'static str, &'static str) {
        match self {
            Page::Confirm(_) => {
                (StatusCode::OK, "Confirm your answer", "Only the first answer to this request counts.")
            }
            Page::Sent(_) => (StatusCode::OK, "Your answer was sent", "You can close this page."),
            Page::Used => (
                StatusCode::CONFLICT,
                "This request was already answered",
                "The first answer counts, and nothing has changed.",
            ),
            Page::Ended => (StatusCode::GONE, "This request has ended", "It no longer takes an answer."),
            Page::Expired => (StatusCode::GONE, "This link has expired", "Ask its sender for a new one."),
            Page::Withdrawn => (StatusCode::GONE, "This link was withdrawn", "Ask its sender for a new one."),
            Page::Invalid => {
                (StatusCode::BAD_REQUEST, "This link is not valid", "Check that you have copied the whole link.")
            }
            Page::Unavailable => (
                StatusCode::SERVICE_UNAVAILABLE,
                "Please try again",
                "Reload this page in a moment. Your answer cannot count twice.",
            ),
            Page::WrongMethod => {
                (StatusCode::METHOD_NOT_ALLOWED, "Open this link in a browser", "It takes only GET, HEAD and POST.")
            }
        }
    }
}

fn describe(signal: &SignalJobRequest) -> String {
    let row = |label: &str, text: &str| format!("<dt>{label}</dt><dd>{}</dd>", escape(text));
    let answer = signal.value.as_ref().map(|value| row("Answer", &text_of(value))).unwrap_or_default();
    format!("<dl>{}{answer}</dl>\n", row("Request", &signal.signal))
}

/// Returns the value as its signer wrote it, but a JSON string without its quotes.
fn text_of(value: &JobValue) -> String {
    let string = is_json(&value.content_type).then(|| serde_json::from_slice(&value.data).ok()).flatten();
    let text = string.or_else(|| String::from_utf8(value.data.to_vec()).ok());
    text.unwrap_or_else(|| format!("{} bytes of data", value.data.len()))
}

/// Escapes text for the content of an element.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
