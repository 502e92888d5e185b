//! Converts the entries of the trash to their messages in the API.

use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, TrashKind};
use conclave_room::read::{TrashHolder, Trashed};
use conclave_room::{RoomState, TrashContent};
use conclave_types::TrashId;

pub fn record(trashed: Trashed, holder: TrashHolder) -> v1::TrashRecord {
    let TrashHolder { name, annotations, state } = holder;
    let (position, Trashed { room, revision, entry }) = (trashed.position(), trashed);
    let counted_bytes = entry.counted_bytes();
    let common = v1::TrashEntry {
        id: TrashId::Room(revision).to_string(),
        room: format!("rooms/{name}"),
        size_bytes: entry.total_bytes(),
        deleter: entry.deleter.to_string(),
        delete_time: Some(timestamp(entry.wall_time)),
        expire_time: Some(timestamp(entry.wall_time.plus_ms(entry.period_ms))),
        ..Default::default()
    };
    let mut record = v1::TrashRecord {
        holder: common.room.clone(),
        holder_uid: room.to_string(),
        revision: revision.0,
        position: position.to_bytes().into(),
        counted_bytes,
        hidden: state != RoomState::Active && !matches!(entry.content, TrashContent::Room { .. }),
        ..Default::default()
    };
    let of_kind = |kind: TrashKind, path: &str| v1::TrashEntry { kind: kind.into(), path: path.into(), ..common };
    record.entry = Some(match entry.content {
        TrashContent::Room { .. } => v1::TrashEntry { annotations, ..of_kind(TrashKind::Room, "") },
        TrashContent::Document(document) => of_kind(TrashKind::Document, document.path()),
        TrashContent::File(path, _) => of_kind(TrashKind::File, path.as_str()),
        TrashContent::Held(held) => {
            record.payload = held.payload;
            v1::TrashEntry {
                id: TrashId::Tables(revision).to_string(),
                room: format!("rooms/{}", held.owner),
                kind: held.kind as i32,
                branch: held.branch,
                ..of_kind(TrashKind::Unspecified, &held.path)
            }
        }
    });
    record
}
