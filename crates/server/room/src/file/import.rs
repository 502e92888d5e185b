//! Stores an archived file with its revision, writer and times.

use bytes::Bytes;
use conclave_types::file::FILE_PART_BYTES;
use conclave_types::{ContentId, FilePath, RoomUid};

use super::header::ShardFileBytes;
use super::write::{check_new_path, find_file};
use crate::archive::import::require;
use crate::codec::Record;
use crate::state::State;
use crate::transaction::ApplyError;
use crate::{File, FileContent, FilePart, FileRefusal, FilesHeader, Home, Upload};

/// The content is `data`, or the upload that the file's content id names. The archive never chooses a home or object.
pub(crate) fn file(
    state: &mut State<'_>,
    room: RoomUid,
    path: FilePath,
    file: File,
    data: Bytes,
    max_shard_bytes: u64,
) -> Result<(), ApplyError> {
    FilesHeader::update(state, room, |state, header| {
        require(find_file(state, room, path.as_str())?.is_none())?;
        check_new_path(state, room, &path)?;
        let content = if file.content.id == ContentId(0) {
            let id = header.allocate_id(state.clock());
            let part = FilePart::embedded(data);
            let size_bytes = part.size_bytes();
            if size_bytes > 0 {
                ShardFileBytes::with(state, size_bytes, max_shard_bytes)?.store(state);
                state.overlay.put(state.keys.file_part(room, id, 0), part.encode());
                header.parts += 1;
                header.embedded_bytes += size_bytes;
            }
            FileContent { id, home: Home::Embedded, part_bytes: FILE_PART_BYTES, size_bytes, crc32c: part.crc32c }
        } else {
            let upload = Upload::find(&state.overlay, &state.keys, room, &path, file.content.id)?;
            let upload = upload.ok_or(FileRefusal::UploadNotFound)?;
            require(upload.early.is_empty())?;
            upload.remove(state, header, room)?;
            upload.received
        };
        require(content.size_bytes == file.content.size_bytes && content.crc32c == file.content.crc32c)?;
        header.files += 1;
        state.overlay.put(state.keys.file(room, path.as_str()), File { content, ..file }.encode());
        Ok(())
    })
}
