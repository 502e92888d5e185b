//! Reads the token, the query and the body of a request.

use conclave_edge::Body;
use conclave_edge::web::{self, Refusal};
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::json::check_depth;
use crate::limits::MAX_BODY_BYTES;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

pub struct Request {
    pub token: Option<String>,
    pub query: Query,
    /// An object.
    pub body: Value,
}

impl Request {
    /// Reads the body as JSON, whatever its content type.
    pub async fn read(request: http::Request<Body>) -> Result<Request> {
        let token = web::bearer(request.headers()).map(str::to_owned);
        let query = Query::parse(request.uri().query().unwrap_or_default());
        let bytes = web::read_body(request.into_body(), MAX_BODY_BYTES).await.map_err(|refusal| match refusal {
            Refusal::TooLarge { limit } => Error::too_large("body", limit, "bytes"),
            busy @ Refusal::NoMemory(_) => Error::new(429, "rate_limited").message(busy.to_string()),
            other => Error::new(other.status().as_u16(), "invalid JSON").message(other.to_string()),
        })?;
        // A waiting call keeps its parsed body.
        conclave_edge::budget::Footprint::current().kept().of(bytes.len()).keep_until_end();
        let invalid = |message: String| Error::new(400, "invalid JSON").message(message);
        let body: Value = match bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&bytes).trim_ascii_end() {
            [] => json!({}),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => return Err(invalid("the body is UTF-16; send UTF-8".into())),
            text => serde_json::from_slice(text).map_err(|error| invalid(error.to_string()))?,
        };
        if !body.is_object() {
            return Err(invalid("the body must be an object".into()));
        }
        check_depth("body", &body)?;
        Ok(Request { token, query, body })
    }
}

#[derive(Debug, Clone, Default)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// Keeps an unencoded `&&` inside a condition. Cutting there would silently wait for half of the condition.
    fn parse(query: &str) -> Query {
        let starts_parameter = |text: &str| {
            let (name, value) = text.split_once('=').unwrap_or_default();
            !name.is_empty()
                && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
                && !value.starts_with('=')
        };
        let mut encoded = String::new();
        for (index, part) in query.trim_matches('&').split("&&").enumerate() {
            if index > 0 {
                encoded.push_str(if starts_parameter(part) { "&" } else { "%26%26" });
            }
            encoded.push_str(part);
        }
        Query(form_urlencoded::parse(encoded.as_bytes()).into_owned().collect())
    }

    /// Returns a parameter unless it is absent or empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, value)| key == name && !value.is_empty()).map(|(_, value)| value.as_str())
    }

    pub fn is_set(&self, name: &str) -> bool {
        self.text(name) == Some("true")
    }

    pub fn number(&self, name: &str) -> Result<Option<u64>> {
        let parse =
            |text: &str| text.trim().parse().map_err(|_| Error::invalid(name, "must be a whole number, 0 or more"));
        self.text(name).map(parse).transpose()
    }

    pub fn limit(&self, name: &str, default: usize, max: usize) -> Result<usize> {
        Ok(self.number(name)?.map_or(default, |limit| limit.min(max as u64) as usize))
    }

    /// Splits a parameter at its commas, and drops repeated words.
    pub fn words(&self, name: &str) -> Option<Vec<String>> {
        let mut seen = std::collections::HashSet::new();
        Some(self.text(name)?.split(',').map(str::trim).filter(|word| seen.insert(*word)).map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unencoded_conjunction_stays_in_the_condition() {
        let query = Query::parse("condition=a.b%3E0&&self==%22x%22&&views.go&&timeout=5&include=views&&");
        assert_eq!(query.text("condition"), Some("a.b>0&&self==\"x\"&&views.go"));
        assert_eq!([query.text("timeout"), query.text("include")], [Some("5"), Some("views")]);
    }
}
