//! Verifies the senders that the annotation of a route or a port can name.

use std::collections::BTreeSet;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use conclave_edge::web;
use http::Method;
use ring::digest::{SHA256, digest};
use ring::hmac::{HMAC_SHA1_FOR_LEGACY_USE_ONLY, HMAC_SHA256, Key};

use super::{MISMATCH, Request, Result, Verified, check, check_is_secret, hex_signatures};

impl Request<'_> {
    /// `origin` is the scheme and the host that the sender has called.
    pub fn verify_named(&self, sender: &str, secret: &str, origin: &str) -> Result<Verified> {
        let key = &Key::new(HMAC_SHA256, secret.as_bytes());
        let is_secret = |text: &str| check_is_secret(key, secret, text);
        match sender {
            _ if secret.is_empty() => Err(MISMATCH),
            "whatsapp" if self.head.method == Method::GET => {
                let [token, challenge] = ["hub.verify_token", "hub.challenge"]
                    .map(|name| web::query(&self.head.uri, name).unwrap_or_default());
                return is_secret(&token).map(|()| Verified::Challenge(challenge));
            }
            "github" | "whatsapp" => return self.github(key),
            "slack" => return self.slack(key),
            "stripe" => return self.stripe(key),
            "shopify" => self.check_base64("x-shopify-hmac-sha256", key, self.body),
            "telegram" => is_secret(self.header("x-telegram-bot-api-secret-token")?),
            "twilio" => self.twilio(secret, origin),
            "sentry" => {
                let signature = self.header("sentry-hook-signature").or(self.header("x-servicehook-signature"))?;
                check(key, self.body, &hex_signatures(signature, ""))
            }
            "zendesk" => {
                let time = self.header("x-zendesk-webhook-signature-timestamp")?;
                self.check_base64("x-zendesk-webhook-signature", key, &[time.as_bytes(), self.body].concat())
            }
            // Data Cloud signs with the key's text, and Marketing Cloud with the bytes that it encodes.
            "salesforce" => self.check_base64("x-signature", key, self.body).or_else(|_| {
                let decoded = BASE64_STANDARD.decode(secret).map_err(|_| MISMATCH)?;
                self.check_base64("x-sfmc-ens-signature", &Key::new(HMAC_SHA256, &decoded), self.body)
            }),
            _ => Err("this gateway does not know the kind of sender: correct the annotation"),
        }
        .map(|()| Verified::Event(None))
    }

    /// Twilio signs the URL with the sorted fields of a form. Any other body has its hash in the URL.
    fn twilio(&self, secret: &str, origin: &str) -> Result<()> {
        let mut content = format!("{origin}{}", self.head.uri.path_and_query().ok_or(MISMATCH)?);
        match web::query(&self.head.uri, "bodySHA256") {
            Some(hash) if hash != hex::encode(digest(&SHA256, self.body)) => return Err(MISMATCH),
            Some(_) => {}
            None => content
                .extend(BTreeSet::from_iter(form_urlencoded::parse(self.body)).into_iter().flat_map(<[_; 2]>::from)),
        }
        self.check_base64(
            "x-twilio-signature",
            &Key::new(HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes()),
            content.as_bytes(),
        )
    }

    fn check_base64(&self, header: &str, key: &Key, content: &[u8]) -> Result<()> {
        check(key, content, &[BASE64_STANDARD.decode(self.header(header)?).map_err(|_| MISMATCH)?])
    }
}
