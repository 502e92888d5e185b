//! Checks the permissions in a caller's claims. Each error names the missing scope.

use conclave_auth::Claims;
use conclave_proto::methods::Scope;
use conclave_types::{DocumentPath, QueueName, RoomName};

use crate::faults::Fault;

/// The resource that a scope is checked for.
#[derive(Debug, Clone, Copy)]
pub enum Resource<'a> {
    Room,
    Queue(&'a QueueName),
    Document(&'a DocumentPath),
}

/// Checks the scope that a method's options name.
pub fn check(claims: &Claims, scope: Scope, resource: Resource<'_>) -> Result<(), Fault> {
    match (scope, resource) {
        (Scope::None | Scope::ByRequest, _) => Ok(()),
        (Scope::RoomsRead, _) => need(claims.may_read_rooms(), "rooms.read"),
        (Scope::RoomsWrite, _) => need(claims.may_write_rooms(), "rooms.write"),
        (Scope::RoomsList, _) => need(claims.may_list_rooms(), "rooms.list"),
        (Scope::QueuesSend, Resource::Queue(queue)) => queue_send(claims, queue),
        (Scope::QueuesReceive, Resource::Queue(queue)) => queue_receive(claims, queue),
        (Scope::QueuesList, _) => queue_list(claims),
        (Scope::MessagingBroadcast, _) => messaging_broadcast(claims),
        (Scope::MessagingRead, _) => messaging_read(claims),
        (Scope::MessagingList, _) => participants_list(claims),
        (Scope::SyncRead, Resource::Document(path)) => document_open(claims, path),
        (Scope::SyncWrite, Resource::Document(path)) => document_edit(claims, path),
        (Scope::QueuesSend | Scope::QueuesReceive | Scope::SyncRead | Scope::SyncWrite | Scope::Unspecified, _) => {
            Err(Fault::internal("a method whose scope does not fit its resource"))
        }
    }
}

/// Checks the permissions to read, write or list rooms; accepts any other scope. Called before the room is looked up,
/// so that a caller without the permission does not learn whether the room exists.
pub fn check_before_lookup(claims: &Claims, scope: Scope) -> Result<(), Fault> {
    match scope {
        Scope::RoomsRead | Scope::RoomsWrite | Scope::RoomsList => check(claims, scope, Resource::Room),
        _ => Ok(()),
    }
}

pub fn in_room(claims: &Claims, room: &RoomName) -> Result<(), Fault> {
    need(claims.open_room(room), "a grant for this room")
}

pub fn queue_send(claims: &Claims, queue: &QueueName) -> Result<(), Fault> {
    need(claims.may_send(queue), "queues.send")
}

pub fn queue_receive(claims: &Claims, queue: &QueueName) -> Result<(), Fault> {
    need(claims.may_receive(queue), "queues.receive")
}

pub fn queue_list(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_list_queues(), "queues.list")
}

pub fn messaging_broadcast(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_broadcast(), "messaging.broadcast")
}

pub fn messaging_send(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_send_messages(), "messaging.send")
}

pub fn messaging_read(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_read_messages(), "messaging.read")
}

pub fn participants_list(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_list_participants(), "messaging.list")
}

pub fn documents(claims: &Claims) -> Result<(), Fault> {
    need(claims.may_open_any_document(), "sync")
}

pub fn document_open(claims: &Claims, path: &DocumentPath) -> Result<(), Fault> {
    need(claims.may_open(path), "sync")
}

pub fn document_edit(claims: &Claims, path: &DocumentPath) -> Result<(), Fault> {
    need(claims.may_edit(path), "sync, not read-only")
}

fn need(allowed: bool, scope: &str) -> Result<(), Fault> {
    if allowed { Ok(()) } else { Err(Fault::scope_missing(scope)) }
}
