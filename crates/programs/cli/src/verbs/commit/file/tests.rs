use clap::Parser;
use conclave_proto::v1::commit_condition::Kind as Condition;
use conclave_proto::v1::commit_write::Kind as Write;
use prost_types::{Duration, Timestamp};
use serde_json::{Value, json};

use super::*;
use crate::flags::Cli;
use crate::verbs::queue::delivery_to_json;

const TEXT: &str = "text/plain; charset=utf-8";

fn parse_for_test_room(file: impl AsRef<[u8]>) -> Result<v1::CommitRequest> {
    parse(file.as_ref(), &"lab".parse().unwrap())
}

fn parse_error_message(file: impl AsRef<[u8]>) -> String {
    format!("{:#}", parse_for_test_room(file).unwrap_err())
}

fn parse_write(write: Value) -> Write {
    parse_for_test_room(json!({"writes": [write]}).to_string()).unwrap().writes.remove(0).kind.unwrap()
}

fn parse_item(item: Value) -> v1::NewItem {
    match parse_write(json!({"sendItems": {"parent": "queues/a", "items": [item]}})) {
        Write::SendItems(mut send) => send.items.remove(0),
        other => panic!("{other:?}"),
    }
}

/// Returns the error for a file whose second write is `write`.
fn error_of_second_write(write: Value) -> String {
    parse_error_message(json!({"writes": [{"deleteEntry": {"name": "state/a"}}, write]}).to_string())
}

fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

/// Parses the JSON object in the output of `conclave room commit --help`.
fn parse_example_from_help() -> v1::CommitRequest {
    let help = Cli::try_parse_from(["conclave", "room", "commit", "--help"]).unwrap_err().to_string();
    let (start, end) = (help.find("\n{\n").unwrap(), help.find("\n}\n").unwrap());
    parse_for_test_room(&help[start..end + 2]).unwrap()
}

#[test]
fn example_in_help_has_every_kind_of_condition() {
    let id = Some(v1::DeliveryId { item: 12, attempt: 1 });
    let expected = [
        Condition::Entry(v1::EntryRevision { name: "state/phase".into(), revision: 7 }),
        Condition::Unchanged(v1::UnchangedPrefix { prefix: "config/".into(), since_revision: 7 }),
        Condition::Delivery(v1::CurrentDelivery { parent: "queues/jobs".into(), id }),
        Condition::Document(v1::DocumentRevision { name: "documents/notes".into(), revision: 0 }),
        Condition::File(v1::FileRevision { name: "files/report.txt".into(), revision: 0 }),
        Condition::Etag("the etag that `conclave rooms get` prints".into()),
    ];
    assert_eq!(parse_example_from_help().conditions, expected.map(|kind| v1::CommitCondition { kind: Some(kind) }));
}

#[test]
fn example_in_help_has_every_kind_of_write() {
    let id = |item, attempt| vec![v1::DeliveryId { item, attempt }];
    let condition = Some(v1::EntryCondition { kind: Some(v1::entry_condition::Kind::Revision(5)) });
    let (body, content_type) = (r#"{"report":12}"#.into(), "application/json".into());
    let items = vec![v1::NewItem { body, content_type, priority: 3, ..Default::default() }];
    let (body, content_type) = ("report 12 is ready".into(), TEXT.into());
    let message = Some(v1::NewMessage { r#type: "chat".into(), body, content_type, ..Default::default() });
    let expected = [
        Write::PutEntry(v1::PutEntryRequest {
            name: "state/phase".into(),
            value: "review".into(),
            ttl: seconds(300),
            ..Default::default()
        }),
        Write::AddToEntry(v1::AddToEntryRequest { name: "state/finished".into(), delta: 1, ..Default::default() }),
        Write::DeleteEntry(v1::DeleteEntryRequest {
            name: "state/locks/report".into(),
            condition,
            ..Default::default()
        }),
        Write::SendItems(v1::SendItemsRequest { parent: "queues/reviews".into(), items, ..Default::default() }),
        Write::AppendToStream(v1::AppendToStreamRequest {
            name: "streams/answer".into(),
            data: "Done.".into(),
            writer: Some(v1::JobAttempt { job: "jobs-12".into(), attempt: 1 }),
            ..Default::default()
        }),
        Write::CloseStream(v1::CloseStreamRequest { name: "streams/log".into(), ..Default::default() }),
        Write::UpdateJob(v1::UpdateJobRequest {
            name: "jobs/jobs-12".into(),
            attempt: 1,
            result: Some(v1::JobValue { data: "42".into(), content_type: "application/json".into() }),
            ..Default::default()
        }),
        Write::AckDeliveries(v1::AckDeliveriesRequest {
            parent: "queues/jobs".into(),
            deliveries: id(12, 1),
            ..Default::default()
        }),
        Write::NackDeliveries(v1::NackDeliveriesRequest {
            parent: "queues/jobs".into(),
            deliveries: id(13, 2),
            delay: seconds(30),
            reason: "busy".into(),
            ..Default::default()
        }),
        Write::PostMessage(v1::PostMessageRequest { message, ..Default::default() }),
        Write::PutFile(v1::PutFileRequest {
            name: "files/report.txt".into(),
            data: "ready".into(),
            content_type: "text/plain".into(),
            ..Default::default()
        }),
        Write::FinishUpload(v1::FinishUploadRequest {
            name: "files/film.mp4".into(),
            upload: "1f".into(),
            size_bytes: 9_000_000,
            ..Default::default()
        }),
        Write::MoveFile(v1::MoveFileRequest {
            name: "files/draft.txt".into(),
            new_path: "old/draft.txt".into(),
            ..Default::default()
        }),
        Write::DeleteFile(v1::DeleteFileRequest {
            name: "files/todo.txt".into(),
            condition: Some(v1::FileCondition { kind: Some(v1::file_condition::Kind::Etag("1e".into())) }),
            ..Default::default()
        }),
        Write::PushUpdate(v1::PushUpdateRequest {
            name: "documents/notes".into(),
            update: "\x01\x01\x01\x00\x04\x01\x04text\x02hi\x00".into(),
            ..Default::default()
        }),
    ];
    assert_eq!(parse_example_from_help().writes, expected.map(|kind| v1::CommitWrite { kind: Some(kind) }));
}

#[test]
fn snake_case_names_and_quoted_numbers_are_accepted() {
    let write = parse_write(json!({"add_to_entry": {"name": "state/a", "delta": "-9223372036854775808", "ttl": null}}));
    let expected = v1::AddToEntryRequest { name: "state/a".into(), delta: i64::MIN, ..Default::default() };
    assert_eq!(write, Write::AddToEntry(expected));
    let item = json!({
        "body": "/wA=", "content_type": "image/png", "headers": {"my_header": "b"}, "priority": "9", "delay": "1.5s",
        "deliver_time": "2030-01-31T09:00:00Z", "time_to_live": "2h", "group": "g", "message_id": "m",
        "keep_result": "1m",
    });
    let expected = v1::NewItem {
        body: vec![0xff, 0].into(),
        content_type: "image/png".into(),
        headers: [("my_header".to_owned(), "b".to_owned())].into(),
        priority: 9,
        delay: Some(Duration { seconds: 1, nanos: 500_000_000 }),
        deliver_time: Some(Timestamp { seconds: 1_896_080_400, nanos: 0 }),
        time_to_live: seconds(7_200),
        group: "g".into(),
        files: Vec::new(),
        message_id: "m".into(),
        keep_result: seconds(60),
    };
    assert_eq!(parse_item(item), expected);
}

#[test]
fn content_is_read_as_text_json_or_base64_with_the_matching_media_type() {
    for (item, body, content_type) in [
        (json!({"text": "aGk="}), "aGk=", TEXT),
        (json!({"json": "hi"}), "\"hi\"", "application/json"),
        (json!({"json": null}), "null", "application/json"),
        (json!({"body": "aGk="}), "hi", "application/octet-stream"),
        (json!({}), "", "application/octet-stream"),
        (json!({"text": "hi", "content_type": ""}), "hi", ""),
        (json!({"text": "hi", "body": null, "contentType": null}), "hi", TEXT),
    ] {
        let item = parse_item(item);
        assert_eq!((&item.body[..], item.content_type.as_str()), (body.as_bytes(), content_type));
    }
}

#[test]
fn delivery_is_read_from_its_id_its_protobuf_form_or_the_output_of_receive() {
    let id = v1::DeliveryId { item: 12, attempt: 10 };
    let received = delivery_to_json(&v1::Delivery { id: Some(id), ..Default::default() });
    let deliveries = json!(["12.10", {"item": "12", "attempt": 10}, received]);
    let write = parse_write(json!({"ackDeliveries": {"parent": "queues/a", "deliveries": deliveries}}));
    let expected =
        v1::AckDeliveriesRequest { parent: "queues/a".into(), deliveries: vec![id; 3], ..Default::default() };
    assert_eq!(write, Write::AckDeliveries(expected));
}

#[test]
fn write_that_commits_do_not_allow_is_refused_with_its_index_and_the_allowed_writes() {
    let allowed = "putEntry, addToEntry, deleteEntry, sendItems, ackDeliveries, nackDeliveries, postMessage, \
                   pushUpdate, putFile, finishUpload, moveFile, deleteFile, appendToStream, closeStream, updateJob, \
                   editBlocks, addToTrash, takeFromTrash";
    for kind in ["receiveItems", "purgeItems", "createQueue", "editText", "putEntyr"] {
        let expected = format!("writes[1].{kind}: is not a field of CommitWrite, which has: {allowed}");
        assert_eq!(error_of_second_write(json!({kind: {}})), expected);
    }
    assert_eq!(error_of_second_write(json!({})), format!("writes[1]: must set exactly one of {allowed}"));
    let error = error_of_second_write(json!({"putEntry": {}, "deleteEntry": {}}));
    assert_eq!(error, "writes[1].putEntry: cannot be combined with deleteEntry; give only one");
}

#[test]
fn bad_field_is_refused_with_an_error_that_names_its_path_and_the_violated_rule() {
    let put = |field: &str, value: Value| json!({"putEntry": {"name": "state/a", field: value}});
    let send = |item: Value| json!({"sendItems": {"parent": "queues/a", "items": [{}, item]}});
    let ack = |deliveries: Value| json!({"ackDeliveries": {"parent": "queues/a", "deliveries": deliveries}});
    for (write, expected) in [
        (json!({"putEntry": "a"}), "putEntry: must be an object"),
        (put("previous", json!(true)), "putEntry.previous: is not a field of PutEntryRequest, which has: name,"),
        (put("text", json!(5)), "putEntry.text: must be a string"),
        (put("value", json!("my-room")), "putEntry.value: must be base64 with padding; for plain text, use"),
        (put("value", json!("lobby")), "putEntry.value: must be base64 with padding; for plain text, use"),
        (put("ttl", json!(30)), "putEntry.ttl: must be a duration with a unit"),
        (put("condition", json!({"revision": -1})), "putEntry.condition.revision: must be a whole number from 0 to"),
        (put("condition", json!({"revision": null})), "putEntry.condition: must set exactly one of revision, absent,"),
        (send(json!({"priority": -1})), "sendItems.items[1].priority: must be a whole number from 0 to"),
        (send(json!({"text": "a", "json": 1})), "sendItems.items[1].json: the content is given twice"),
        (send(json!({"text": "a", "body": ""})), "sendItems.items[1].body: the content is given twice"),
        (send(json!({"messageId": "a", "message_id": "b"})), "sendItems.items[1].message_id: gives messageId a second"),
        (send(json!({"deliverTime": "2030-01-31"})), "sendItems.items[1].deliverTime: must be a time with its zone"),
        (ack(json!("12.1")), "ackDeliveries.deliveries: must be an array"),
        (ack(json!([12.1])), "ackDeliveries.deliveries[0]: must be a delivery id in quotes"),
        (ack(json!([{"item": 12}])), "ackDeliveries.deliveries[0]: must have the fields item and attempt"),
    ] {
        let error = error_of_second_write(write);
        assert!(error.starts_with(&format!("writes[1].{expected}")), "{error}");
    }
}

#[test]
fn misspelled_or_repeated_conditions_are_refused_instead_of_ignored() {
    let error = parse_error_message(r#"{"condition": []}"#);
    assert_eq!(error, "condition: is not a field of CommitRequest, which has: parent, conditions, writes, requestId");
    let error = parse_error_message(r#"{"conditions": [{"entry": {"name": "state/a", "revison": 4}}]}"#);
    assert_eq!(error, "conditions[0].entry.revison: is not a field of EntryRevision, which has: name, revision");
    let error = parse_error_message("{\"conditions\": [{\"etag\": \"a\",\n\"etag\": \"b\"}]}");
    assert!(error.starts_with("one object has the field \"etag\" twice at line 2"), "{error}");
}

#[test]
fn parent_must_be_absent_or_name_the_room_of_the_command_line() {
    let file = |parent: Value| json!({"parent": parent, "writes": [{"deleteEntry": {"name": "state/a"}}]}).to_string();
    for parent in [Value::Null, json!("rooms/lab")] {
        assert_eq!(parse_for_test_room(file(parent)).unwrap().parent, "rooms/lab");
    }
    assert!(parse_error_message(file(json!("rooms/other"))).starts_with("parent: must be rooms/lab"));
}

#[test]
fn utf8_and_utf16_with_crlf_are_read() {
    let file = "{\r\n\"writes\": [{\"putEntry\": {\"name\": \"state/a\", \"text\": \"ä😀\"}}]\r\n}\r\n";
    let put = v1::PutEntryRequest { name: "state/a".into(), value: "ä😀".into(), ..Default::default() };
    let expected = [v1::CommitWrite { kind: Some(Write::PutEntry(put)) }];
    let marked = format!("\u{feff}{file}");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    for bytes in [file.as_bytes(), marked.as_bytes(), &utf16(u16::to_le_bytes), &utf16(u16::to_be_bytes)] {
        assert_eq!(parse_for_test_room(bytes).unwrap().writes, expected);
    }
}

#[test]
fn unreadable_file_is_refused_with_the_cause() {
    let files: [(&[u8], &str); 6] = [
        (b"\xef\xbb\xbf\r\n", "is empty"),
        (b"{\"writes\": \"\xe4\"}", "is neither UTF-8 nor UTF-16"),
        (b"\xff\xfe{\0}", "starts as UTF-16, but is not valid UTF-16"),
        (b"\xff\xfe\0\0{\0\0\0", "is not valid JSON"),
        (b"{\"writes\": [],\n}", "is not valid JSON: trailing comma at line 2"),
        (b"[]", "must be an object with the fields conditions and writes"),
    ];
    for (file, expected) in files {
        let error = parse_error_message(file);
        assert!(error.starts_with(expected), "{error}");
    }
}
