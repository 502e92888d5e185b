use conclave_proto::status::ApiError;
use conclave_proto::v1;
use prost::Message;

use crate::request::{self, Query};
use crate::routes::ROUTES;

/// Translates a request. `line` has the form `PUT /v1/rooms/a`.
fn translate(line: &str, headers: &[(&str, &str)], body: &str) -> Result<Vec<u8>, ApiError> {
    let (method, uri) = line.split_once(' ').unwrap();
    let request = http::Request::builder().method(method).uri(uri);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let (head, ()) = request.body(()).unwrap().into_parts();
    let route = ROUTES.find(&head.method, head.uri.path()).unwrap();
    let query = Query::parse(route, head.uri.query().unwrap_or_default())?;
    Ok(request::message(route, &head, &query, body.as_bytes())?.encode_to_vec())
}

fn decoded<T: Message + Default>(line: &str, body: &str) -> T {
    T::decode(translate(line, &[], body).unwrap().as_slice()).unwrap()
}

#[test]
fn path_gives_the_resource_name() {
    for (path, key) in
        [("a/b", "a/b"), ("a%2Fb%20%C3%A4+", "a/b ä+"), ("user:7", "user:7"), ("a%3Aadd", "a:add"), ("/a/", "/a/")]
    {
        let request: v1::GetEntryRequest = decoded(&format!("GET /v1/rooms/r/state/{path}"), "");
        assert_eq!(request.name, format!("rooms/r/state/{key}"));
    }
    let request: v1::GetItemRequest = decoded("GET /v1/rooms/r/queues/q/items/7", "");
    assert_eq!((request.parent.as_str(), request.item), ("rooms/r/queues/q", 7));
}

#[test]
fn content_arrives_byte_for_byte() {
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    let exact = r#"{"z": 123456789012345678901234567890, "a": [1.10, "},\""]}"#;
    for (body, expected) in [
        (format!(r#" {{ "json" : {exact} , "ttl":null }} "#), exact.as_bytes()),
        (format!(r#"{{"json":{deep}}}"#), deep.as_bytes()),
        (r#"{"json":null}"#.into(), b"null"),
        ("\u{feff}{\"text\":\"12\\n\"}".into(), b"12\n"),
        (r#"{"value":"/wA="}"#.into(), b"\xff\0"),
        (r#"{"value":"_wA"}"#.into(), b"\xff\0"),
    ] {
        assert_eq!(decoded::<v1::PutEntryRequest>("PUT /v1/rooms/r/state/k", &body).value, expected);
    }
}

#[test]
fn text_and_json_imply_a_content_type_unless_one_is_given() {
    let body = r#"{"items":[{"text":"a"},{"json":1},{"text":"a","content_type":"text/csv"}]}"#;
    let request: v1::SendItemsRequest = decoded("POST /v1/rooms/r/queues/q/items", body);
    let types: Vec<&str> = request.items.iter().map(|item| item.content_type.as_str()).collect();
    assert_eq!(types, ["text/plain; charset=utf-8", "application/json", "text/csv"]);
}

#[test]
fn integers_above_2_to_the_53_are_exact() {
    for (text, delta) in [("9007199254740993", (1 << 53) + 1), ("\"-9223372036854775808\"", i64::MIN), ("1e3", 1000)] {
        let request: v1::AddToEntryRequest = decoded("POST /v1/rooms/r/state/k:add", &format!(r#"{{"delta":{text}}}"#));
        assert_eq!(request.delta, delta);
    }
}

#[test]
fn query_sets_nested_fields_lists_maps_and_masks() {
    let line = "PATCH /v1/rooms/r?metadata[a.b]=c+d&updateMask=metadata,messageRetention&messageRetention.maxAge=1.5s";
    let request: v1::UpdateRoomRequest = decoded(line, "");
    assert_eq!(request.metadata["a.b"], "c d");
    assert_eq!(request.update_mask.unwrap().paths, ["metadata", "message_retention"]);
    assert_eq!(request.message_retention.unwrap().max_age.unwrap().nanos, 500_000_000);
    let request: v1::WatchRoomRequest = decoded("GET /v1/rooms/r:watch?topics=TOPIC_STATE&topics=TOPIC_QUEUES", "");
    assert_eq!(request.topics, [v1::Topic::State as i32, v1::Topic::Queues as i32]);
}

#[test]
fn last_event_id_overrides_the_query_and_creates_no_document() {
    let line = "GET /v1/rooms/r/documents/a/b:watch?afterRevision=3&create=true";
    let request = translate(line, &[("last-event-id", "9")], "").unwrap();
    let request = v1::OpenDocumentRequest::decode(request.as_slice()).unwrap();
    assert_eq!((request.after_revision, request.create), (9, Some(false)));
    assert_eq!(translate(line, &[("last-event-id", "x")], "").unwrap_err().metadata["field"], "Last-Event-ID");
}

#[test]
fn conditional_header_is_refused_for_writes_only() {
    for header in [("if-match", "\"1\""), ("if-none-match", "*")] {
        assert!(translate("PUT /v1/rooms/r/state/k", &[header], "").unwrap_err().message.contains("`condition`"));
        assert!(translate("GET /v1/rooms/r/state/k", &[header], "").is_ok());
    }
}

#[test]
fn error_names_the_field_and_its_rule() {
    let (put, send) = ("PUT /v1/rooms/r/state/k", "POST /v1/rooms/r/queues/q/items");
    let many = format!(r#"{{"items":[{}{{}}]}}"#, "{},".repeat(50_000));
    for (line, body, expected) in [
        (put, "{", "the body is not JSON"),
        (put, "{} {}", "the body is not JSON"),
        (put, "[]", "body must be an object"),
        (put, r#"{"txt":1}"#, "txt is not a field of PutEntryRequest"),
        (put, r#"{"value":"hello!"}"#, "value must be base64"),
        (put, r#"{"value":1234}"#, "value must be a string"),
        (put, r#"{"text":"\ud800"}"#, "text must be a string of Unicode"),
        (put, r#"{"text":"a","json":1}"#, "json gives value a second value"),
        (put, r#"{"name":"rooms/other/state/k"}"#, "name gives name a second value"),
        (put, r#"{"ttl":5}"#, "ttl must be seconds"),
        (put, r#"{"ttl":"5ä"}"#, "ttl must be seconds"),
        (put, r#"{"headers":{"a":1}}"#, "headers.a must be a string"),
        (put, r#"{"condition":{"absent":true,"revision":1}}"#, "condition.revision cannot be combined with absent"),
        (put, r#"{"condition":{"revision":9007199254740993.0}}"#, "condition.revision must be a whole number"),
        (put, r#"{"condition":{"revision":18446744073709551616}}"#, "condition.revision must be a whole number"),
        (send, r#"{"items":[{},{"priority":-1}]}"#, "items[1].priority must be a whole number from 0"),
        (send, r#"{"items":[{"deliverTime":"2030-02-30T00:00:00Z"}]}"#, "items[0].deliverTime must be a time"),
        (send, &many, "items takes the body over 50000 values"),
        ("GET /v1/rooms/r%2Fstate%2Fa/state/k", "", "room must not contain a slash"),
        ("GET /v1/rooms/r/state/%FF", "", "key must be percent-encoded UTF-8"),
        ("GET /v1/rooms/r/state?prefix=%FF", "", "query must be percent-encoded UTF-8"),
        ("GET /v1/rooms/r/state?prefix.a=1", "", "prefix.a does not fit"),
        ("GET /v1/rooms/r?consistency=x", "", "consistency must be one of"),
        ("GET /v1/rooms/r/queues/q:consume?until=live", "", "until would leave items leased"),
        ("POST /v1/rooms/r/queues/q:recieve", "", "path ends with an unknown verb"),
        ("GET /v1/rooms/r?values=x", "", "values must be"),
        ("GET /v1/rooms/r?access_token=x", "", "access_token is not a field"),
    ] {
        let message = translate(line, &[], body).unwrap_err().message;
        assert!(message.starts_with(expected), "{line} {body:.80}: {message}");
    }
}
