//! Defines one part of a file's content.

use bytes::Bytes;

use crate::TableError;
use crate::codec::{Reader, Record, Writer};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilePart {
    /// Computed before the part is proposed, so that applying it does not read its bytes.
    pub crc32c: u32,
    pub body: PartBody,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartBody {
    Embedded(Bytes),
    Object { name: String, size_bytes: u32 },
}

impl FilePart {
    pub fn embedded(data: Bytes) -> FilePart {
        FilePart { crc32c: crc32c::crc32c(&data), body: PartBody::Embedded(data) }
    }

    /// Returns the number of the file's bytes that the part stands for.
    pub fn size_bytes(&self) -> u64 {
        match &self.body {
            PartBody::Embedded(data) => data.len() as u64,
            PartBody::Object { size_bytes, .. } => u64::from(*size_bytes),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        match &self.body {
            PartBody::Embedded(data) => data.len(),
            PartBody::Object { name, .. } => name.len(),
        }
    }
}

impl Record for FilePart {
    const NAME: &'static str = "part of a file";

    fn expected_bytes(&self) -> usize {
        const NUMBERS_BYTES: usize = 12;
        NUMBERS_BYTES + self.payload_bytes()
    }

    fn write(&self, writer: &mut Writer) {
        writer.varint(self.crc32c.into());
        match &self.body {
            PartBody::Embedded(data) => {
                writer.u8(0);
                writer.rest(data);
            }
            PartBody::Object { name, size_bytes } => {
                writer.u8(1);
                writer.bytes(name.as_bytes());
                writer.varint(u64::from(*size_bytes));
            }
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let crc32c = reader.u32()?;
        let body = match reader.flag()? {
            false => PartBody::Embedded(reader.rest()),
            true => PartBody::Object { name: reader.text()?, size_bytes: reader.u32()? },
        };
        Ok(FilePart { crc32c, body })
    }
}
