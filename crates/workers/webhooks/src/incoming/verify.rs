//! Checks that a request comes from the holder of a secret, and finds the id that its repeats share. Does no I/O.

mod named;
#[cfg(test)]
mod tests;

use conclave_edge::web;
use conclave_proto::v1::incoming_webhook_settings::Sender;
use http::Method;
use http::request::Parts;
use ring::hmac;
use serde_json::Value;

use crate::standard;

/// Maximum distance between a signed time and the gateway's clock.
const TOLERANCE_SECONDS: u64 = 5 * 60;
/// Maximum number of signatures that are tried. A sender has several while it changes its secret.
const MAX_SIGNATURES: usize = 8;
const MISMATCH: &str = "the signature or token is missing or wrong: check the secret and the kind of sender";
const OUTDATED: &str = "the signed time is more than 5 minutes from now: check the sender's clock";

/// The error says what the sender must correct.
type Result<T> = std::result::Result<T, &'static str>;

/// The content of a genuine request.
#[derive(Debug, PartialEq, Eq)]
pub enum Verified {
    /// An event, with its id if it has one.
    Event(Option<String>),
    /// The sender tests the URL, and expects this text back.
    Challenge(String),
}

pub struct Request<'a> {
    pub head: &'a Parts,
    pub body: &'a [u8],
    pub now_seconds: u64,
}

impl Request<'_> {
    pub fn verify(&self, sender: Sender, secret: &str) -> Result<Verified> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        match sender {
            Sender::Standard => self.standard(&standard::key_of(secret).ok_or(MISMATCH)?),
            Sender::Github => self.github(&key),
            Sender::Stripe => self.stripe(&key),
            Sender::Slack => self.slack(&key),
            Sender::Bearer => self.bearer(&key, secret),
            Sender::Meta => self.meta(&key),
            Sender::MicrosoftGraph => self.microsoft_graph(&key, secret),
            Sender::Unspecified => Err("this gateway does not know the kind of sender: upgrade it"),
        }
    }

    fn standard(&self, key: &hmac::Key) -> Result<Verified> {
        // Svix, which sends for many services, has its own names for the same headers.
        let header = |name: &str| self.header(name).or_else(|_| self.header(&name.replace("webhook", "svix")));
        let id = header(standard::ID)?;
        let time = header(standard::TIMESTAMP)?;
        let signatures = standard::signatures(header(standard::SIGNATURE)?);
        check(key, &standard::signed_content(id, time, self.body), &signatures)?;
        self.check_time(time)?;
        Ok(Verified::Event(Some(id.into())))
    }

    fn github(&self, key: &hmac::Key) -> Result<Verified> {
        let header = self.header("x-hub-signature-256")?;
        check(key, self.body, &hex_signatures(header, "sha256="))?;
        Ok(Verified::Event(Some(self.header("x-github-delivery").unwrap_or(header).into())))
    }

    fn stripe(&self, key: &hmac::Key) -> Result<Verified> {
        let header = self.header("stripe-signature")?;
        let time = header.split(',').find_map(|part| part.trim().strip_prefix("t=")).ok_or(MISMATCH)?;
        check(key, &[format!("{time}.").as_bytes(), self.body].concat(), &hex_signatures(header, "v1="))?;
        self.check_time(time)?;
        Ok(Verified::Event(Some(self.json()["id"].as_str().unwrap_or(header).into())))
    }

    fn slack(&self, key: &hmac::Key) -> Result<Verified> {
        // Slack does not sign the request with which it checks the certificate.
        if self.body.split(|byte| *byte == b'&').any(|field| field == b"ssl_check=1") && !self.body.starts_with(b"{") {
            return Ok(Verified::Challenge(String::new()));
        }
        let time = self.header("x-slack-request-timestamp")?;
        let content = [format!("v0:{time}:").as_bytes(), self.body].concat();
        check(key, &content, &hex_signatures(self.header("x-slack-signature")?, "v0="))?;
        self.check_time(time)?;
        let json = self.json();
        Ok(match (json["challenge"].as_str(), json["event_id"].as_str()) {
            (Some(challenge), _) if json["type"] == "url_verification" => Verified::Challenge(challenge.into()),
            (_, Some(id)) => Verified::Event(Some(id.into())),
            // Commands and interactions have no id.
            _ => Verified::Event(Some(hex::encode(ring::digest::digest(&ring::digest::SHA256, &content)))),
        })
    }

    fn bearer(&self, key: &hmac::Key, secret: &str) -> Result<Verified> {
        let token = web::bearer(&self.head.headers).map(str::to_owned).or_else(|| web::query(&self.head.uri, "token"));
        check_is_secret(key, secret, &token.ok_or(MISMATCH)?)?;
        Ok(Verified::Event(self.header("idempotency-key").ok().map(str::to_owned)))
    }

    /// Any verify token passes, so that the app's secret need not be in a URL. Only a signed event becomes an item.
    fn meta(&self, key: &hmac::Key) -> Result<Verified> {
        if self.head.method == Method::GET {
            return web::query(&self.head.uri, "hub.challenge").map(Verified::Challenge).ok_or(MISMATCH);
        }
        self.github(key)
    }

    /// Two changes of one resource can have equal notifications, so none counts as a repeat.
    fn microsoft_graph(&self, key: &hmac::Key, secret: &str) -> Result<Verified> {
        if let Some(token) = web::query(&self.head.uri, "validationToken") {
            return Ok(Verified::Challenge(token));
        }
        let json = self.json();
        let notifications = json["value"].as_array().filter(|all| !all.is_empty()).ok_or(MISMATCH)?;
        for notification in notifications {
            check_is_secret(key, secret, notification["clientState"].as_str().ok_or(MISMATCH)?)?;
        }
        Ok(Verified::Event(None))
    }

    fn check_time(&self, seconds: &str) -> Result<()> {
        let is_recent = seconds.parse::<u64>().is_ok_and(|time| time.abs_diff(self.now_seconds) <= TOLERANCE_SECONDS);
        if is_recent { Ok(()) } else { Err(OUTDATED) }
    }

    fn header(&self, name: &str) -> Result<&str> {
        let value = self.head.headers.get(name).and_then(|value| value.to_str().ok());
        value.filter(|value| !value.is_empty()).ok_or(MISMATCH)
    }

    fn json(&self) -> Value {
        serde_json::from_slice(self.body).unwrap_or_default()
    }
}

fn check(key: &hmac::Key, content: &[u8], signatures: &[Vec<u8>]) -> Result<()> {
    let mut tried = signatures.iter().take(MAX_SIGNATURES);
    if tried.any(|signature| hmac::verify(key, content, signature).is_ok()) { Ok(()) } else { Err(MISMATCH) }
}

/// Compares the signatures of both texts, which takes a time that reveals nothing.
fn check_is_secret(key: &hmac::Key, secret: &str, text: &str) -> Result<()> {
    check(key, text.as_bytes(), &[hmac::sign(key, secret.as_bytes()).as_ref().to_vec()])
}

/// Removes the secret from a body of Microsoft Graph. With it, whoever reads the queue could forge events.
pub fn without_client_state(body: &[u8]) -> Vec<u8> {
    let mut json: Value = serde_json::from_slice(body).unwrap_or_default();
    let notifications = json.get_mut("value").and_then(Value::as_array_mut).into_iter().flatten();
    for notification in notifications.filter_map(Value::as_object_mut) {
        notification.remove("clientState");
    }
    json.to_string().into()
}

fn hex_signatures(header: &str, prefix: &str) -> Vec<Vec<u8>> {
    header.split(',').filter_map(|part| hex::decode(part.trim().strip_prefix(prefix)?).ok()).collect()
}
