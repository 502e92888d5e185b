//! Gives a caller the same access to an entry that it would have to what was deleted.

use conclave_auth::{AccessibleRooms, Claims, Family, Need};
use conclave_edge::last_path_segment;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{TrashEntry, TrashKind};

pub fn may_read(claims: &Claims, entry: &TrashEntry) -> bool {
    claims.rooms.include(&last_path_segment(&entry.room))
        && match entry.kind() {
            TrashKind::Room => outlasts_rooms(claims) && (claims.may_read_rooms() || claims.may_write_rooms()),
            kind => require(claims, kind, Need::Read, &entry.path).is_ok(),
        }
}

pub fn require_write(claims: &Claims, kind: TrashKind, path: &str) -> Result<(), ApiError> {
    require(claims, kind, Need::Write, path)
}

pub fn require_for_rooms(claims: &Claims) -> Result<(), ApiError> {
    need(claims.may_write_rooms(), "rooms.write")?;
    need(outlasts_rooms(claims), "a grant for more than this one room")
}

pub fn require_purge(claims: &Claims) -> Result<(), ApiError> {
    need(claims.rights.purge, "purge")
}

/// False for a credential for one room. An earlier room with that name may have belonged to another user.
pub fn outlasts_rooms(claims: &Claims) -> bool {
    !matches!(claims.rooms, AccessibleRooms::One(_))
}

fn require(claims: &Claims, kind: TrashKind, access: Need, path: &str) -> Result<(), ApiError> {
    match (kind, access) {
        (TrashKind::Room | TrashKind::Unspecified, _) => require_for_rooms(claims),
        (TrashKind::Document, Need::Read) => need(claims.may_open_document(&path.parse()?), "sync"),
        (TrashKind::Document, Need::Write) => need(claims.may_edit_document(&path.parse()?), "sync, not read-only"),
        (TrashKind::File, Need::Read) => need(claims.may_read_file(path), "files"),
        (TrashKind::File, Need::Write) => need(claims.may_write_file(path), "files, not read-only"),
        (TrashKind::Database, _) => claims.rights.require_named(Family::Sql, access, path),
        (TrashKind::Table, _) => claims.rights.require_named(Family::Tables, access, path),
        (TrashKind::Memory, _) => claims.rights.require_named(Family::Memory, access, path),
    }
}

fn need(is_granted: bool, scope: &str) -> Result<(), ApiError> {
    if is_granted { Ok(()) } else { Err(ApiError::scope_missing(scope)) }
}
