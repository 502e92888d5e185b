//! Flags and help text of `conclave room commit`.

use std::path::PathBuf;

use clap::Args;
use conclave_types::RoomName;
use conclave_types::limits::MAX_REQUEST_ID_BYTES;

use super::queue::text_parser_with_max_bytes;

/// Describes the file format. A test parses the example in this text.
pub(super) const FILE_HELP: &str = r#"The file is the protobuf JSON of a CommitRequest.
This example has every kind of condition and write:

{
  "conditions": [
    {"entry": {"name": "state/phase", "revision": 7}},
    {"unchanged": {"prefix": "config/", "sinceRevision": 7}},
    {"delivery": {"parent": "queues/jobs", "id": "12.1"}},
    {"document": {"name": "documents/notes", "revision": 0}},
    {"file": {"name": "files/report.txt", "revision": 0}},
    {"etag": "the etag that `conclave rooms get` prints"}
  ],
  "writes": [
    {"putEntry": {"name": "state/phase", "text": "review", "ttl": "5m"}},
    {"addToEntry": {"name": "state/finished", "delta": 1}},
    {"deleteEntry": {"name": "state/locks/report", "condition": {"revision": 5}}},
    {"sendItems": {"parent": "queues/reviews", "items": [{"json": {"report": 12}, "priority": 3}]}},
    {"appendToStream": {"name": "streams/answer", "text": "Done.", "writer": {"job": "jobs-12", "attempt": 1}}},
    {"closeStream": {"name": "streams/log"}},
    {"updateJob": {"name": "jobs/jobs-12", "attempt": 1, "result": {"json": 42}}},
    {"ackDeliveries": {"parent": "queues/jobs", "deliveries": ["12.1"]}},
    {"nackDeliveries": {"parent": "queues/jobs", "deliveries": ["13.2"], "delay": "30s", "reason": "busy"}},
    {"postMessage": {"message": {"type": "chat", "text": "report 12 is ready"}}},
    {"putFile": {"name": "files/report.txt", "text": "ready"}},
    {"finishUpload": {"name": "files/film.mp4", "upload": "1f", "sizeBytes": 9000000}},
    {"moveFile": {"name": "files/draft.txt", "newPath": "old/draft.txt"}},
    {"deleteFile": {"name": "files/todo.txt", "condition": {"etag": "1e"}}},
    {"pushUpdate": {"name": "documents/notes", "update": "AQEBAAQBBHRleHQCaGkA"}}
  ]
}

Give the content of an entry, item, message or file as "text" or as "json".
The fields "value", "body", "data" and "update" take base64, for binary content.
A delivery is its id in quotes, or the whole object that `conclave room queue receive --output json` prints.
In a condition, revision 0 requires that the entry, document or file does not exist.

Exit status: 3 if a condition does not hold or a delivery is no longer in flight, 2 for invalid arguments,
and 1 for other failures."#;

#[derive(Debug, Clone, Args)]
pub struct CommitArgs {
    /// Name of the room
    pub room: RoomName,
    /// JSON file with the conditions and writes; - is standard input
    #[arg(long, value_name = "FILE")]
    pub file: PathBuf,
    /// Idempotency key, at most 64 bytes. Repeating the command with the same id within 10 minutes returns the first
    /// result and writes nothing [default: the file's requestId, or a random id]
    #[arg(long, value_name = "ID", value_parser = text_parser_with_max_bytes(MAX_REQUEST_ID_BYTES))]
    pub request_id: Option<String>,
}
