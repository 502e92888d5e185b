//! Describes the routes in an OpenAPI 3.1 document, with the comments of the proto files.

mod content;
mod schemas;

use http::{Method, StatusCode};
use prost_reflect::FieldDescriptor;
use serde_json::{Map, Value, json};

use self::schemas::{Schemas, comment};
use crate::json::scalar::object_type;
use crate::problem;
use crate::request::{IDEMPOTENCY_KEY, LAST_EVENT_ID};
use crate::routes::{Route, Routes};

pub const PATH: &str = "/v1/openapi.json";

/// The statuses with which a request can fail.
const PROBLEM_STATUSES: [u16; 13] = [400, 401, 403, 404, 405, 409, 413, 424, 429, 500, 501, 503, 504];
/// Maximum number of dots in a documented query parameter. It ends the listing of a recursive message type.
const MAX_PARAMETER_DOTS: usize = 3;

pub fn document(routes: &Routes) -> Value {
    let mut schemas = Schemas::default();
    let mut paths = json!({});
    for route in &routes.documented {
        paths[route.template.to_openapi()][route.http_method.as_str().to_lowercase()] = operation(route, &mut schemas);
    }
    content::add(&mut paths, routes, &mut schemas);
    let mut schemas = schemas.into_components();
    schemas.insert("Problem".to_owned(), problem_schema());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Conclave",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The gRPC package conclave.v1 as HTTP and JSON. Later versions may add members to responses.",
        },
        "security": [{"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Problem": {
                "description": "The request failed.",
                "content": {problem::MEDIA_TYPE: {"schema": {"$ref": "#/components/schemas/Problem"}}},
            }},
            "securitySchemes": {
                "bearer": {"type": "http", "scheme": "bearer"},
                "accessToken": {"type": "apiKey", "in": "query", "name": "access_token"},
                "signature": {"type": "apiKey", "in": "query", "name": "signature"},
            },
        },
    })
}

fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let (method, input) = (&route.descriptor, route.descriptor.input());
    let mut operation = json!({
        "operationId": method.name(),
        "tags": [method.parent_service().name()],
        "description": comment(&method.parent_file(), method.path()),
        "responses": responses(route, schemas),
    });
    let mut parameters = path_parameters(route, schemas);
    let fields: Vec<FieldDescriptor> = input.fields().filter(|field| !route.is_in_path(field)).collect();
    if matches!(route.http_method, Method::GET | Method::DELETE) {
        parameters.extend(fields.iter().flat_map(|field| query_parameters("", field, schemas)));
    } else {
        let mut schema = schemas.object(&input, &fields);
        schema["additionalProperties"] = false.into();
        operation["requestBody"] = json!({"content": {"application/json": {"schema": schema}}});
    }
    parameters.extend(common_parameters(route));
    operation["parameters"] = parameters.into();
    if route.is_stream() {
        operation["security"] = json!([{"bearer": []}, {"accessToken": []}]);
    }
    operation
}

fn path_parameters(route: &Route, schemas: &mut Schemas) -> Vec<Value> {
    let names = route.template.resource_variables().map(|name| (name, json!({"type": "string", "minLength": 1})));
    let field = |name| Some((name, schemas.field(&route.descriptor.input().get_field_by_name(name)?)));
    let all = names.chain(route.template.field_variables().filter_map(field));
    all.map(|(name, schema)| json!({"name": name, "in": "path", "required": true, "schema": schema})).collect()
}

/// Returns the parameter for a field, or those for the fields inside it.
fn query_parameters(prefix: &str, field: &FieldDescriptor, schemas: &mut Schemas) -> Vec<Value> {
    let name = format!("{prefix}{}", field.json_name());
    match object_type(&field.kind()).filter(|_| !field.is_map()) {
        Some(_) if field.is_list() || name.matches('.').count() == MAX_PARAMETER_DOTS => Vec::new(),
        Some(message) => {
            message.fields().flat_map(|field| query_parameters(&format!("{name}."), &field, schemas)).collect()
        }
        None => {
            let style = if field.is_map() { "deepObject" } else { "form" };
            vec![json!({"name": name, "in": "query", "style": style, "explode": true, "schema": schemas.field(field)})]
        }
    }
}

/// Returns the parameters that are not fields of the request.
fn common_parameters(route: &Route) -> Vec<Value> {
    let mut parameters = vec![json!({
        "name": "values", "in": "query", "schema": {"type": "string", "enum": ["base64", "text", "json"]},
        "description": "The form of values and bodies in the response; base64 by default.",
    })];
    if route.descriptor.output().get_field_by_name("live").is_some() && !route.leases_items() {
        parameters.push(json!({
            "name": "until", "in": "query", "schema": {"type": "string", "enum": ["live"]},
            "description": "Ends the stream once it has sent all past events.",
        }));
    }
    if route.can_resume() {
        parameters.push(json!({
            "name": LAST_EVENT_ID, "in": "header", "schema": {"type": "string", "pattern": "^[0-9]{1,20}$"},
            "description": "The id of the last event received. Overrides `afterRevision`.",
        }));
    }
    if route.method.request_id_field.is_some() {
        parameters.push(json!({
            "name": IDEMPOTENCY_KEY, "in": "header", "schema": {"type": "string"},
            "description": "Another way to give `requestId`.",
        }));
    }
    parameters
}

fn responses(route: &Route, schemas: &mut Schemas) -> Map<String, Value> {
    let output = route.descriptor.output();
    let schema = schemas.reference(&output);
    let success = if route.is_stream() {
        let event = json!({
            "type": "object",
            "required": ["data"],
            "properties": {
                "id": {"type": "string"},
                "event": {"type": "string", "enum": ["message", "problem", "end"]},
                "data": {"type": "string", "contentMediaType": "application/json", "contentSchema": schema},
            },
        });
        json!({
            "description": "One event per response. The last event is `end`, or `problem` with a Problem as its data.",
            "content": {"text/event-stream": {"schema": event}},
        })
    } else {
        let description = comment(&output.parent_file(), output.path());
        json!({"description": description, "content": {"application/json": {"schema": schema}}})
    };
    let problems =
        PROBLEM_STATUSES.map(|status| (status.to_string(), json!({"$ref": "#/components/responses/Problem"})));
    problems.into_iter().chain([(StatusCode::OK.as_str().to_owned(), success)]).collect()
}

fn problem_schema() -> Value {
    json!({
        "type": "object",
        "description": "Problem details, as in RFC 9457.",
        "required": ["title", "status", "reason", "detail", "metadata"],
        "properties": {
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "reason": {"type": "string", "description": "The stable name of the error, such as ROOM_NOT_FOUND."},
            "detail": {"type": "string", "description": "An explanation for developers. Its wording can change."},
            "metadata": {"type": "object", "additionalProperties": {"type": "string"}},
        },
    })
}
