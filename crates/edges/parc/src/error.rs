//! Refusals in parc's form: a status, and an object with the member `error`. Clients match on that member's text.

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use serde_json::{Value, json};
use tonic::Code;

pub type Result<T = Value> = std::result::Result<T, Error>;

#[derive(Debug, Clone, PartialEq)]
pub struct Error {
    pub status: u16,
    pub body: Value,
}

impl Error {
    pub fn new(status: u16, error: &str) -> Error {
        Error { status, body: json!({"error": error}) }
    }

    /// Adds a member to the body.
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Error {
        self.body[name] = value.into();
        self
    }

    pub fn message(self, text: impl Into<String>) -> Error {
        self.with("message", text.into())
    }

    pub fn is(&self, error: &str) -> bool {
        self.body["error"] == error
    }

    /// `rule` continues a sentence that begins with the field's name.
    pub fn invalid(field: &str, rule: &str) -> Error {
        Error::new(400, "invalid_field").with("field", field).message(format!("{field} {rule}"))
    }

    pub fn too_large(field: &str, limit: usize, unit: &str) -> Error {
        let message = format!("{field} exceeds the limit of {limit} {unit}; make it smaller or split it");
        Error::new(413, "too_large").with("field", field).with("limit", limit).message(message)
    }

    pub fn cel(detail: String) -> Error {
        Error::new(400, "cel_error").with("detail", detail)
    }

    pub fn room_not_found() -> Error {
        Error::new(404, "room not found")
    }

    pub fn authentication_required() -> Error {
        Error::new(401, "authentication_required").message("send the header Authorization: Bearer TOKEN")
    }

    pub fn invalid_token() -> Error {
        Error::new(401, "invalid_token").message("the token is not one of this room, or was replaced")
    }

    pub fn unavailable(reason: &str) -> Error {
        Error::new(503, "unavailable").message(reason).with("retry_after", 1)
    }

    /// Reports a failed write. Unless the cluster refused it, it may have taken effect.
    pub fn of_write(error: ClientError) -> Error {
        let is_unknown = matches!(error.reason, None | Some(ErrorReason::OutcomeUnknown));
        let message = format!("{}; read the room to learn whether the write took effect", error.message);
        match Error::from(error) {
            Error { status: 503, .. } if is_unknown => Error::new(503, "outcome_unknown").message(message),
            refusal => refusal,
        }
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        let refusal = match (error.reason, error.code) {
            (Some(ErrorReason::RoomNotFound), _) => return Error::room_not_found(),
            (Some(ErrorReason::TooLarge), _) => Error::new(413, "too_large"),
            (Some(ErrorReason::RateLimited), _) => Error::new(429, "rate_limited").with("retry_after", 1),
            (Some(ErrorReason::QuotaExceeded), _) => Error::new(429, "quota_exceeded"),
            (Some(ErrorReason::StateFull | ErrorReason::RoomKeyLimit), _) => Error::new(409, "room_full"),
            (_, Code::InvalidArgument) => Error::new(400, "invalid_field"),
            _ => return Error::unavailable(&error.message),
        };
        refusal.message(error.message)
    }
}
