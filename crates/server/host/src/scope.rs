//! Checks the permissions in a caller's claims. Each error names the missing scope.

use conclave_auth::Claims;
use conclave_proto::methods::{Method, Scope};
use conclave_types::{DocumentPath, EntryKey, FilePath, KeyPrefix, KeySelector, QueueName, RoomName, StreamPath};

use crate::faults::Fault;

/// The resource to which a request needs access. The scopes in the caller's token are checked against it.
#[derive(Debug, Clone, Copy)]
pub enum Resource<'a> {
    Room,
    Queue(&'a QueueName),
    Document(&'a DocumentPath),
    Entry(&'a EntryKey),
    File(&'a FilePath),
    Secret(&'a EntryKey),
    Stream(&'a StreamPath),
}

/// Checks that the caller's claims grant `scope` for `resource`. Each API method declares its scope in its protobuf
/// options.
pub fn check(claims: &Claims, scope: Scope, resource: Resource<'_>) -> Result<(), Fault> {
    match (scope, resource) {
        (Scope::None, _) => Ok(()),
        (Scope::RoomsRead, _) => need(claims.may_read_rooms(), "rooms.read"),
        (Scope::RoomsWrite, _) => need(claims.may_write_rooms(), "rooms.write"),
        (Scope::RoomsList, _) => need(claims.may_list_rooms(), "rooms.list"),
        (Scope::QueuesSend, Resource::Queue(queue)) => check_may_send_to_queue(claims, queue),
        (Scope::QueuesReceive, Resource::Queue(queue)) => check_may_receive_from_queue(claims, queue),
        (Scope::QueuesSubmit, Resource::Queue(queue)) => need(claims.rights.may_submit_to_queue(queue), "queues.send"),
        (Scope::QueuesList, Resource::Queue(queue)) => need(claims.rights.may_list_queue(queue), "queues.list"),
        (Scope::QueuesList, _) => need(claims.may_list_any_queue(), "queues.list"),
        (Scope::QueuesRead, Resource::Queue(queue)) => need(claims.rights.may_read_queue(queue), "queues.read"),
        (Scope::MessagingBroadcast, _) => check_may_broadcast(claims),
        (Scope::MessagingRead, _) => check_may_read_messages(claims),
        (Scope::MessagingList, _) => check_may_list_participants(claims),
        (Scope::SyncRead, Resource::Document(path)) => check_may_open_document(claims, path),
        (Scope::SyncWrite, Resource::Document(path)) => check_may_edit_document(claims, path),
        (Scope::StateRead, Resource::Entry(key)) => {
            require_scope_for_selected_keys(claims.may_read_state_entry(key), "state", "name")
        }
        (Scope::StateWrite, Resource::Entry(key)) => check_may_write_entry(claims, key),
        (Scope::FilesRead, Resource::File(path)) => need(claims.may_read_file(path.as_str()), "files"),
        (Scope::FilesWrite, Resource::File(path)) => check_may_write_file(claims, path),
        (Scope::SecretsRead, Resource::Secret(name)) => need(claims.may_read_secret(name), "secrets"),
        (Scope::SecretsWrite, Resource::Secret(name)) => need(claims.may_write_secret(name), "secrets, not read-only"),
        (Scope::StreamsRead, Resource::Stream(path)) => need(claims.may_read_stream(path.as_str()), "streams"),
        (Scope::StreamsWrite, Resource::Stream(path)) => {
            need(claims.may_write_stream(path.as_str()), "streams, not read-only")
        }
        (Scope::Keys, _) => need(claims.may_manage_room_keys(), "keys"),
        (Scope::System, _) => need(claims.rooms == conclave_auth::AccessibleRooms::System, "system"),
        (Scope::CallsCall, _) => need(claims.may_call_any_toolkit(), "calls.call"),
        (Scope::CallsServe, _) => need(claims.may_serve_calls(), "calls.serve"),
        (
            Scope::QueuesSend
            | Scope::QueuesReceive
            | Scope::QueuesRead
            | Scope::SyncRead
            | Scope::SyncWrite
            | Scope::StateRead
            | Scope::StateWrite
            | Scope::FilesRead
            | Scope::FilesWrite
            | Scope::SecretsRead
            | Scope::SecretsWrite
            | Scope::QueuesSubmit
            | Scope::StreamsRead
            | Scope::StreamsWrite
            | Scope::ByRequest
            | Scope::Usage
            | Scope::Project
            | Scope::ManageRead
            | Scope::ManageWrite
            | Scope::Operator
            | Scope::Unspecified,
            _,
        ) => Err(Fault::internal("a method whose scope does not fit its resource")),
    }
}

/// Checks the scope of a method. One with `SCOPE_BY_REQUEST` is refused unless it is listed here.
pub fn check_method(claims: &Claims, method: &Method, resource: Resource<'_>) -> Result<(), Fault> {
    if method.scope != Scope::ByRequest {
        return check(claims, method.scope, resource);
    }
    match method.name {
        "ListFiles" | "ListUploads" | "DescribeFiles" | "WatchFiles" => check_may_read_any_file(claims),
        "DescribeState" | "RequestProgress" => check_may_read_any_entry(claims),
        "ListStreams" => need(claims.may_read_any_stream(), "streams"),
        // Their handlers limit a caller that may only submit to its own jobs.
        "GetJob" | "WatchJob" => {
            check(claims, Scope::QueuesSubmit, resource).or_else(|_| check(claims, Scope::QueuesRead, resource))
        }
        "CancelJob" | "DeleteJob" => check(claims, Scope::QueuesSubmit, resource),
        "SignalJob" => match resource {
            Resource::Queue(queue) if claims.rights.may_submit_to_queue(queue) => Ok(()),
            _ => need(
                matches!(resource, Resource::Queue(queue) if claims.rights.may_signal_queue(queue)),
                "queues.signal",
            ),
        },
        "ListSecrets" => check_may_read_any_secret(claims),
        // Their handlers check each key, write, topic or recipient that the request names.
        "DeleteEntries" | "ListEntries" | "ListEntryChanges" | "ListPastEntries" | "WatchEntries" | "Commit"
        | "WatchRoom" | "SendEphemeral" => Ok(()),
        // Their handlers leave out what the caller may not read.
        "ListDocuments" | "ListEvents" | "CountEvents" | "ListJobWaits" => Ok(()),
        _ => Err(Fault::internal("a method without a check of its scope")),
    }
}

/// Checks `scope` if it is the permission to read, write or list rooms. Any other scope passes here. This check runs
/// before the room is looked up, so that a caller without the permission does not learn whether the room exists.
pub fn check_room_level_scope(claims: &Claims, scope: Scope) -> Result<(), Fault> {
    match scope {
        Scope::RoomsRead | Scope::RoomsWrite | Scope::RoomsList | Scope::System => check(claims, scope, Resource::Room),
        _ => Ok(()),
    }
}

pub fn check_may_purge(claims: &Claims) -> Result<(), Fault> {
    need(claims.rights.purge, "purge")
}

pub fn check_room_access(claims: &Claims, room: &RoomName) -> Result<(), Fault> {
    if !claims.covers_room(room) {
        room.check_not_system()?;
    }
    need(claims.covers_room(room), "a grant for this room")
}

/// Refuses claims that have ended with an earlier room of this name.
pub fn check_room_life(
    claims: &Claims,
    room: &RoomName,
    lives: Option<&conclave_room::RoomLives>,
) -> Result<(), Fault> {
    match lives.zip(claims.issued_for_room(room)) {
        Some((lives, issued)) if lives.has_ended(issued.time) => Err(issued.refusal()),
        _ => Ok(()),
    }
}

pub fn check_may_send_to_queue(claims: &Claims, queue: &QueueName) -> Result<(), Fault> {
    need(claims.may_send_to_queue(queue), "queues.send")
}

pub fn check_may_receive_from_queue(claims: &Claims, queue: &QueueName) -> Result<(), Fault> {
    need(claims.may_receive_from_queue(queue), "queues.receive")
}

pub fn check_may_list_queues(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_list_queues(), "queues.list")
}

pub fn check_may_broadcast(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_broadcast(), "messaging.broadcast")
}

pub fn check_may_send_message(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_send_messages(), "messaging.send")
}

pub fn check_may_read_messages(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_read_messages(), "messaging.read")
}

pub fn check_may_list_participants(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_list_participants(), "messaging.list")
}

pub fn check_may_open_any_document(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_open_any_document(), "sync")
}

pub fn check_may_open_document(claims: &Claims, path: &DocumentPath) -> Result<(), Fault> {
    need(claims.may_open_document(path), "sync")
}

pub fn check_may_edit_document(claims: &Claims, path: &DocumentPath) -> Result<(), Fault> {
    need(claims.may_edit_document(path), "sync, not read-only")
}

pub fn check_may_write_entry(claims: &Claims, key: &EntryKey) -> Result<(), Fault> {
    require_scope_for_selected_keys(claims.may_write_state_entry(key), "state, not read-only", "name")
}

pub fn check_may_write_prefix(claims: &Claims, prefix: &KeyPrefix) -> Result<(), Fault> {
    let is_allowed = claims.may_write_state_entries_with_prefix(prefix);
    require_scope_for_selected_keys(is_allowed, "state, not read-only", "prefix")
}

pub fn check_may_read_prefix(claims: &Claims, prefix: &KeyPrefix, field: &str) -> Result<(), Fault> {
    require_scope_for_selected_keys(claims.may_read_state_entries_with_prefix(prefix), "state", field)
}

pub fn check_may_read_key_or_prefix(claims: &Claims, selector: &KeySelector) -> Result<(), Fault> {
    match selector {
        KeySelector::Key(key) => require_scope_for_selected_keys(claims.may_read_state_entry(key), "state", "key"),
        KeySelector::Prefix(prefix) => check_may_read_prefix(claims, prefix, "prefix"),
    }
}

pub fn check_may_read_any_entry(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_read_any_state_entry(), "state")
}

pub fn check_may_write_file(claims: &Claims, path: &FilePath) -> Result<(), Fault> {
    need(claims.may_write_file(path.as_str()), "files, not read-only")
}

pub fn check_may_read_any_file(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_read_any_file(), "files")
}

pub fn check_may_call_toolkit(claims: &Claims, toolkit: &str) -> Result<(), Fault> {
    need(claims.may_call_toolkit(toolkit), "calls.call")
}

pub fn check_may_read_any_secret(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_read_any_secret(), "secrets")
}

/// Like [`need`], for a scope that the caller needs for every state key that the request selects. The error names
/// `field`, the request field that selects the keys.
fn require_scope_for_selected_keys(allowed: bool, scope: &str, field: &str) -> Result<(), Fault> {
    need(allowed, scope).map_err(|mut fault| {
        fault.message += &format!(" for every key that `{field}` selects");
        fault.with("field", field)
    })
}

fn need(allowed: bool, scope: &str) -> Result<(), Fault> {
    if allowed { Ok(()) } else { Err(Fault::scope_missing(scope)) }
}
