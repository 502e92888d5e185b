//! Encodes stored values: a version byte, then fields in a fixed order.
//!
//! Integers are LEB128 varints, and byte strings have a length prefix. The codec is written by hand, so that a library
//! upgrade cannot change the stored bytes. Tests next to each record type compare its encoding with fixed bytes. A
//! replica stops when it reads a version or tag that its build does not know. Skipping the unknown value would let
//! replicas diverge.

use std::ops::Range;
use std::str::FromStr;

use bytes::Bytes;
use conclave_types::{
    DocumentNumber, DocumentPath, EntryKey, FilePath, JobId, ParticipantName, QueueName, Revision, Sequence, SessionId,
    Timestamp,
};

use crate::TableError;

/// Returns the error for a corrupt stored value. The error stops the replica.
pub(crate) fn damaged(what: &str, why: &str) -> TableError {
    TableError(format!("stored {what} is damaged or from a newer version: {why}"))
}

/// Returns the size of a value encoded as a varint.
pub(crate) fn encoded_varint_len(value: u64) -> usize {
    (64 - (value | 1).leading_zeros() as usize).div_ceil(7)
}

/// A value that is stored in the shard's key-value tables.
pub(crate) trait Record: Sized {
    /// Name of the record type in error messages.
    const NAME: &'static str;
    const VERSION: u8 = 1;

    fn write(&self, writer: &mut Writer);

    fn read(reader: &mut Reader) -> Result<Self, TableError>;

    /// Estimates the bytes that [`Self::write`] produces, so the encoding buffer rarely has to grow. If the estimate is
    /// exact, the buffer becomes the encoded value without a further allocation.
    fn expected_bytes(&self) -> usize {
        64
    }

    fn encode(&self) -> Bytes {
        const VERSION_BYTES: usize = 1;
        let mut writer = Writer::with_capacity(VERSION_BYTES + self.expected_bytes());
        self.write_with_version(&mut writer);
        writer.finish()
    }

    fn write_with_version(&self, writer: &mut Writer) {
        writer.u8(Self::VERSION);
        self.write(writer);
    }

    fn decode(bytes: Bytes) -> Result<Self, TableError> {
        let mut reader = Reader { bytes, at: 0, what: Self::NAME };
        if reader.u8()? != Self::VERSION {
            return Err(reader.damaged("unknown version"));
        }
        let record = Self::read(&mut reader)?;
        reader.end()?;
        Ok(record)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Writer {
    bytes: Vec<u8>,
}

impl Writer {
    pub fn with_capacity(bytes: usize) -> Self {
        Writer { bytes: Vec::with_capacity(bytes) }
    }

    pub fn u8(&mut self, value: u8) {
        self.bytes.push(value);
    }

    pub fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.bytes.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
    }

    pub fn time(&mut self, time: Timestamp) {
        self.varint(time.0);
    }

    pub fn revision(&mut self, revision: Revision) {
        self.varint(revision.0);
    }

    /// Writes 0 for `None`, and otherwise the time plus one.
    pub fn optional_time(&mut self, time: Option<Timestamp>) {
        self.varint(time.map_or(0, |time| time.0.saturating_add(1)));
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.varint(bytes.len() as u64);
        self.bytes.extend_from_slice(bytes);
    }

    /// Writes the output of `content` with a length prefix. Returns the byte range of the content.
    pub fn write_with_length_prefix(
        &mut self,
        content: impl FnOnce(&mut Writer) -> Result<(), TableError>,
    ) -> Result<Range<usize>, TableError> {
        let at = self.bytes.len();
        self.bytes.push(0);
        content(self)?;
        let length = self.bytes.len() - at - 1;
        if length < 0x80 {
            self.bytes[at] = length as u8;
        } else {
            // The length does not fit into the one byte that was reserved for it, so write the content again behind a
            // multi-byte length. This is rare, because nearly all content is short.
            let content = self.bytes.split_off(at + 1);
            self.bytes.truncate(at);
            self.bytes(&content);
        }
        Ok(self.bytes.len() - length..self.bytes.len())
    }

    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the bytes already written in the given range.
    pub fn written(&self, at: &Range<usize>) -> &[u8] {
        &self.bytes[at.clone()]
    }

    /// Writes the name, or an empty string for `None`. A valid name is never empty.
    pub fn job_id(&mut self, job: &JobId) {
        self.bytes(job.queue.as_bytes());
        self.varint(job.item);
    }

    pub fn optional_participant(&mut self, participant: Option<&ParticipantName>) {
        self.bytes(participant.map_or(&[], |name| name.as_bytes()));
    }

    /// Writes the session id, or an empty byte string for `None`.
    pub fn optional_session(&mut self, session: Option<SessionId>) {
        match session {
            Some(session) => self.bytes(&session.0),
            None => self.bytes(&[]),
        }
    }

    /// Writes bytes without a length prefix. Only valid for the last field of a record.
    pub fn rest(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Removes and returns the bytes from `start` on.
    pub fn split_off(&mut self, start: usize) -> Bytes {
        self.bytes.split_off(start).into()
    }

    pub fn clear_and_shrink_to(&mut self, bytes: usize) {
        self.bytes.clear();
        self.bytes.shrink_to(bytes);
    }

    pub fn finish(self) -> Bytes {
        Bytes::from(self.bytes)
    }
}

pub(crate) struct Reader {
    bytes: Bytes,
    at: usize,
    what: &'static str,
}

impl Reader {
    /// Creates a reader for bytes that are embedded in another record and have no version byte.
    pub fn inner(bytes: Bytes, what: &'static str) -> Self {
        Reader { bytes, at: 0, what }
    }

    pub fn u8(&mut self) -> Result<u8, TableError> {
        let byte = *self.bytes.get(self.at).ok_or_else(|| self.damaged("too short"))?;
        self.at += 1;
        Ok(byte)
    }

    pub fn varint(&mut self) -> Result<u64, TableError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            if bits << shift >> shift != bits {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(self.damaged("number over 64 bits"))
    }

    pub fn u32(&mut self) -> Result<u32, TableError> {
        u32::try_from(self.varint()?).map_err(|_| self.damaged("number over 32 bits"))
    }

    pub fn time(&mut self) -> Result<Timestamp, TableError> {
        self.varint().map(Timestamp)
    }

    pub fn revision(&mut self) -> Result<Revision, TableError> {
        self.varint().map(Revision)
    }

    pub fn sequence(&mut self) -> Result<Sequence, TableError> {
        self.varint().map(Sequence)
    }

    pub fn optional_time(&mut self) -> Result<Option<Timestamp>, TableError> {
        Ok(self.varint()?.checked_sub(1).map(Timestamp))
    }

    pub fn bytes(&mut self) -> Result<Bytes, TableError> {
        let length = self.varint()?;
        let end = usize::try_from(length).ok().and_then(|length| self.at.checked_add(length));
        match end {
            Some(end) if end <= self.bytes.len() => {
                let bytes = self.bytes.slice(self.at..end);
                self.at = end;
                Ok(bytes)
            }
            _ => Err(self.damaged("too short")),
        }
    }

    pub fn text(&mut self) -> Result<String, TableError> {
        String::from_utf8(self.bytes()?.into()).map_err(|_| self.damaged("text is not UTF-8"))
    }

    pub fn flag(&mut self) -> Result<bool, TableError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(self.damaged("unknown flag")),
        }
    }

    /// Reads a required name and parses it without copying the bytes first.
    fn name<N: FromStr>(&mut self, what: &str) -> Result<N, TableError> {
        let bytes = self.bytes()?;
        let text = std::str::from_utf8(&bytes).map_err(|_| self.damaged("text is not UTF-8"))?;
        text.parse().map_err(|_| self.damaged(what))
    }

    pub fn participant(&mut self) -> Result<ParticipantName, TableError> {
        self.name("participant name")
    }

    pub fn entry_key(&mut self) -> Result<EntryKey, TableError> {
        self.name("key of a state entry")
    }

    pub fn file_path(&mut self) -> Result<FilePath, TableError> {
        self.name("path of a file")
    }

    pub fn queue_name(&mut self) -> Result<QueueName, TableError> {
        self.name("queue name")
    }

    /// Reads a queue name, or `None` if the stored string is empty.
    pub fn read_optional_queue_name(&mut self) -> Result<Option<QueueName>, TableError> {
        let name = self.text()?;
        let parsed = (!name.is_empty()).then(|| name.parse()).transpose();
        parsed.map_err(|_| self.damaged("queue name"))
    }

    pub fn job_id(&mut self) -> Result<JobId, TableError> {
        Ok(JobId { queue: self.queue_name()?, item: self.varint()? })
    }

    pub fn document_path(&mut self) -> Result<DocumentPath, TableError> {
        self.text()?.parse().map_err(|_| self.damaged("document path"))
    }

    pub fn document_number(&mut self) -> Result<DocumentNumber, TableError> {
        self.u32().map(DocumentNumber)
    }

    pub fn optional_participant(&mut self) -> Result<Option<ParticipantName>, TableError> {
        let name = self.text()?;
        let parsed = (!name.is_empty()).then(|| name.parse()).transpose();
        parsed.map_err(|_| self.damaged("participant name"))
    }

    pub fn optional_session(&mut self) -> Result<Option<SessionId>, TableError> {
        let id = self.bytes()?;
        let parsed = (!id.is_empty()).then(|| id[..].try_into().map(SessionId)).transpose();
        parsed.map_err(|_| self.damaged("session id"))
    }

    pub fn rest(&mut self) -> Bytes {
        let rest = self.bytes.slice(self.at..);
        self.at = self.bytes.len();
        rest
    }

    pub fn is_at_end(&self) -> bool {
        self.at == self.bytes.len()
    }

    pub fn end(&self) -> Result<(), TableError> {
        if self.is_at_end() { Ok(()) } else { Err(self.damaged("bytes left over")) }
    }

    pub fn damaged(&self, why: &str) -> TableError {
        damaged(self.what, why)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn varints_and_byte_strings_round_trip(numbers in prop::collection::vec(any::<u64>(), 0..8), bytes: Vec<u8>) {
            let mut writer = Writer::default();
            numbers.iter().for_each(|number| writer.varint(*number));
            writer.bytes(&bytes);
            writer.rest(&bytes);
            let mut reader = Reader::inner(writer.finish(), "test");
            for number in numbers {
                prop_assert_eq!(reader.varint().unwrap(), number);
            }
            prop_assert_eq!(reader.bytes().unwrap(), &bytes);
            prop_assert_eq!(reader.rest(), &bytes);
            prop_assert!(reader.end().is_ok());
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
            let mut reader = Reader::inner(bytes.into(), "test");
            while !reader.is_at_end() && reader.bytes().is_ok() {}
        }
    }

    /// A prefix of several bytes is rare in practice: only the stored outcome of a commit is long enough to need one.
    #[test]
    fn length_prefix_grows_to_several_bytes_for_long_content() {
        for length in [0, 127, 128, 16_383, 16_384] {
            let content: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            let (mut writer, mut expected) = (Writer::default(), Writer::default());
            writer.u8(9);
            let range = writer.write_with_length_prefix(|writer| {
                writer.rest(&content);
                Ok(())
            });
            assert_eq!(writer.written(&range.unwrap()), content);
            expected.u8(9);
            expected.bytes(&content);
            assert_eq!(writer, expected);
        }
    }

    #[test]
    fn varint_over_64_bits_fails_to_decode() {
        let mut reader = Reader::inner(Bytes::from_static(&[0xff; 11]), "test");
        assert!(reader.varint().is_err());
        let mut reader =
            Reader::inner(Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02]), "test");
        assert!(reader.varint().is_err());
    }

    #[test]
    fn byte_string_longer_than_the_remaining_input_fails_to_decode() {
        let mut reader = Reader::inner(Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 0x0f, 1]), "test");
        assert!(reader.bytes().is_err());
    }
}
