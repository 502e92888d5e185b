//! The proxy's own errors, in a form that the SDKs of both providers read.

use conclave_client::ClientError;
use conclave_edge::budget::Exceeded;
use conclave_edge::{Body, web};
use http::{HeaderValue, Response, StatusCode};
use serde_json::{Value, json};
use tonic::Code;

/// Repeats the message, because WebSocket clients cannot read the body of a refused handshake.
const MESSAGE_HEADER: &str = "x-error-message";
const MAX_HEADER_CHARACTERS: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub status: StatusCode,
    pub message: String,
}

impl Failure {
    pub fn new(status: StatusCode, message: impl Into<String>) -> Failure {
        Failure { status, message: message.into() }
    }

    pub fn invalid(message: impl Into<String>) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, message)
    }

    /// Returns an error whose subject is the provider.
    pub fn of_provider(predicate: &str) -> Failure {
        Failure::new(StatusCode::BAD_GATEWAY, format!("the model provider {predicate}"))
    }

    /// Quotes a provider's answer where its status and body cannot be passed on.
    pub fn answered(status: StatusCode, text: &str) -> Failure {
        let failure = Failure::of_provider(&format!("answered {status}: {text}"));
        if status.is_client_error() { Failure { status, ..failure } } else { failure }
    }

    pub fn stopping() -> Failure {
        Failure::new(StatusCode::SERVICE_UNAVAILABLE, "the gateway stops: send the request again")
    }

    pub fn broke_off() -> Failure {
        Failure::of_provider("broke off: send the request again")
    }

    pub fn answer_too_large(limit_bytes: usize) -> Failure {
        Failure::of_provider(&format!("sent more than {limit_bytes} bytes at once: ask for less"))
    }

    pub fn memory_used(holder: Exceeded) -> Failure {
        let message = format!(
            "the answer exceeds the {holder}'s share of the memory of a gateway (gateway.memory_mib): ask for less at once"
        );
        Failure::new(StatusCode::TOO_MANY_REQUESTS, message)
    }

    /// Returns the body of a response, which is also an event of a stream.
    pub fn json(&self) -> Value {
        let kind = match self.status.as_u16() {
            401 => "authentication_error",
            403 => "permission_error",
            404 => "not_found_error",
            429 => "rate_limit_error",
            500.. => "api_error",
            _ => "invalid_request_error",
        };
        let error = json!({"type": kind, "message": self.message});
        json!({"type": "error", "status": self.status.as_u16(), "message": self.message, "error": error})
    }

    pub fn response(&self) -> Response<Body> {
        let mut response = web::json(self.status, &self.json());
        let printable = self.message.chars().filter(|character| matches!(character, ' '..='~'));
        if let Ok(message) = HeaderValue::try_from(printable.take(MAX_HEADER_CHARACTERS).collect::<String>()) {
            response.headers_mut().insert(MESSAGE_HEADER, message);
        }
        response
    }
}

/// Converts the failure to admit a caller.
impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let status = match error.code {
            Code::Unauthenticated | Code::InvalidArgument => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure::new(status, error.message)
    }
}
