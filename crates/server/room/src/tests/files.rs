//! Tests of files, and their helpers. Uploads have parts of four bytes here.

mod attached;
mod cleanup;
mod encoding;
mod held;
mod listing;
mod model;
mod salvage;
mod uploads;
mod writes;

use std::num::NonZeroU32;

use bytes::Bytes;
use conclave_types::file::DEFAULT_DOWNLOAD_GRACE_MS as GRACE;
use conclave_types::{ContentId, Revision, Timestamp};

use super::harness::{MINUTE, ROOM, SHARD, Shard};
use crate::keys::{Keys, Tag};
use crate::operation::{
    CreateUpload, DeleteFile, DeleteUpload, FinishUpload, MoveFile, PutFile, UpdateFileLimits, UploadPart,
};
use crate::read::{self, FilesView};
use crate::{FileCondition, FilePart, FileRefusal, FileWrite, Home, Operation, Outcome, PartBody, Refusal};

const NO_LIMITS: UpdateFileLimits = UpdateFileLimits {
    room: ROOM,
    max_files: None,
    max_embedded_bytes: None,
    max_object_bytes: None,
    download_grace_ms: None,
};
const ABSENT: FileCondition = FileCondition::Revision(Revision(0));

fn write_if(path: &str, condition: FileCondition) -> FileWrite {
    FileWrite { room: ROOM, path: path.parse().unwrap(), writer: "ann".parse().unwrap(), condition }
}

fn write(path: &str) -> FileWrite {
    write_if(path, FileCondition::Always)
}

fn put(path: &str, data: &str) -> PutFile {
    PutFile {
        write: write(path),
        attributes: Box::default(),
        data: Bytes::from(data.to_owned()),
        crc32c: crc32c::crc32c(data.as_bytes()),
        sha256: String::new(),
        max_shard_bytes: u64::MAX,
    }
}

fn create(path: &str) -> CreateUpload {
    CreateUpload {
        write: write(path),
        attributes: Box::default(),
        home: Home::Embedded,
        part_bytes: NonZeroU32::new(4).unwrap(),
        total_bytes: None,
        ttl_ms: MINUTE,
        max_shard_bytes: u64::MAX,
    }
}

fn part(path: &str, id: ContentId, offset: u64, data: &str) -> UploadPart {
    let part = FilePart::embedded(Bytes::from(data.to_owned()));
    UploadPart { room: ROOM, path: path.parse().unwrap(), id, offset, part, max_shard_bytes: u64::MAX }
}

fn finish(path: &str, id: ContentId, size_bytes: u64) -> FinishUpload {
    FinishUpload { write: write(path), id, size_bytes, crc32c: None, sha256: String::new() }
}

fn abort(path: &str, id: ContentId) -> DeleteUpload {
    DeleteUpload { room: ROOM, path: path.parse().unwrap(), id }
}

fn move_file(path: &str, to: &str) -> MoveFile {
    MoveFile { write: write(path), to: to.parse().unwrap(), overwrite: true }
}

fn delete(path: &str) -> DeleteFile {
    DeleteFile { write: write(path), trash: None }
}

impl Shard {
    fn files(&self) -> FilesView<'_> {
        FilesView::open(&self.tables, SHARD, ROOM).unwrap().unwrap()
    }

    /// Applies an operation that must succeed. Returns the id of its file or upload, if it has one.
    #[track_caller]
    fn accepts(&mut self, operation: impl Into<Operation>) -> ContentId {
        let operation: Operation = operation.into();
        match self.run(operation) {
            Outcome::FileWritten { file: Some(file), .. } => file.content.id,
            Outcome::UploadCreated { upload, .. } => upload.received.id,
            Outcome::Refused(refusal) | Outcome::CommitRefused { refusal, .. } => panic!("refused: {refusal:?}"),
            _ => ContentId(0),
        }
    }

    #[track_caller]
    fn refuses(&mut self, operation: impl Into<Operation>, refusal: FileRefusal) {
        let operation: Operation = operation.into();
        assert_eq!(self.run(operation), Outcome::Refused(Refusal::File(refusal)));
    }

    fn text_of_file(&self, path: &str) -> Option<String> {
        self.text_of_version(path, self.files().file(&path.parse().unwrap()).unwrap()?.content.id)
    }

    /// Reads a version, and checks its checksum.
    fn text_of_version(&self, path: &str, id: ContentId) -> Option<String> {
        let content = self.files().version(&path.parse().unwrap(), id, Timestamp(self.now)).unwrap()?.file.content;
        let mut bytes = Vec::new();
        for (_, part) in self.files().parts(&content, 0..u64::MAX).unwrap() {
            let PartBody::Embedded(data) = part.body else { panic!("the part is not embedded") };
            bytes.extend_from_slice(&data);
        }
        assert_eq!(content.crc32c, crc32c::crc32c(&bytes));
        Some(String::from_utf8(bytes).unwrap())
    }

    fn fire_timers_after(&mut self, ms: u64) {
        self.wait(ms);
        self.advance();
    }

    fn count_records_with_tag(&self, tag: Tag) -> u64 {
        let has_tag = |key: &Vec<u8>| Keys::new(SHARD).split_room_data_key(key).is_ok_and(|(of, _)| of == tag as u8);
        self.tables.dump().into_keys().filter(has_tag).count() as u64
    }

    #[track_caller]
    fn assert_no_content_is_left(&self) {
        let header = self.files().header().unwrap();
        assert_eq!([header.files, header.uploads, header.parts], [0; 3]);
        assert_eq!([header.embedded_bytes, header.object_bytes, header.retired_bytes], [0; 3]);
        let tags = [Tag::File, Tag::Upload, Tag::RetiredContent, Tag::FilePart];
        assert_eq!(tags.map(|tag| self.count_records_with_tag(tag)), [0; 4]);
        assert_eq!((read::shard_file_bytes(&self.tables, SHARD), self.next_due()), (Ok(0), None));
    }
}
