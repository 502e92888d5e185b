//! Reads a range of one version of a file.

use std::ops::Range;

use bytes::Bytes;
use conclave_proto::v1;
use conclave_proto::v1::ErrorReason;
use conclave_room::operation::KeepFileVersion;
use conclave_room::read::{FileVersion, FilesView};
use conclave_room::{Command, FileContent, FileRefusal, Home, Origin, PartBody, TableError};
use conclave_room_wire::files;
use conclave_types::file::{DEFAULT_READ_BYTES, MAX_READ_BYTES};
use conclave_types::{FilePath, RoomUid, ShardId};

use super::reads::view;
use super::requests::{self, INLINE_BYTES};
use crate::faults::Fault;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;
use crate::state::reads::RoomOnLeader;

pub async fn read_file(
    at: RoomOnLeader<'_>,
    path: &FilePath,
    request: v1::ReadFileRequest,
) -> Result<v1::ReadFileResponse, Fault> {
    requests::check_size("length", MAX_READ_BYTES as usize, request.length as usize)?;
    let length = if request.length == 0 { DEFAULT_READ_BYTES } else { request.length };
    at.shard.wait_for_read_consistency(request.consistency).await?;
    let tables = match request.trash_id.is_empty() {
        true => at.shard.snapshot_tables(),
        false => at.shard.snapshot_with_trashed_room(at.room)?,
    };
    let FileVersion { file, needs_keeping } = find_version(at, &tables, path, &request.etag)?;
    if needs_keeping {
        let operation = KeepFileVersion { room: at.room, id: file.content.id }.into();
        let kept = at.leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation }).await;
        // The client asked for a read, so it must not hear of a write with an unknown outcome.
        kept.map_err(|_| at.shard.not_leader_error())?;
    }
    let is_whole =
        file.content.home == Home::Embedded && request.offset == 0 && file.content.size_bytes <= length.into();
    if request.only_whole && !is_whole {
        let revision = view(at, &tables)?.revision.0;
        return Ok(v1::ReadFileResponse {
            file: Some(files::file(at.room, path, file)),
            revision,
            ..Default::default()
        });
    }
    let read = RangeRead {
        tables,
        shard_id: at.shard.id(),
        room: at.room,
        content: file.content.clone(),
        range: request.offset..request.offset.saturating_add(length.into()),
    };
    let is_large = file.content.home == Home::Embedded && file.content.size_bytes > INLINE_BYTES as u64;
    let response = if is_large { at.shard.workers().request(move || read.run()).await? } else { read.run() };
    let response = response.map_err(broken)?;
    at.shard.instruments().files_read.add(response.data.len() as u64);
    Ok(v1::ReadFileResponse { file: Some(files::file(at.room, path, file)), ..response })
}

fn find_version(
    at: RoomOnLeader<'_>,
    tables: &SnapshotTables,
    path: &FilePath,
    etag: &str,
) -> Result<FileVersion, Fault> {
    let view = view(at, tables)?;
    if etag.is_empty() {
        let file = view.file(path).map_err(broken)?.ok_or_else(|| files::refused(FileRefusal::NotFound))?;
        return Ok(FileVersion { file, needs_keeping: false });
    }
    view.version(path, requests::version(etag), at.leading.time.stamp()).map_err(broken)?.ok_or_else(|| {
        let message = "the path has no version with this etag any more: start the download again";
        Fault::new(ErrorReason::FileVersionGone, message).with("field", "etag")
    })
}

/// A read of parts, from the snapshot in which their manifest was found.
struct RangeRead {
    tables: SnapshotTables,
    shard_id: ShardId,
    room: RoomUid,
    content: FileContent,
    range: Range<u64>,
}

impl RangeRead {
    /// Returns the response without its `file`.
    fn run(self) -> Result<v1::ReadFileResponse, TableError> {
        let view = FilesView::open(&self.tables, self.shard_id, self.room)?;
        let view = view.ok_or_else(|| TableError("a room has vanished from a snapshot".to_owned()))?;
        let mut pieces = Vec::new();
        let mut stored = Vec::new();
        for (offset, part) in view.parts(&self.content, self.range.clone())? {
            match part.body {
                PartBody::Embedded(data) => {
                    let within = |position: u64| position.saturating_sub(offset).min(data.len() as u64) as usize;
                    pieces.push(data.slice(within(self.range.start)..within(self.range.end)));
                }
                PartBody::Object { name, size_bytes } => {
                    stored.push(v1::StoredPart { object: name, size_bytes, crc32c: part.crc32c, offset });
                }
            }
        }
        let data = match &pieces[..] {
            [only] => only.clone(),
            several => Bytes::from(several.concat()),
        };
        Ok(v1::ReadFileResponse { file: None, revision: view.revision.0, data, stored })
    }
}
