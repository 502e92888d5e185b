//! Reports errors as problem details (RFC 9457).

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::web::Refusal;
use conclave_proto::status::{ApiError, requested_retry_delay};
use conclave_proto::v1::ErrorReason;
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_types::StatusExt;

pub const MEDIA_TYPE: &str = "application/problem+json";

/// A failed request.
#[derive(Debug)]
pub struct Problem {
    status: StatusCode,
    /// An `ErrorReason` without its prefix, or one of the reasons in this file.
    reason: String,
    detail: String,
    metadata: BTreeMap<String, String>,
    retry_after: Option<Duration>,
}

impl Problem {
    pub fn path_not_found() -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "PATH_NOT_FOUND", "there is no such path; /v1/openapi.json lists all paths")
    }

    /// `allowed` lists the path's methods, separated by commas.
    pub fn method_not_allowed(allowed: &str) -> Problem {
        let detail = format!("this path takes only {allowed}");
        let metadata = BTreeMap::from([(ALLOW.to_string(), allowed.to_owned())]);
        Problem { metadata, ..Problem::new(StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", &detail) }
    }

    /// True if the same request can succeed a moment later.
    pub fn is_temporary(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE || self.retry_after.is_some()
    }

    pub fn to_json(&self) -> Value {
        json!({
            "title": self.status.canonical_reason(),
            "status": self.status.as_u16(),
            "reason": self.reason,
            "detail": self.detail,
            "metadata": self.metadata,
        })
    }

    pub fn into_response(self) -> Response<Body> {
        let mut response = Response::new(Body::new(format!("{}\n", self.to_json())));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if let Some(delay) = self.retry_after {
            headers.insert(RETRY_AFTER, HeaderValue::from(delay.as_secs_f64().ceil() as u64));
        }
        if let Some(Ok(allowed)) = self.metadata.get(ALLOW.as_str()).map(HeaderValue::try_from) {
            headers.insert(ALLOW, allowed);
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }

    fn new(status: StatusCode, reason: &str, detail: &str) -> Problem {
        Problem { status, reason: reason.into(), detail: detail.into(), metadata: BTreeMap::new(), retry_after: None }
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Problem {
        let (reason, metadata) = match status.get_details_error_info() {
            Some(info) => (info.reason, info.metadata.into_iter().collect()),
            None => ("UNSPECIFIED".to_owned(), BTreeMap::new()),
        };
        Problem {
            status: http_status(&reason, status.code()),
            reason,
            detail: status.message().to_owned(),
            metadata,
            retry_after: requested_retry_delay(&status),
        }
    }
}

impl From<ApiError> for Problem {
    fn from(error: ApiError) -> Problem {
        Status::from(error).into()
    }
}

/// Converts the error of a file's transfer, whose only conditions are HTTP's own.
impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        let reason = error.reason.unwrap_or_default().as_str_name().trim_start_matches("ERROR_REASON_");
        let status = match error.reason {
            Some(ErrorReason::ConditionFailed) => StatusCode::PRECONDITION_FAILED,
            _ => http_status(reason, error.code),
        };
        let ClientError { message: detail, metadata, retry_after, .. } = error;
        Problem { status, reason: reason.to_owned(), detail, metadata, retry_after }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        let error = |reason| ApiError::new(reason, refusal.to_string());
        match refusal {
            Refusal::TooLarge { limit } => {
                error(ErrorReason::TooLarge).with("field", "body").with("limit", limit).into()
            }
            Refusal::NoMemory(holder) => ApiError::memory_used(holder).into(),
            _ => error(ErrorReason::Malformed).into(),
        }
    }
}

fn http_status(reason: &str, code: Code) -> StatusCode {
    match code {
        _ if reason == "TOO_LARGE" => StatusCode::PAYLOAD_TOO_LARGE,
        // A tool belongs to a participant. After a 5xx, a proxy might run it again or take the gateway for unhealthy.
        _ if matches!(reason, "TOOL_UNAVAILABLE" | "TOOL_FAILED" | "CALL_TIMEOUT") => StatusCode::FAILED_DEPENDENCY,
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted | Code::FailedPrecondition => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable | Code::Cancelled => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
