//! Stores files. `docs/design/files.md` gives the reasons for this design.
//!
//! Content is a sequence of parts under a [`ContentId`]. Exactly one record owns the parts, and handing them to the
//! next owner copies nothing:
//!
//! ```text
//! Upload -- finish --> File -- replace, delete --> Retired -- timer --> parts removed in steps
//!    '------------- delete, deadline -----------------^
//! ```

pub(crate) mod attached;
pub(crate) mod changes;
pub(crate) mod header;
pub(crate) mod part;
pub(crate) mod refusal;
pub(crate) mod retired;
pub(crate) mod trash;
pub(crate) mod upload;
pub(crate) mod write;

pub(crate) mod create_upload;
pub(crate) mod delete;
pub(crate) mod delete_upload;
pub(crate) mod finish_upload;
pub(crate) mod import;
pub(crate) mod keep_version;
pub(crate) mod move_file;
pub(crate) mod put;
pub(crate) mod update_limits;
pub(crate) mod upload_part;

pub(crate) mod expire;
pub(crate) mod purge;

use conclave_types::{ContentId, ParticipantName, Revision, RoomUid, Timestamp};

use crate::TableError;
use crate::codec::{Reader, Record, Writer};
use crate::room::{Labels, label_bytes, read_labels, write_labels};

/// The manifest of a file, stored under its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    pub content: FileContent,
    pub attributes: FileAttributes,
    /// In hex; empty if unknown.
    pub sha256: String,
    pub revision: Revision,
    pub writer: ParticipantName,
    pub create_time: Timestamp,
    pub update_time: Timestamp,
}

/// A sequence of parts without a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileContent {
    pub id: ContentId,
    pub home: Home,
    /// Size of every part but the last; never 0.
    pub part_bytes: u32,
    pub size_bytes: u64,
    pub crc32c: u32,
}

/// The place that holds the bytes of some content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Home {
    Embedded,
    /// The object store of this name, which is not empty.
    Objects(String),
}

/// The description that a writer gives a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileAttributes {
    pub content_type: String,
    pub metadata: Labels,
}

/// Returns the folder of the objects of some content. Clients cannot choose it, so they cannot reach others' objects.
pub fn object_prefix(room: RoomUid, id: ContentId) -> String {
    format!("{room}/{id}")
}

impl Home {
    /// Returns the home for the name of an object store, or for an empty name.
    pub fn of(store: String) -> Home {
        if store.is_empty() { Home::Embedded } else { Home::Objects(store) }
    }

    /// Returns the name of the object store, or an empty name.
    pub fn store(&self) -> &str {
        match self {
            Home::Embedded => "",
            Home::Objects(store) => store,
        }
    }
}

impl FileContent {
    pub fn part_count(&self) -> u64 {
        self.size_bytes.div_ceil(self.part_bytes.into())
    }

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.id.0);
        writer.bytes(self.home.store().as_bytes());
        writer.varint(self.part_bytes.into());
        writer.varint(self.size_bytes);
        writer.varint(self.crc32c.into());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let content = FileContent {
            id: ContentId(reader.varint()?),
            home: Home::of(reader.text()?),
            part_bytes: reader.u32()?,
            size_bytes: reader.varint()?,
            crc32c: reader.u32()?,
        };
        if content.part_bytes == 0 { Err(reader.damaged("part size")) } else { Ok(content) }
    }
}

impl FileAttributes {
    fn payload_bytes(&self) -> usize {
        self.content_type.len() + label_bytes(&self.metadata)
    }

    fn write(&self, writer: &mut Writer) {
        writer.bytes(self.content_type.as_bytes());
        write_labels(writer, &self.metadata);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(FileAttributes { content_type: reader.text()?, metadata: read_labels(reader)? })
    }
}

impl Record for File {
    const NAME: &'static str = "file";

    fn write(&self, writer: &mut Writer) {
        self.content.write(writer);
        self.attributes.write(writer);
        writer.bytes(self.sha256.as_bytes());
        writer.revision(self.revision);
        writer.bytes(self.writer.as_bytes());
        writer.time(self.create_time);
        writer.time(self.update_time);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(File {
            content: FileContent::read(reader)?,
            attributes: FileAttributes::read(reader)?,
            sha256: reader.text()?,
            revision: reader.revision()?,
            writer: reader.participant()?,
            create_time: reader.time()?,
            update_time: reader.time()?,
        })
    }
}
