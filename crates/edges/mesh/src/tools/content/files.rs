//! Lists, reads, writes and deletes the room's files.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_client::content_type_of;
use conclave_proto::v1::file_condition::Kind;
use conclave_proto::v1::{DeleteFileRequest, File, FileCondition, ListFilesRequest, PutFileRequest, ReadFileRequest};
use serde_json::{Value, json};

use super::{Listing, refusal};
use crate::actor::Actor;
use crate::error::{Error, Result};
use crate::room::format_time;
use crate::tools::parts::start_within;
use crate::tools::{Answer, Arguments, fields};

/// The label of a file that names the agent or person who wrote it. The host knows only the account.
const AUTHOR: &str = "mesh-author";

pub(super) async fn list(actor: &Actor, prefix: &str, page: &str, page_size: u32) -> Result<Listing> {
    let room = &actor.meshwork.room;
    let (prefix, page_token) = (prefix.to_owned(), page.to_owned());
    let request = ListFilesRequest { parent: room.path(), prefix, page_size, page_token, ..Default::default() };
    let page = room.call(request).await.map_err(refusal)?;
    Ok(Listing { rows: page.files.iter().map(describe).collect(), next_page: page.next_page_token })
}

pub(super) async fn read(actor: &Actor, path: &str, offset: u64) -> Result<Answer> {
    let length = actor.size.bytes as u32;
    let request = ReadFileRequest { name: name(actor, path), offset, length, ..Default::default() };
    let response = actor.meshwork.room.call(request).await.map_err(refusal)?;
    let file = response.file.unwrap_or_default();
    let (content, bytes) = encode_start(&response.data, actor.size.bytes);
    let next_offset = Some(offset + bytes as u64).filter(|next| *next < file.size_bytes);
    Ok([describe(&file), content, json!({"next_offset": next_offset})].into_iter().flat_map(fields).collect())
}

pub(super) async fn write(actor: &Actor, path: &str, arguments: &Arguments, request_id: String) -> Result<Answer> {
    let text = arguments.required("text")?;
    let data = if arguments.is_argument_true("base64") {
        STANDARD.decode(text).map_err(|error| Error::invalid("text", format!("is not base64: {error}")))?
    } else {
        text.as_bytes().to_vec()
    };
    let request = PutFileRequest {
        name: name(actor, path),
        data: data.into(),
        content_type: content_type_of(path).to_owned(),
        metadata: [(AUTHOR.to_owned(), actor.agent.clone())].into(),
        condition: arguments.text("if_etag").map(|etag| FileCondition { kind: Some(Kind::Etag(etag.to_owned())) }),
        request_id,
    };
    let response = actor.meshwork.room.call(request).await.map_err(refusal)?;
    Ok(fields(describe(&response.file.unwrap_or_default())))
}

/// Deletes a file. Returns false if there was none.
pub(super) async fn delete(actor: &Actor, path: &str, request_id: String) -> Result<bool> {
    let request = DeleteFileRequest { name: name(actor, path), request_id, ..Default::default() };
    Ok(actor.meshwork.room.call(request).await.map_err(refusal)?.deleted)
}

fn name(actor: &Actor, path: &str) -> String {
    format!("{}/files/{path}", actor.meshwork.room.path())
}

fn describe(file: &File) -> Value {
    json!({
        "path": file.path,
        "bytes": file.size_bytes,
        "etag": file.etag,
        "by": file.metadata.get(AUTHOR).unwrap_or(&file.writer),
        "time": file.update_time.map(format_time),
    })
}

/// Returns as much of `data` as fits into `max_bytes`, as text or else as base64, and the number of bytes taken.
fn encode_start(data: &[u8], max_bytes: usize) -> (Value, usize) {
    let text = match std::str::from_utf8(data) {
        // The range ends inside a character.
        Err(error) if error.error_len().is_none() && error.valid_up_to() > 0 => {
            std::str::from_utf8(&data[..error.valid_up_to()])
        }
        text => text,
    };
    match text {
        Ok(text) if !text.contains('\0') => {
            let start = start_within(text, max_bytes);
            (json!({"text": start}), start.len())
        }
        _ => {
            let start = &data[..data.len().min(max_bytes / 4 * 3)];
            (json!({"text": STANDARD.encode(start), "base64": true}), start.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_text_up_to_its_last_whole_character_and_other_bytes_are_base64() {
        assert_eq!(encode_start(&"aü".as_bytes()[..2], 8), (json!({"text": "a"}), 1));
        assert_eq!(encode_start(&[0xc3], 8), (json!({"text": "ww==", "base64": true}), 1));
        assert_eq!(encode_start(&[0; 8], 8), (json!({"text": "AAAAAAAA", "base64": true}), 6));
        assert_eq!(encode_start(&[], 8), (json!({"text": ""}), 0));
    }
}
