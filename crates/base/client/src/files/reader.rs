//! Downloads a range of one version of a file.

use std::ops::Range;

use bytes::Bytes;
use conclave_proto::v1::{File, ReadFileRequest};
use conclave_types::file::MAX_READ_BYTES;
use tonic::Code;

use super::pipeline::Pipeline;
use crate::{Client, ClientError};

/// Number of reads that run ahead of the application.
const READS_IN_FLIGHT: usize = 2;

/// A download in progress. It keeps the version that it began with, even if the file is replaced or deleted.
pub struct FileReader {
    client: Client,
    name: String,
    file: File,
    /// The bytes that the application has not got yet.
    remaining: Range<u64>,
    /// The end of the bytes that were asked for so far.
    requested_to: u64,
    first: Option<Bytes>,
    reads: Pipeline<ReadFileRequest>,
    /// Checksum of the bytes before `remaining`. `None` if the download did not begin at the file's start.
    crc32c: Option<u32>,
    failure: Option<ClientError>,
}

impl Client {
    /// Starts to download `rooms/{room}/files/{path}`. The range is cut to the file's size: `0..u64::MAX` is all.
    pub async fn download(&self, name: impl Into<String>, range: Range<u64>) -> Result<FileReader, ClientError> {
        self.download_version(name, String::new(), range).await
    }

    /// Describes a file in one call, which also brings the content of an embedded file of up to `max_bytes`.
    pub async fn get_file_with_small_content(
        &self,
        name: String,
        max_bytes: u32,
    ) -> Result<(File, Option<Bytes>), ClientError> {
        let request = ReadFileRequest { name, length: max_bytes, only_whole: true, ..Default::default() };
        let response = self.call_with_retries(request).await?;
        let (file, data) = (response.file.unwrap_or_default(), response.data);
        // Damaged content is left to a download, which reports it.
        let is_whole = data.len() as u64 == file.size_bytes && crc32c::crc32c(&data) == file.crc32c;
        Ok((file, is_whole.then_some(data)))
    }

    /// Like [`Client::download`], for the version with this etag. Use it to continue an interrupted download.
    pub async fn download_version(
        &self,
        name: impl Into<String>,
        etag: impl Into<String>,
        range: Range<u64>,
    ) -> Result<FileReader, ClientError> {
        let name = name.into();
        // A length of 0 would ask for the default length.
        let length = read_length(&range).max(1);
        let request = ReadFileRequest {
            name: name.clone(),
            etag: etag.into(),
            offset: range.start,
            length,
            ..Default::default()
        };
        let first = self.call_with_retries(request).await?;
        let file = first.file.unwrap_or_default();
        Ok(FileReader {
            client: self.clone(),
            name,
            remaining: range.start..range.end.min(file.size_bytes),
            requested_to: range.start.saturating_add(length.into()),
            first: Some(first.data),
            reads: Pipeline::new(),
            crc32c: (range.start == 0).then_some(0),
            failure: None,
            file,
        })
    }
}

impl FileReader {
    /// Returns the version that is being downloaded.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Returns the next chunk of at most 2 MiB, or `None` at the end. The last chunk of a whole file is returned only
    /// if the file's checksum is right. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        if self.remaining.is_empty() {
            return Ok(None);
        }
        self.read_ahead();
        let chunk = match self.first.take() {
            Some(first) => Ok(first),
            None => self.reads.next().await.map(|response| response.unwrap_or_default().data),
        };
        let chunk = chunk.and_then(|chunk| self.verify(chunk));
        self.failure = chunk.as_ref().err().cloned();
        chunk.map(Some)
    }

    fn read_ahead(&mut self) {
        while self.reads.in_flight() < READS_IN_FLIGHT && self.requested_to < self.remaining.end {
            let request = ReadFileRequest {
                name: self.name.clone(),
                etag: self.file.etag.clone(),
                offset: self.requested_to,
                length: read_length(&(self.requested_to..self.remaining.end)),
                ..Default::default()
            };
            self.requested_to += u64::from(request.length);
            self.reads.start(&self.client, request);
        }
    }

    fn verify(&mut self, chunk: Bytes) -> Result<Bytes, ClientError> {
        let is_complete = chunk.len() == read_length(&self.remaining) as usize;
        self.remaining.start += chunk.len() as u64;
        self.crc32c = self.crc32c.map(|before| crc32c::crc32c_append(before, &chunk));
        let of_whole_file = self.crc32c.filter(|_| self.remaining.start == self.file.size_bytes);
        if is_complete && of_whole_file.is_none_or(|crc32c| crc32c == self.file.crc32c) {
            return Ok(chunk);
        }
        Err(ClientError::new(Code::DataLoss, None, "the content does not have the file's size and checksum"))
    }
}

/// Returns the length of the first read of a range. Reads end where parts end, so each object is fetched once.
fn read_length(range: &Range<u64>) -> u32 {
    let most = u64::from(MAX_READ_BYTES);
    range.end.saturating_sub(range.start).min(most - range.start % most) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ends_at_the_next_part_or_at_the_end_of_the_range() {
        let lengths = [0..u64::MAX, 5..u64::MAX, 5..9, u64::MAX..u64::MAX].map(|range| read_length(&range));
        assert_eq!(lengths, [MAX_READ_BYTES, MAX_READ_BYTES - 5, 4, 0]);
    }
}
