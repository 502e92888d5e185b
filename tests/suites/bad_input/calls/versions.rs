//! Invalid calls for document versions: bad labels, numbers and times, missing versions, and missing permissions.

use conclave_auth::{AccessibleRooms, GrantedPath, PathRights, Rights};
use conclave_proto::v1::restore_document_request::Target;
use conclave_proto::v1::{
    CreateDocumentVersionRequest, DeleteDocumentVersionRequest, DescribeDocumentRequest, DiffDocumentRequest,
    ErrorReason as Reason, ListDocumentVersionsRequest, RestoreDocumentRequest,
};
use conclave_types::limits::{MAX_REQUEST_ID_BYTES, MAX_VERSION_LABEL_BYTES};
use prost_types::Timestamp;
use tonic::Code;

use super::documents::{DESCRIBE, describe};
use super::{As, Call, call};
use crate::bad_input::expected::{
    Expected, document_not_found_error, invalid, invalid_name_error, needs, refused, too_large,
};
use crate::bad_input::place::{DOCUMENT, Fixture, ROOM};

const SAVE: &str = "DocumentService/CreateDocumentVersion";
const LIST: &str = "DocumentService/ListDocumentVersions";
const DELETE: &str = "DocumentService/DeleteDocumentVersion";
const DIFF: &str = "DocumentService/DiffDocument";
const RESTORE: &str = "DocumentService/RestoreDocument";

const MISSING: &str = "rooms/here/documents/nothing";
/// A document version that does not exist: the number is far above the room's revision.
const NEVER: u64 = 1 << 40;

fn save(name: &str, label: &str) -> CreateDocumentVersionRequest {
    CreateDocumentVersionRequest { name: name.into(), label: label.into(), ..Default::default() }
}

fn list(parent: &str, page_size: u32, page_token: &str) -> ListDocumentVersionsRequest {
    ListDocumentVersionsRequest {
        parent: parent.into(),
        page_size,
        page_token: page_token.into(),
        ..Default::default()
    }
}

fn delete(name: &str, version: u64) -> DeleteDocumentVersionRequest {
    DeleteDocumentVersionRequest { name: name.into(), version, ..Default::default() }
}

fn diff(name: &str, from_version: u64, to_version: u64) -> DiffDocumentRequest {
    DiffDocumentRequest { name: name.into(), from_version, to_version, ..Default::default() }
}

fn restore(name: &str, target: Option<Target>) -> RestoreDocumentRequest {
    RestoreDocumentRequest { name: name.into(), target, ..Default::default() }
}

fn version_not_found_error() -> Expected {
    refused(Code::NotFound, Reason::VersionNotFound)
}

pub fn fields() -> Vec<Call> {
    let (label, id) = ("l".repeat(MAX_VERSION_LABEL_BYTES + 1), "i".repeat(MAX_REQUEST_ID_BYTES + 1));
    let over = |field, limit| too_large(field, limit, limit + 1);
    let moment = |seconds, nanos| restore(DOCUMENT, Some(Target::Time(Timestamp { seconds, nanos })));
    let with_id = RestoreDocumentRequest { request_id: id, ..restore(DOCUMENT, Some(Target::Version(1))) };
    let part = |pointer: &str, page_bytes, page_token: &str| {
        let (pointer, page_token) = (pointer.into(), page_token.into());
        DescribeDocumentRequest { pointer, page_bytes, page_token, ..describe(DOCUMENT) }
    };
    vec![
        call("a pointer without a slash", DESCRIBE, part("board", 0, ""), invalid("pointer")),
        call("a page of one byte", DESCRIBE, part("", 1, ""), invalid("page_bytes")),
        call("a page token of JSON that is none", DESCRIBE, part("", 0, "last"), invalid("page_token")),
        call("a label over its limit", SAVE, save(DOCUMENT, &label), over("label", MAX_VERSION_LABEL_BYTES)),
        call("a label with a line end", SAVE, save(DOCUMENT, "a\nb"), invalid("label")),
        call("a page of 1,001 versions", LIST, list(DOCUMENT, 1_001, ""), invalid("page_size")),
        call("a page token of versions that is none", LIST, list(DOCUMENT, 0, "last"), invalid("page_token")),
        call("no version to delete", DELETE, delete(DOCUMENT, 0), invalid("version")),
        call("no version to compare", DIFF, diff(DOCUMENT, 0, 1), invalid("from_version")),
        call("nothing to restore", RESTORE, restore(DOCUMENT, None), invalid("target")),
        call("version 0 to restore", RESTORE, restore(DOCUMENT, Some(Target::Version(0))), invalid("version")),
        call("a moment with too many nanoseconds", RESTORE, moment(1, 1_000_000_000), invalid("time")),
        call("a moment beyond all time", RESTORE, moment(i64::MAX, 0), invalid("time")),
        call("a request id of a restoration", RESTORE, with_id, over("request_id", MAX_REQUEST_ID_BYTES)),
        call("a room to save", SAVE, save(ROOM, ""), invalid_name_error("resource")),
        call("versions of a room", LIST, list(ROOM, 0, ""), invalid_name_error("resource")),
    ]
}

pub fn missing() -> Vec<Call> {
    let at = |version| Some(Target::Version(version));
    let before_all = Some(Target::Time(Timestamp { seconds: 1, nanos: 0 }));
    let described = |name, version| DescribeDocumentRequest { version, ..describe(name) };
    vec![
        call("a missing document to save", SAVE, save(MISSING, ""), document_not_found_error()),
        call("versions of a missing document", LIST, list(MISSING, 0, ""), document_not_found_error()),
        call("a version of a missing document", DELETE, delete(MISSING, 1), document_not_found_error()),
        call("a missing document to compare", DIFF, diff(MISSING, 1, 0), document_not_found_error()),
        call("a missing document to restore", RESTORE, restore(MISSING, at(1)), document_not_found_error()),
        call("a missing version to delete", DELETE, delete(DOCUMENT, NEVER), version_not_found_error()),
        call("a missing version to compare", DIFF, diff(DOCUMENT, NEVER, 0), version_not_found_error()),
        call("a missing version to read", DESCRIBE, described(DOCUMENT, NEVER), version_not_found_error()),
        call("a missing version to restore", RESTORE, restore(DOCUMENT, at(u64::MAX)), version_not_found_error()),
        call("a moment before there was anything", RESTORE, restore(DOCUMENT, before_all), version_not_found_error()),
    ]
}

/// Returns calls for document versions with tokens that lack the needed permission. Read access to a document allows
/// reading its versions, but not changing them.
pub fn rights(place: &Fixture) -> Vec<Call> {
    let bearer =
        |rights| format!("Bearer {}", place.token("guest", AccessibleRooms::All, rights).expect("a token is made"));
    let sync = PathRights::Paths(vec![GrantedPath { pattern: "*".into(), read_only: true }]);
    let reader = bearer(Rights { sync, ..Default::default() });
    let nothing = bearer(Rights::default());
    let no_edit = || needs("sync, not read-only");
    let edits = || {
        vec![
            call("a version by who may not edit", SAVE, save(DOCUMENT, ""), no_edit()),
            call("a deletion by who may not edit", DELETE, delete(DOCUMENT, 1), no_edit()),
            call("a restoration by who may not edit", RESTORE, restore(DOCUMENT, Some(Target::Version(1))), no_edit()),
        ]
    };
    let reads = vec![
        call("versions without the scope", LIST, list(DOCUMENT, 0, ""), needs("sync")),
        call("a comparison without the scope", DIFF, diff(DOCUMENT, 1, 0), needs("sync")),
    ];
    let by = |bearer: &str, calls: Vec<Call>| -> Vec<Call> {
        calls.into_iter().map(|call| call.by(As::Authorization(bearer.to_owned()))).collect()
    };
    [by(&reader, edits()), by(&nothing, edits()), by(&nothing, reads)].into_iter().flatten().collect()
}
