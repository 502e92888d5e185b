//! Uploads a file from a sequence of byte chunks.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::{
    CommitWrite, CreateUploadRequest, DeleteUploadRequest, ErrorReason, File, FileCondition, FinishUploadRequest,
    PutFileRequest, Upload, UploadPartRequest,
};
use conclave_types::file::{FILE_PART_BYTES, SMALL_FILE_BYTES};
use tonic::Code;

use super::Checksums;
use super::pipeline::Pipeline;
use crate::{Client, ClientError};

/// Number of parts in flight. More would only delay the other writes of the room's shard.
const PARTS_IN_FLIGHT: usize = 4;

/// The file that an upload writes.
#[derive(Debug, Clone, Default)]
pub struct UploadOptions {
    /// `rooms/{room}/files/{path}`.
    pub name: String,
    pub content_type: String,
    /// Size of the content in bytes, if known. Content of another size then makes no file.
    pub size: Option<u64>,
    pub metadata: BTreeMap<String, String>,
    pub condition: Option<FileCondition>,
    /// Time without a new part after which the room removes the upload. Default 1 hour.
    pub ttl: Option<Duration>,
}

/// An upload in progress. The file appears only at [`FileWriter::finish`].
///
/// A permanent error removes the upload. A dropped writer leaves it for [`Client::resume_upload`], until it expires.
pub struct FileWriter {
    client: Client,
    options: UploadOptions,
    /// `None` while the content may still turn out to be small.
    upload: Option<Upload>,
    /// Covers the content before `buffer`.
    sent: Checksums,
    buffer: BytesMut,
    parts: Pipeline<UploadPartRequest>,
    failure: Option<ClientError>,
}

/// The request that makes the file appear.
enum LastRequest {
    Put(PutFileRequest),
    Finish(FinishUploadRequest),
}

impl Client {
    /// Starts an upload. Makes no call yet, so that a small file takes only one.
    pub fn upload(&self, options: UploadOptions) -> FileWriter {
        FileWriter {
            client: self.clone(),
            options,
            upload: None,
            sent: Checksums::default(),
            buffer: BytesMut::new(),
            parts: Pipeline::new(),
            failure: None,
        }
    }

    /// Continues an upload from `GetUpload` or `ListUploads`. Write the content from its start: the writer skips the
    /// parts that have arrived, and fails with `UPLOAD_MISMATCH` if they had other bytes.
    pub fn resume_upload(&self, options: UploadOptions, upload: Upload) -> FileWriter {
        FileWriter { upload: Some(upload), ..self.upload(options) }
    }
}

impl FileWriter {
    /// Appends to the content, and waits while too many parts are in flight. Not cancel-safe.
    pub async fn write(&mut self, data: Bytes) -> Result<(), ClientError> {
        let result = self.append(&data).await;
        self.note_failure(result).await
    }

    /// Sends the rest, and creates or replaces the file.
    pub async fn finish(mut self) -> Result<File, ClientError> {
        let result = match self.flush().await {
            Ok(LastRequest::Put(put)) => self.client.call_with_retries(put).await.map(|done| done.file),
            Ok(LastRequest::Finish(finish)) => self.client.call_with_retries(finish).await.map(|done| done.file),
            Err(error) => Err(error),
        };
        self.note_failure(result.map(Option::unwrap_or_default)).await
    }

    /// Sends the rest, and returns the write with which a commit creates or replaces the file.
    pub async fn into_write(mut self) -> Result<CommitWrite, ClientError> {
        let result = self.flush().await;
        let kind = match self.note_failure(result).await? {
            LastRequest::Put(put) => Kind::PutFile(put),
            LastRequest::Finish(finish) => Kind::FinishUpload(finish),
        };
        Ok(CommitWrite { kind: Some(kind) })
    }

    /// Removes the upload. If the cluster is unreachable, the upload expires later.
    pub async fn abort(mut self) {
        self.delete_upload().await;
    }

    /// Returns the upload as it was created or resumed. `None` until the first part is sent.
    pub fn upload(&self) -> Option<&Upload> {
        self.upload.as_ref()
    }

    async fn append(&mut self, data: &[u8]) -> Result<(), ClientError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let size = self.written_bytes() + data.len() as u64;
        if let Some(announced) = self.options.size.filter(|announced| size > *announced) {
            return Err(mismatch(format!("the content is longer than the {announced} bytes that were announced")));
        }
        for piece in data.chunks(FILE_PART_BYTES as usize) {
            self.buffer.extend_from_slice(piece);
            // Hold a small file back, because a gateway embeds it only if the upload announces its size.
            if self.written_bytes() > SMALL_FILE_BYTES {
                let upload = self.open().await?;
                while self.buffer.len() >= part_bytes(&upload) {
                    self.send_part(&upload).await?;
                }
            }
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<LastRequest, ClientError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let size_bytes = self.written_bytes();
        let announced = *self.options.size.get_or_insert(size_bytes);
        if announced != size_bytes {
            return Err(mismatch(format!("the content ended after {size_bytes} of {announced} bytes; send it again")));
        }
        let UploadOptions { name, content_type, metadata, condition, .. } = self.options.clone();
        if self.upload.is_none() && size_bytes <= u64::from(FILE_PART_BYTES) {
            let data = self.buffer.split().freeze();
            let put = PutFileRequest { name, data, content_type, metadata, condition, ..Default::default() };
            return Ok(LastRequest::Put(put));
        }
        let upload = self.open().await?;
        while !self.buffer.is_empty() {
            self.send_part(&upload).await?;
        }
        while self.parts.next().await?.is_some() {}
        Ok(LastRequest::Finish(FinishUploadRequest {
            name,
            upload: upload.id,
            size_bytes,
            sha256: self.sent.sha256(),
            crc32c: Some(self.sent.crc32c),
            condition,
            ..Default::default()
        }))
    }

    /// Returns the upload, and creates it at the first call.
    async fn open(&mut self) -> Result<Upload, ClientError> {
        if self.upload.is_none() {
            let UploadOptions { name, content_type, size: size_bytes, metadata, condition, ttl } = self.options.clone();
            let ttl = ttl.map(|ttl| duration_of_ms(ttl.as_millis() as u64));
            let request =
                CreateUploadRequest { name, size_bytes, content_type, metadata, condition, ttl, ..Default::default() };
            self.upload = self.client.call_with_retries(request).await?.upload;
        }
        Ok(self.upload.clone().unwrap_or_default())
    }

    /// Sends the first part in the buffer, unless a resumed upload has it already.
    async fn send_part(&mut self, upload: &Upload) -> Result<(), ClientError> {
        let offset = self.sent.size_bytes;
        let data = self.buffer.split_to(part_bytes(upload).min(self.buffer.len())).freeze();
        self.sent.update(&data);
        if self.sent.size_bytes == upload.received_bytes && self.sent.crc32c != upload.crc32c {
            return Err(mismatch("the interrupted upload had other content; start a new upload".to_owned()));
        }
        if offset >= upload.received_bytes {
            if self.parts.in_flight() == PARTS_IN_FLIGHT {
                self.parts.next().await?;
            }
            let name = self.options.name.clone();
            let part = UploadPartRequest { name, upload: upload.id.clone(), offset, data, ..Default::default() };
            self.parts.start(&self.client, part);
        }
        Ok(())
    }

    /// Passes `result` on. After an error, every further call of the writer fails.
    async fn note_failure<T>(&mut self, result: Result<T, ClientError>) -> Result<T, ClientError> {
        if let Err(error) = &result {
            self.failure = Some(error.clone());
        }
        if self.failure.as_ref().is_some_and(|error| !error.is_transient()) {
            self.delete_upload().await;
        }
        result
    }

    async fn delete_upload(&mut self) {
        self.parts = Pipeline::new();
        let Some(upload) = self.upload.take() else { return };
        let request = DeleteUploadRequest { name: self.options.name.clone(), upload: upload.id, ..Default::default() };
        if let Err(error) = Box::pin(self.client.call(request)).await {
            tracing::debug!(%error, "an upload is left to expire");
        }
    }

    fn written_bytes(&self) -> u64 {
        self.sent.size_bytes + self.buffer.len() as u64
    }
}

fn part_bytes(upload: &Upload) -> usize {
    upload.part_bytes.max(FILE_PART_BYTES) as usize
}

fn mismatch(message: String) -> ClientError {
    ClientError::new(Code::FailedPrecondition, Some(ErrorReason::UploadMismatch), message)
}
