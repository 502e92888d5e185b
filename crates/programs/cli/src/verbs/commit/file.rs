//! Converts a commit file to a `CommitRequest`.
//!
//! The file holds the request as protobuf JSON. To make the file easier to write by hand, the parser also accepts the
//! notations of the other commands: content as `text` or `json`, durations such as `5m`, and delivery ids such as
//! `12.1`. Checking names and limits is left to the server.

mod conditions;
pub(in crate::verbs) mod decode;
mod field;
mod files;
mod streams;
mod writes;

use anyhow::Result;
use conclave_proto::v1;
use conclave_types::RoomName;

use crate::verbs::rooms;
use field::Field;

/// Parses the bytes of a commit file. An error names the field that is wrong, such as `writes[2].putEntry.ttl`.
pub fn parse(bytes: &[u8], room: &RoomName) -> Result<v1::CommitRequest> {
    let json = decode::json(bytes)?;
    let [conditions, writes, parent, request_id] =
        Field::root(&json).fields(["conditions", "writes", "parent", "requestId"])?;
    let request = v1::CommitRequest {
        parent: rooms::name(room),
        conditions: conditions.list(conditions::commit_condition)?,
        writes: writes.list(writes::write)?,
        request_id: request_id.or_default()?,
    };
    let parent_in_file: String = parent.or_default()?;
    if !parent_in_file.is_empty() && parent_in_file != request.parent {
        return Err(parent.error(format!("must be {}, the room on the command line, or be left out", request.parent)));
    }
    if request.writes.is_empty() {
        return Err(writes.error("must hold at least one write"));
    }
    Ok(request)
}

#[cfg(test)]
mod tests;
