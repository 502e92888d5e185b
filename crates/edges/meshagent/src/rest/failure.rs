//! Errors of HTTP requests. The command line shows the status and the body as they are.

use conclave_client::ClientError;
use conclave_edge::{Body, web};
use conclave_proto::v1::ErrorReason;
use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, Response, StatusCode};
use serde_json::json;

use crate::error::{Code, Error, quoted};

pub type Result<T> = std::result::Result<T, Failure>;

#[derive(Debug)]
pub struct Failure {
    pub status: StatusCode,
    pub text: String,
}

impl Failure {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Failure {
        Failure { status, text: text.into() }
    }

    pub fn invalid(text: impl Into<String>) -> Failure {
        Failure::new(StatusCode::BAD_REQUEST, text)
    }

    pub fn not_found(kind: &str, id: &str) -> Failure {
        Failure::new(StatusCode::NOT_FOUND, format!("the {kind} {} was not found", quoted(id)))
    }

    pub fn changed_meanwhile() -> Failure {
        Failure::new(StatusCode::CONFLICT, "another request has changed this at the same time: try again")
    }

    pub fn response(self) -> Response<Body> {
        let mut response = web::json(self.status, &json!({"error": self.text}));
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let status = match (error.reason, error.code) {
            (Some(ErrorReason::TooLarge), _) => StatusCode::BAD_REQUEST,
            (_, tonic::Code::Unauthenticated) => StatusCode::UNAUTHORIZED,
            (_, tonic::Code::ResourceExhausted) => StatusCode::TOO_MANY_REQUESTS,
            (_, tonic::Code::Internal) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => return Error::from(error).into(),
        };
        Failure::new(status, error.message)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let status = match error.code {
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound | Code::FileNotFound | Code::QueueNotFound => StatusCode::NOT_FOUND,
            Code::FileExists | Code::RecursiveRequired => StatusCode::CONFLICT,
            Code::AlreadyExists | Code::Conflict | Code::InvalidState => StatusCode::CONFLICT,
            Code::DependencyMissing => StatusCode::NOT_IMPLEMENTED,
            Code::OperationFailed => StatusCode::SERVICE_UNAVAILABLE,
            Code::Timeout => StatusCode::GATEWAY_TIMEOUT,
            _ => StatusCode::BAD_REQUEST,
        };
        Failure::new(status, error.text)
    }
}

impl From<web::Refusal> for Failure {
    fn from(refusal: web::Refusal) -> Failure {
        Failure::new(refusal.status(), refusal.to_string())
    }
}
