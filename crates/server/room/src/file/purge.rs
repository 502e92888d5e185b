//! Releases what the files of a deleted room hold outside the room: timers, objects, and a share of the shard's limit.

use conclave_types::RoomUid;

use super::header::ShardFileBytes;
use super::retired::Retired;
use crate::codec::Record;
use crate::keys::{Due, Keys, Tag};
use crate::state::State;
use crate::{File, FilesHeader, Home, TableError, TableReads, Upload, object_prefix, outbox};

/// Call this for each key of a deleted room, before deleting the key.
pub(crate) fn release_file_record(state: &mut State<'_>, room: RoomUid, key: &[u8]) -> Result<(), TableError> {
    let (number, _) = state.keys.split_room_data_key(key)?;
    let tags = [Tag::FilesHeader, Tag::File, Tag::Upload, Tag::RetiredContent];
    let Some(tag) = tags.into_iter().find(|tag| *tag as u8 == number) else { return Ok(()) };
    let Some(value) = state.overlay.get(key)? else { return Ok(()) };
    let (id, due, home) = match tag {
        Tag::File => {
            let content = File::decode(value)?.content;
            (content.id, None, Some(content.home))
        }
        Tag::Upload => {
            let upload = Upload::decode(value)?;
            (upload.received.id, Some(upload.due), Some(upload.received.home))
        }
        Tag::RetiredContent => {
            let retired = Retired::decode(value)?;
            (Keys::parse_trailing_content_id(key)?, Some(retired.due), retired.parts.map(|parts| parts.home))
        }
        _ => {
            let header = FilesHeader::decode(value)?;
            return ShardFileBytes::release(state, header.embedded_bytes + header.retired_bytes);
        }
    };
    if let Some(due) = due {
        state.unschedule(due, &Due::Content(room, id));
    }
    match home {
        Some(Home::Objects(_)) => outbox::release_object(state, object_prefix(room, id)),
        Some(Home::Embedded) | None => Ok(()),
    }
}
