//! Converts a commit file to a `CommitRequest`.
//!
//! The file holds the request as protobuf JSON. To make the file easier to write by hand, the parser also accepts the
//! notations of the other commands: content as `text` or `json`, durations such as `5m`, and delivery ids such as
//! `12.1`. Checking names and limits is left to the server.

pub(in crate::verbs) mod decode;
mod notation;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_proto::{FILE_DESCRIPTOR_SET, v1};
use conclave_types::RoomName;
use prost_reflect::{DescriptorPool, DynamicMessage};

use crate::verbs::rooms;

/// Parses the bytes of a commit file. An error names the field that is wrong, such as `writes[2].putEntry.ttl`.
pub fn parse(bytes: &[u8], room: &RoomName) -> Result<v1::CommitRequest> {
    let pool = DescriptorPool::decode(FILE_DESCRIPTOR_SET)?;
    let descriptor = pool.get_message_by_name("conclave.v1.CommitRequest").expect("a message of the API");
    let mut json = decode::json(bytes)?;
    let object = json.as_object_mut().context("must be an object with the fields conditions and writes")?;
    notation::rewrite_object(&descriptor, object, "")?;
    let mut message = DynamicMessage::new(descriptor);
    conclave_http::merge_json(&mut message, &json.to_string()).map_err(|invalid| anyhow!("{invalid}"))?;
    let request: v1::CommitRequest = message.transcode_to()?;

    let parent = rooms::name(room);
    ensure!(
        request.parent.is_empty() || request.parent == parent,
        "parent: must be {parent}, the room on the command line, or be left out"
    );
    ensure!(!request.writes.is_empty(), "writes: must hold at least one write");
    Ok(v1::CommitRequest { parent, ..request })
}

#[cfg(test)]
mod tests;
