//! Applies this edge's limits and error format to [`conclave_edge::web`].

use bytes::Bytes;
use conclave_edge::web::{self, BODY_TIMEOUT, Refusal};
pub(crate) use conclave_edge::web::{Body, base_url, check_origin, event_stream, json, query};
use http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use serde_json::Value;

use crate::error::{Code, Error};

/// Largest request body.
pub(crate) const MAX_BODY_BYTES: usize = 1 << 20;

/// Builds the response `{error, message, …details}` with the status of the error.
pub(crate) fn error(error: &Error) -> Response<Body> {
    let mut response = json(error.status(), &Value::Object(error.to_json()));
    let (name, value) = match error.status() {
        // Put only the parameter `realm` into the `WWW-Authenticate` header. Any further parameter makes editors start
        // an OAuth login, which Conclave does not offer.
        StatusCode::UNAUTHORIZED => (WWW_AUTHENTICATE, r#"Bearer realm="conclave""#),
        StatusCode::SERVICE_UNAVAILABLE => (RETRY_AFTER, "1"),
        _ => return response,
    };
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}

/// Returns the key from the header `Authorization: Bearer KEY`.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<String, Error> {
    web::bearer(headers)
        .map(str::to_owned)
        .ok_or_else(|| Error::new(Code::Unauthorized, "the key is missing; send it as `Authorization: Bearer KEY`"))
}

/// Reads the whole body of a request, within the limits of size and time.
pub(crate) async fn read_body(body: Body) -> Result<Bytes, Error> {
    let bytes = web::read_body(body, MAX_BODY_BYTES).await?;
    // A waiting call keeps its parsed arguments.
    conclave_edge::budget::Footprint::current().kept().of(bytes.len()).keep_until_end();
    Ok(bytes)
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        match refusal {
            Refusal::TooLarge { limit } => {
                Error::new(Code::TooLarge, "the request is larger than 1 MiB; send less").with("limit", limit)
            }
            Refusal::TooSlow => {
                Error::invalid("body", format!("must arrive within {} seconds", BODY_TIMEOUT.as_secs()))
            }
            Refusal::CutOff => Error::invalid("body", "was cut off; send the request again"),
            Refusal::NoMemory(_) => Error::new(Code::RateLimited, refusal.to_string()),
            Refusal::OtherOrigin => Error::new(Code::Forbidden, refusal.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(headers: &[(&str, &str)]) -> http::request::Parts {
        let builder = http::Request::builder().uri("/mcp");
        let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn missing_key_gets_401_and_a_bearer_challenge_without_an_error_code() {
        assert_eq!(bearer(&request(&[("authorization", "bearer  abc")]).headers).unwrap(), "abc");
        for value in ["", "Bearer", "Bearer  ", "Basic abc"] {
            let response = error(&bearer(&request(&[("authorization", value)]).headers).unwrap_err());
            assert_eq!(response.status(), 401);
            assert_eq!(response.headers()[WWW_AUTHENTICATE], r#"Bearer realm="conclave""#);
        }
    }

    #[test]
    fn unavailable_error_gets_a_retry_after_header() {
        assert_eq!(error(&Error::new(Code::Unavailable, "no leader")).headers()[RETRY_AFTER], "1");
    }
}
