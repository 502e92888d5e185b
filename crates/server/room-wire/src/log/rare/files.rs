//! Converts the operations on files to and from their messages in `log_files.proto`.

use std::num::NonZeroU32;

use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::file_write::Condition;
use conclave_proto::internal::v1::upload_part_operation::Body;
use conclave_room::operation::{
    CreateUpload, DeleteFile, DeleteUpload, FinishUpload, KeepFileVersion, MoveFile, PutFile, UpdateFileLimits,
    UploadPart,
};
use conclave_room::{FileAttributes, FileCondition, FilePart, FileWrite, Home, PartBody};
use conclave_types::{ContentId, Revision};

use super::Rare;
use crate::log::{DecodeBatchError, Decoded, room_uid};

fn missing(field: &'static str) -> DecodeBatchError {
    DecodeBatchError::Missing { message: "an operation on a file", field }
}

fn write_to_message(write: &FileWrite) -> wire::FileWrite {
    wire::FileWrite {
        slot: write.room.slot.0.into(),
        room: write.room.number.0,
        path: write.path.to_string(),
        writer: write.writer.to_string(),
        condition: match write.condition {
            FileCondition::Always => None,
            FileCondition::Present => Some(Condition::Present(true)),
            FileCondition::Revision(revision) => Some(Condition::Revision(revision.0)),
            FileCondition::Etag(id) => Some(Condition::Etag(id.0)),
        },
    }
}

fn write_from_message(message: Option<wire::FileWrite>) -> Decoded<FileWrite> {
    let message = message.ok_or_else(|| missing("write"))?;
    Ok(FileWrite {
        room: room_uid(message.slot, message.room)?,
        path: message.path.parse()?,
        writer: message.writer.parse()?,
        condition: match message.condition {
            None => FileCondition::Always,
            Some(Condition::Present(_)) => FileCondition::Present,
            Some(Condition::Revision(revision)) => FileCondition::Revision(Revision(revision)),
            Some(Condition::Etag(id)) => FileCondition::Etag(ContentId(id)),
        },
    })
}

impl Rare for PutFile {
    type Message = wire::PutFileOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            write: Some(write_to_message(&self.write)),
            content_type: self.attributes.content_type.clone(),
            metadata: self.attributes.metadata.clone(),
            data: self.data.clone(),
            sha256: self.sha256.clone(),
            crc32c: self.crc32c,
            max_shard_bytes: self.max_shard_bytes,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(PutFile {
            write: write_from_message(message.write)?,
            attributes: Box::new(FileAttributes { content_type: message.content_type, metadata: message.metadata }),
            data: message.data,
            sha256: message.sha256,
            crc32c: message.crc32c,
            max_shard_bytes: message.max_shard_bytes,
        })
    }
}

impl Rare for CreateUpload {
    type Message = wire::CreateUploadOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            write: Some(write_to_message(&self.write)),
            content_type: self.attributes.content_type.clone(),
            metadata: self.attributes.metadata.clone(),
            store: self.home.store().to_owned(),
            part_bytes: self.part_bytes.get(),
            total_bytes: self.total_bytes,
            ttl_ms: self.ttl_ms,
            max_shard_bytes: self.max_shard_bytes,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(CreateUpload {
            write: write_from_message(message.write)?,
            attributes: Box::new(FileAttributes { content_type: message.content_type, metadata: message.metadata }),
            home: Home::of(message.store),
            part_bytes: NonZeroU32::new(message.part_bytes).ok_or_else(|| missing("part_bytes"))?,
            total_bytes: message.total_bytes,
            ttl_ms: message.ttl_ms,
            max_shard_bytes: message.max_shard_bytes,
        })
    }
}

impl Rare for UploadPart {
    type Message = wire::UploadPartOperation;

    fn to_message(&self) -> Self::Message {
        let body = match self.part.body.clone() {
            PartBody::Embedded(data) => Body::Data(data),
            PartBody::Object { name, size_bytes } => Body::Object(wire::PartObject { name, size_bytes }),
        };
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            path: self.path.to_string(),
            id: self.id.0,
            offset: self.offset,
            max_shard_bytes: self.max_shard_bytes,
            crc32c: self.part.crc32c,
            body: Some(body),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let body = match message.body.ok_or_else(|| missing("body"))? {
            Body::Data(data) => PartBody::Embedded(data),
            Body::Object(wire::PartObject { name, size_bytes }) => PartBody::Object { name, size_bytes },
        };
        Ok(UploadPart {
            room: room_uid(message.slot, message.room)?,
            path: message.path.parse()?,
            id: ContentId(message.id),
            offset: message.offset,
            max_shard_bytes: message.max_shard_bytes,
            part: FilePart { crc32c: message.crc32c, body },
        })
    }
}

impl Rare for FinishUpload {
    type Message = wire::FinishUploadOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            write: Some(write_to_message(&self.write)),
            id: self.id.0,
            size_bytes: self.size_bytes,
            crc32c: self.crc32c,
            sha256: self.sha256.clone(),
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(FinishUpload {
            write: write_from_message(message.write)?,
            id: ContentId(message.id),
            size_bytes: message.size_bytes,
            crc32c: message.crc32c,
            sha256: message.sha256,
        })
    }
}

impl Rare for DeleteUpload {
    type Message = wire::DeleteUploadOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            path: self.path.to_string(),
            id: self.id.0,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(DeleteUpload {
            room: room_uid(message.slot, message.room)?,
            path: message.path.parse()?,
            id: ContentId(message.id),
        })
    }
}

impl Rare for MoveFile {
    type Message = wire::MoveFileOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { write: Some(write_to_message(&self.write)), to: self.to.to_string(), overwrite: self.overwrite }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(MoveFile {
            write: write_from_message(message.write)?,
            to: message.to.parse()?,
            overwrite: message.overwrite,
        })
    }
}

impl Rare for DeleteFile {
    type Message = wire::DeleteFileOperation;

    fn to_message(&self) -> Self::Message {
        let trash = self.trash.as_deref().map(super::trash::terms_to_message);
        Self::Message { write: Some(write_to_message(&self.write)), trash }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        let trash = message.trash.map(super::trash::terms_from_message).transpose()?.map(Box::new);
        Ok(DeleteFile { write: write_from_message(message.write)?, trash })
    }
}

impl Rare for UpdateFileLimits {
    type Message = wire::UpdateFileLimitsOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message {
            slot: self.room.slot.0.into(),
            room: self.room.number.0,
            max_files: self.max_files,
            max_embedded_bytes: self.max_embedded_bytes,
            max_object_bytes: self.max_object_bytes,
            download_grace_ms: self.download_grace_ms,
        }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(UpdateFileLimits {
            room: room_uid(message.slot, message.room)?,
            max_files: message.max_files,
            max_embedded_bytes: message.max_embedded_bytes,
            max_object_bytes: message.max_object_bytes,
            download_grace_ms: message.download_grace_ms,
        })
    }
}

impl Rare for KeepFileVersion {
    type Message = wire::KeepFileVersionOperation;

    fn to_message(&self) -> Self::Message {
        Self::Message { slot: self.room.slot.0.into(), room: self.room.number.0, id: self.id.0 }
    }

    fn from_message(message: Self::Message) -> Decoded<Self> {
        Ok(KeepFileVersion { room: room_uid(message.slot, message.room)?, id: ContentId(message.id) })
    }
}
