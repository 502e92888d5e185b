//! Signs and sends one request. No other module of this crate calls a server.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use conclave_edge::Edge;
use conclave_edge::outgoing::{Outgoing, OutgoingError};
use conclave_proto::v1::WebhookAttempt;
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid, time_of};
use http::header::{AUTHORIZATION, CONTENT_TYPE, RETRY_AFTER};
use http::{Request, Uri};
use http_body_util::BodyExt;
use tokio::time::{Instant, timeout_at};

use super::credentials::Credentials;
use super::meshagent;
use crate::secrets::Form;
use crate::standard;

pub const MAX_URL_BYTES: usize = 2 << 10;
/// Length of the start of a refusal's body that is recorded. The rest of an answer is never read.
const EXCERPT_BYTES: usize = 256;
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60 * 60);

/// The convention for bodies and signatures.
#[derive(Clone, Copy)]
pub enum Format {
    Standard,
    MeshAgent,
}

pub struct Post {
    pub url: String,
    pub id: String,
    pub body: String,
    pub format: Format,
    pub credentials: Credentials,
}

/// The result of a request.
pub struct Answer {
    pub attempt: WebhookAttempt,
    /// The pause that the receiver asks for, or zero.
    pub retry_after: Duration,
}

impl Format {
    pub fn secret_form(self) -> Form {
        match self {
            Format::Standard => Form::Standard,
            Format::MeshAgent => Form::Text,
        }
    }
}

impl Post {
    /// Fails only if nothing was sent for a reason in the cluster, such as a hold on its effects.
    pub async fn send(self, edge: &Edge, limit: Duration) -> Result<Answer> {
        Box::pin(edge.require_effects()).await?;
        let start_ms = edge.now_ms();
        let started = Instant::now();
        let mut answer = match self.request(start_ms) {
            Some(request) => Box::pin(exchange(edge.outgoing(), request, edge.now(), limit)).await,
            None => Answer::failure("the URL or the secret is invalid: update the webhook"),
        };
        answer.attempt.start_time = Some(time_of(start_ms));
        answer.attempt.duration = started.elapsed().try_into().ok();
        Ok(answer)
    }

    fn request(self, now_ms: u64) -> Option<Request<Bytes>> {
        let Post { url, id, body, format, credentials: Credentials { secrets, authorization } } = self;
        let timestamp = (now_ms / 1_000).to_string();
        let request = Request::post(url).header(CONTENT_TYPE, "application/json");
        let request = request.header(standard::ID, &id).header(standard::TIMESTAMP, &timestamp);
        let request = authorization.into_iter().fold(request, |request, header| request.header(AUTHORIZATION, header));
        let request = match (secrets.first(), format) {
            (None, _) => request,
            (Some(_), Format::Standard) => {
                let sign = |secret: &String| {
                    Some(standard::sign(&standard::key_of(secret)?, &id, &timestamp, body.as_bytes()))
                };
                request.header(standard::SIGNATURE, secrets.iter().map(sign).collect::<Option<Vec<_>>>()?.join(" "))
            }
            (Some(secret), Format::MeshAgent) => {
                request.header(meshagent::SIGNATURE, meshagent::sign(secret, body.as_bytes())?)
            }
        };
        request.body(body.into()).ok()
    }
}

impl Answer {
    /// Returns the failure of an attempt that makes no request.
    pub fn unsent(edge: &Edge, error: &str) -> Answer {
        let mut answer = Answer::failure(error);
        answer.attempt.start_time = Some(time_of(edge.now_ms()));
        answer
    }

    fn failure(error: impl ToString) -> Answer {
        let attempt = WebhookAttempt { error: error.to_string(), ..Default::default() };
        Answer { attempt, retry_after: Duration::ZERO }
    }
}

/// Refuses a URL that no request could reach. The addresses of a name are checked at each request.
pub fn check_url(edge: &Edge, field: &str, url: &str) -> Result<()> {
    check_size(field, MAX_URL_BYTES, url.len())?;
    let parsed = url.parse::<Uri>().map_err(|_| OutgoingError::UrlInvalid);
    parsed.and_then(|url| edge.outgoing().check(&url)).map_err(|error| invalid(field, &format!("is refused: {error}")))
}

/// Does not use `Outgoing::send`, whose shared budget a few receivers that hang could use up.
async fn exchange(outgoing: &Outgoing, request: Request<Bytes>, now: SystemTime, limit: Duration) -> Answer {
    let deadline = Instant::now() + limit;
    let (head, mut body) = match timeout_at(deadline, outgoing.open(request)).await {
        Ok(Ok(response)) => response.into_parts(),
        Ok(Err(error)) => return Answer::failure(error),
        Err(_) => return Answer::failure(OutgoingError::Timeout(limit)),
    };
    let mut attempt = WebhookAttempt { status: head.status.as_u16().into(), ..Default::default() };
    if !head.status.is_success() {
        let frame = timeout_at(deadline, body.frame()).await.ok().flatten();
        let mut excerpt: Bytes = frame.and_then(|frame| frame.ok()?.into_data().ok()).unwrap_or_default();
        excerpt.truncate(EXCERPT_BYTES);
        attempt.error = format!("the server answered {}: {:?}", attempt.status, String::from_utf8_lossy(&excerpt));
    }
    let retry_after = head.headers.get(RETRY_AFTER).and_then(|value| wait_of(value.to_str().ok()?, now));
    Answer { attempt, retry_after: retry_after.unwrap_or_default().min(MAX_RETRY_AFTER) }
}

/// Reads a `Retry-After`, which is a number of seconds or a date.
fn wait_of(value: &str, now: SystemTime) -> Option<Duration> {
    value
        .parse()
        .ok()
        .map(Duration::from_secs)
        .or_else(|| httpdate::parse_http_date(value).ok()?.duration_since(now).ok())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn request(url: String, secret: Option<String>) -> Request<Bytes> {
        let credentials = Credentials { secrets: Vec::from_iter(secret), authorization: None };
        let post =
            Post { url, id: "msg_1".into(), body: r#"{"a":"ü"}"#.into(), format: Format::Standard, credentials };
        #[expect(clippy::disallowed_methods, reason = "the reference library compares with the machine's clock")]
        let now = std::time::UNIX_EPOCH.elapsed().unwrap();
        post.request(now.as_millis() as u64).unwrap()
    }

    #[test]
    fn reference_library_accepts_the_signature_only_for_the_signed_body() {
        let secret = crate::secrets::choose(String::new(), Form::Standard).unwrap();
        let reference = standardwebhooks::Webhook::new(&secret).unwrap();
        let request = request("/".into(), Some(secret));
        reference.verify(request.body(), request.headers()).unwrap();
        assert!(reference.verify(b"{}", request.headers()).is_err());
    }

    #[tokio::test]
    async fn forbidden_address_and_silent_server_are_failed_attempts() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", silent.local_addr().unwrap());
        let guarded = Outgoing::new(Default::default());
        for (outgoing, words) in [(guarded, "outgoing_allow"), (Outgoing::unrestricted(), "did not answer")] {
            let answer = Box::pin(exchange(
                &outgoing,
                request(url.clone(), None),
                SystemTime::UNIX_EPOCH,
                Duration::from_millis(20),
            ))
            .await;
            assert!(answer.attempt.error.contains(words), "{}", answer.attempt.error);
        }
    }

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(5);
        let values = ["20", "Thu, 01 Jan 1970 00:00:25 GMT", "Thu, 01 Jan 1970 00:00:01 GMT", "soon"];
        assert_eq!(
            values.map(|value| wait_of(value, now).map(|wait| wait.as_secs())),
            [Some(20), Some(20), None, None]
        );
    }
}
