//! Replaces the places at which edges store a room's own identity, so that a copy does not pass for its original.

use conclave_edge::to_json;
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{ArchiveRecord, ArchivedRoom, Entry};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use crate::records::Record;

/// The annotation with the name under which MeshAgent's clients know the room.
pub const MESHAGENT_NAME: &str = "meshagent.name";
/// Linked meshworks address their messages to the id in this entry.
const MESHWORK: &str = "board/identity/meshwork";
/// The annotation and the entry with the id of a parc room.
const PARC_ANNOTATION: &str = "parc";
const PARC_ROOM: &str = "parc/data/room";

pub fn replace(record: &mut ArchiveRecord, import: &Record) {
    match &mut record.kind {
        Some(Kind::Room(ArchivedRoom { room: Some(room), .. })) => {
            room.annotations.remove(MESHAGENT_NAME);
            room.annotations.entry(PARC_ANNOTATION.into()).and_modify(|id| *id = parc_id(id, &import.room));
        }
        Some(Kind::Entry(entry)) if entry.key == MESHWORK => change_id(entry, |_| hash(&import.staging, 16)),
        Some(Kind::Entry(entry)) if entry.key == PARC_ROOM => change_id(entry, |id| parc_id(id, &import.room)),
        _ => {}
    }
}

/// Keeps an id that is no room name, if the parc edge maps it to the new room.
fn parc_id(id: &str, room: &str) -> String {
    if room == format!("parc-{}", hash(id, 20)) { id.into() } else { room.into() }
}

fn change_id(entry: &mut Entry, change: impl FnOnce(&str) -> String) {
    if let Ok(mut fields) = serde_json::from_slice::<Map<String, Value>>(&entry.value)
        && let Some(Value::String(id)) = fields.get_mut("id")
    {
        *id = change(id);
        entry.value = to_json(&fields).into();
    }
}

fn hash(text: &str, bytes: usize) -> String {
    hex::encode(&Sha256::digest(text)[..bytes])
}
