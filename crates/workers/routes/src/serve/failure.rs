//! The answers that the gateway itself gives on a route.

use conclave_client::ClientError;
use conclave_edge::{Body, web};
use http::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use serde_json::json;
use tonic::Code;

pub type Result<T> = std::result::Result<T, Failure>;

pub struct Failure {
    pub status: StatusCode,
    text: String,
    /// Replaces the JSON, for a browser.
    page: Option<Box<Response<Body>>>,
}

impl Failure {
    pub fn new(status: StatusCode, text: impl Into<String>) -> Failure {
        Failure { status, text: text.into(), page: None }
    }

    pub fn unavailable(text: impl Into<String>) -> Failure {
        Failure::new(StatusCode::SERVICE_UNAVAILABLE, text)
    }

    pub fn shown_as(self, page: Response<Body>) -> Failure {
        Failure { page: Some(Box::new(page)), ..self }
    }

    pub fn response(self) -> Response<Body> {
        let mut response = self.page.map_or_else(|| web::json(self.status, &json!({"error": self.text})), |page| *page);
        let (name, value) = match self.status {
            StatusCode::UNAUTHORIZED => (WWW_AUTHENTICATE, "Bearer"),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => (RETRY_AFTER, "1"),
            _ => return response,
        };
        response.headers_mut().insert(name, HeaderValue::from_static(value));
        response
    }
}

pub fn wrong_method(allowed: &'static str) -> Response<Body> {
    let mut response = Failure::new(StatusCode::METHOD_NOT_ALLOWED, format!("this path takes {allowed}")).response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

pub fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let status = match error.code {
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::InvalidArgument => StatusCode::BAD_REQUEST,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure::new(status, error.message)
    }
}

impl From<web::Refusal> for Failure {
    fn from(refusal: web::Refusal) -> Failure {
        Failure::new(refusal.status(), refusal.to_string())
    }
}
