//! Builds the API's request from the path, query, headers and body of an HTTP request.

use conclave_proto::methods::Resume;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use http::header::{AUTHORIZATION, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use percent_encoding::percent_decode_str;
use prost_reflect::{DynamicMessage, FieldDescriptor, Value};

use crate::json::read::{merge_body, merge_parameter, set_once};
use crate::json::write::Values;
use crate::json::{Invalid, scalar};
use crate::routes::Route;

pub const LAST_EVENT_ID: &str = "Last-Event-ID";
pub const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

/// A parsed query string.
#[derive(Default)]
pub struct Query {
    pub values: Values,
    /// True if a stream ends at its first `live` marker.
    pub ends_when_live: bool,
    /// The credential of a browser's `EventSource`, which cannot set headers.
    access_token: Option<String>,
    fields: Vec<(String, String)>,
}

impl Query {
    pub fn parse(route: &Route, text: &str) -> Result<Query, ApiError> {
        // `form_urlencoded` would silently replace invalid bytes.
        if percent_decode_str(text).decode_utf8().is_err() {
            return Err(ApiError::field_invalid("query", "must be percent-encoded UTF-8"));
        }
        let mut query = Query::default();
        for (name, value) in form_urlencoded::parse(text.as_bytes()).into_owned() {
            match (name.as_str(), value.as_str()) {
                ("values", "base64") => query.values = Values::Base64,
                ("values", "text") => query.values = Values::Text,
                ("values", "json") => query.values = Values::Json,
                ("values", _) => return Err(ApiError::field_invalid("values", "must be base64, text or json")),
                ("until", _) if route.leases_items() => {
                    return Err(ApiError::field_invalid("until", "would leave items leased; use :receive instead"));
                }
                ("until", "live") if route.is_stream() => query.ends_when_live = true,
                ("until", _) if route.is_stream() => return Err(ApiError::field_invalid("until", "must be live")),
                ("access_token", _) if route.is_stream() => query.access_token = Some(value),
                _ => query.fields.push((name, value)),
            }
        }
        Ok(query)
    }
}

/// Returns the headers that the gRPC call inherits: the credential and the trace context.
pub fn call_headers(head: &Parts, query: &Query) -> Result<HeaderMap, ApiError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &head.headers {
        if matches!(name.as_str(), "authorization" | "traceparent" | "tracestate") {
            headers.append(name, value.clone());
        }
    }
    if let Some(token) = query.access_token.as_ref().filter(|_| !headers.contains_key(AUTHORIZATION)) {
        let value = HeaderValue::try_from(format!("Bearer {token}")).map_err(|_| ApiError::token_invalid())?;
        headers.insert(AUTHORIZATION, value);
    }
    Ok(headers)
}

/// Builds the request message. The body is read as JSON whatever its content type, because `curl -d` calls it a form.
pub fn message(route: &Route, head: &Parts, query: &Query, body: &[u8]) -> Result<DynamicMessage, ApiError> {
    refuse_misleading_write(route, head)?;
    let descriptor = route.descriptor.input();
    let mut message = DynamicMessage::new(descriptor.clone());
    let bound = route.template.bind(head.uri.path())?;
    if let Some((field, resource)) = descriptor.get_field(1).zip(bound.resource) {
        set_once(&mut message, &field, Value::String(resource))?;
    }
    for (name, text) in &bound.fields {
        merge_parameter(&mut message, name, text)?;
    }
    for (name, text) in &query.fields {
        merge_parameter(&mut message, name, text)?;
    }
    let not_text = |_| ApiError::new(ErrorReason::Malformed, "the body must be JSON in UTF-8, without compression");
    merge_body(&mut message, str::from_utf8(body).map_err(not_text)?.trim_start_matches('\u{feff}'))?;

    if let Some(field) = route.method.request_id_field.and_then(|number| descriptor.get_field(number))
        && let Some(id) = parse_header(head, IDEMPOTENCY_KEY, &field)?
    {
        set_once(&mut message, &field, id).map_err(|invalid| invalid.within(IDEMPOTENCY_KEY))?;
    }
    if route.can_resume()
        && let Some(field) = descriptor.get_field_by_name("after_revision")
        && let Some(revision) = parse_header(head, LAST_EVENT_ID, &field)?
    {
        // A client reconnects with its original URL, so the header overrides the query.
        *message.get_field_mut(&field) = revision;
        if route.method.resume == Resume::AfterRevisionWithoutCreate
            && let Some(create) = message.get_field_by_name_mut("create")
        {
            *create = Value::Bool(false);
        }
    }
    Ok(message)
}

/// Refuses a write that would silently do something else than its sender means.
fn refuse_misleading_write(route: &Route, head: &Parts) -> Result<(), ApiError> {
    let condition = [IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE].iter().any(|name| head.headers.contains_key(name));
    if condition && !head.method.is_safe() {
        return Err(ApiError::field_invalid("headers", "must have no condition; use the field `condition` or `etag`"));
    }
    let ends_like_verb = head.uri.path().rsplit('/').next().is_some_and(|segment| segment.contains(':'));
    if ends_like_verb && head.method == http::Method::POST && !route.template.has_verb() {
        return Err(ApiError::field_invalid("path", "ends with an unknown verb; write a colon in a name as %3A"));
    }
    Ok(())
}

/// Parses a header as a value of `field`. An empty header counts as absent.
fn parse_header(head: &Parts, name: &str, field: &FieldDescriptor) -> Result<Option<Value>, Invalid> {
    let Some(value) = head.headers.get(name).filter(|value| !value.is_empty()) else { return Ok(None) };
    let text = value.to_str().map_err(|_| Invalid::new("must be ASCII text"));
    text.and_then(|text| scalar::parse(&field.kind(), text)).map(Some).map_err(|invalid| invalid.within(name))
}
