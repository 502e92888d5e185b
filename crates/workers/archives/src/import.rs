//! Writes one chunk into the staging room. Hosts validate all content.
//!
//! Each call's request id derives from its place in the archive, so a chunk can be written again after any failure.

use std::mem::take;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::Client;
use conclave_edge::{Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{self, ArchiveChunk, ArchiveRecord, ErrorReason, Upload};
use conclave_records::{Result, put};
use conclave_types::file::{FILE_BYTES_RANGE, FILE_PART_BYTES, MAX_FILES_RANGE};
use conclave_types::limits::{MAX_BATCH_BYTES, MAX_COMMIT_RECORDS};
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message;
use sha2::{Digest, Sha256};

use crate::export::{SETTINGS_PER_CHUNK, is_table_data, losses};
use crate::frame::Frame;
use crate::records::Import;
use crate::{identity, invalid, tables_room, unless};

const SETTINGS_TTL: Duration = Duration::from_secs(24 * 60 * 60);
const PARTS_IN_FLIGHT: usize = 4;
/// The history of a document can exceed the limit for its size until the leader has compacted it.
const COMPACTION_WAITS: usize = 40;
const COMPACTION_WAIT: Duration = Duration::from_millis(250);

impl Import {
    /// Writes a frame and updates the record, which the caller then saves.
    pub async fn write(&mut self, Frame { chunk, is_last }: Frame, checksum: &[u8]) -> Result<()> {
        let size_bytes = chunk.encoded_len() as u64;
        self.check(&chunk)?;
        if self.record.room_uid.is_empty() {
            Box::pin(conclave_usage::check_new_room(&self.edge, &self.project, &self.record.room)).await?;
        }
        let losses = losses(&chunk);
        let ArchiveChunk { mut records, table_records, schedules, services } = chunk;
        records.iter_mut().for_each(|record| identity::replace(record, &self.record));
        if self.record.public.frames == 0 {
            self.begin(records.first()).await?;
        }
        let tables = tables_room(&self.record.room_uid);
        if table_records.first().is_some_and(|record| matches!(record.kind, Some(Kind::Room(_)))) {
            self.create_room(&tables).await?;
        }
        for (room, mut records) in [(self.record.staging.clone(), records), (tables.clone(), table_records)] {
            self.postpone_file_limits(&room, records.first_mut());
            let place = Sha256::new().chain_update(&room).chain_update(self.record.public.frames.to_be_bytes());
            let id = hex::encode(&place.chain_update(checksum).finalize()[..16]);
            let writer = Writer { client: &self.system, room, id, calls: 0, batch: Vec::new(), batch_bytes: 0 };
            Box::pin(writer.write(records, &mut self.record.upload)).await?;
        }
        let sizes = async { Ok([self.size_of(&self.record.staging).await?, self.size_of(&tables).await?]) };
        Box::pin(conclave_usage::check_import(&self.edge, &self.project, &self.record.room, sizes)).await?;
        self.keep_settings(schedules, services).await?;
        if is_last && self.record.upload.is_some() {
            return Err(invalid("ends inside a file"));
        }
        if is_last {
            for limits in self.record.file_limits.clone() {
                self.system.call_with_retries(limits).await?;
            }
        }
        losses.into_iter().for_each(|loss| self.warn(loss));
        self.record.checksum = checksum.to_vec();
        self.record.is_complete = is_last;
        self.record.public.frames += 1;
        self.record.public.size_bytes += size_bytes;
        Ok(())
    }

    fn check(&self, chunk: &ArchiveChunk) -> Result<()> {
        if !self.record.has_secrets && chunk.records.iter().any(|record| matches!(record.kind, Some(Kind::Secret(_)))) {
            return Err(refusal(ApiError::scope_missing("secrets")));
        }
        if !chunk.table_records.iter().all(is_table_data) {
            return Err(invalid("has a record among its tables that belongs to no database"));
        }
        if chunk.schedules.len() + chunk.services.len() > SETTINGS_PER_CHUNK as usize {
            return Err(invalid(format!("has a frame with more than {SETTINGS_PER_CHUNK} schedules and services")));
        }
        Ok(())
    }

    fn postpone_file_limits(&mut self, room: &str, first: Option<&mut ArchiveRecord>) {
        let Some(Kind::Room(v1::ArchivedRoom { file_limits: Some(limits), .. })) =
            first.and_then(|first| first.kind.as_mut())
        else {
            return;
        };
        self.record.file_limits.push(v1::UpdateFileLimitsRequest {
            parent: room.into(),
            limits: Some(*limits),
            ..Default::default()
        });
        for (limit, allowed) in [
            (&mut limits.max_files, MAX_FILES_RANGE),
            (&mut limits.max_embedded_bytes, FILE_BYTES_RANGE),
            (&mut limits.max_object_bytes, FILE_BYTES_RANGE),
        ] {
            // The host judges any other value.
            if allowed.contains(limit) {
                *limit = *allowed.end();
            }
        }
    }

    async fn size_of(&self, room: &str) -> Result<u64> {
        let request = v1::GetRoomRequest { name: room.to_owned(), with_summary: true, ..Default::default() };
        let found = unless(ErrorReason::RoomNotFound, self.system.call_with_retries(request).await)?;
        Ok(found.and_then(|found| found.room?.summary).map_or(0, |summary| summary.stored_bytes))
    }

    /// Creates the staging room, and records its uid before anything else is named after it.
    async fn begin(&mut self, first: Option<&ArchiveRecord>) -> Result<()> {
        let Some(Kind::Room(v1::ArchivedRoom { room: Some(room), .. })) = first.and_then(|first| first.kind.as_ref())
        else {
            return Err(invalid("does not begin with a room"));
        };
        self.record.public.source_revision = room.revision;
        self.create_room(&self.record.staging).await?;
        let request = v1::GetRoomRequest { name: self.record.staging.clone(), ..Default::default() };
        self.record.room_uid = self.system.call_with_retries(request).await?.room.unwrap_or_default().uid;
        self.save(Transaction::default()).await
    }

    async fn create_room(&self, name: &str) -> Result<()> {
        let request = v1::CreateRoomRequest { name: name.to_owned(), ..Default::default() };
        unless(ErrorReason::RoomExists, self.system.call_with_retries(request).await).map(drop)
    }

    async fn keep_settings(&self, schedules: Vec<Bytes>, services: Vec<String>) -> Result<()> {
        let mut chunks = Vec::new();
        chunks.extend(schedules.into_iter().map(|one| ArchiveChunk { schedules: vec![one], ..Default::default() }));
        chunks.extend(services.into_iter().map(|one| ArchiveChunk { services: vec![one], ..Default::default() }));
        for (index, chunk) in chunks.iter().enumerate() {
            let key = format!("{}{}/{index}", self.settings_prefix(), self.record.public.frames);
            let mut transaction = Transaction::default();
            put(&mut transaction, &key, chunk, Some(SETTINGS_TTL));
            self.store.commit(transaction).await?;
        }
        Ok(())
    }
}

/// Writes the records of one chunk into one room.
struct Writer<'a> {
    client: &'a Client,
    room: String,
    id: String,
    calls: usize,
    batch: Vec<ArchiveRecord>,
    batch_bytes: usize,
}

impl Writer<'_> {
    async fn write(mut self, records: Vec<ArchiveRecord>, upload: &mut Option<Upload>) -> Result<()> {
        for mut record in records {
            match &mut record.kind {
                Some(Kind::Update(update)) => self.push(&record.name, take(update)).await?,
                Some(Kind::Content(piece)) if piece.lost => self.abandon(upload.take()).await?,
                Some(Kind::Content(piece)) => *upload = Some(self.upload(&record.name, piece, upload.take()).await?),
                Some(Kind::File(file)) => {
                    file.upload = upload.take().unwrap_or_default().id;
                    self.add(record).await?;
                }
                _ => self.add(record).await?,
            }
        }
        self.flush().await
    }

    async fn add(&mut self, record: ArchiveRecord) -> Result<()> {
        self.batch_bytes += record.encoded_len();
        self.batch.push(record);
        if self.batch_bytes >= MAX_BATCH_BYTES || self.batch.len() >= MAX_COMMIT_RECORDS {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        self.batch_bytes = 0;
        let request = v1::WriteRoomRecordsRequest {
            parent: self.room.clone(),
            records: take(&mut self.batch),
            publish_as: String::new(),
            request_id: self.next_id(),
        };
        self.client.call_with_retries(request).await.map(drop)
    }

    async fn push(&mut self, path: &str, update: Bytes) -> Result<()> {
        self.flush().await?;
        let name = format!("{}/documents/{path}", self.room);
        let request = v1::PushUpdateRequest { name, update, create: Some(true), request_id: self.next_id() };
        for _ in 0..COMPACTION_WAITS {
            if unless(ErrorReason::DocumentTooLarge, self.client.call_with_retries(request.clone()).await)?.is_some() {
                return Ok(());
            }
            tokio::time::sleep(COMPACTION_WAIT).await;
        }
        self.client.call_with_retries(request).await.map(drop)
    }

    /// Uploads a piece, so that this cluster chooses the file's home.
    async fn upload(&mut self, path: &str, piece: &v1::ArchivedContent, open: Option<Upload>) -> Result<Upload> {
        self.flush().await?;
        let name = format!("{}/files/{path}", self.room);
        let upload = match open {
            Some(upload) => upload,
            None => {
                let request = v1::CreateUploadRequest {
                    name: name.clone(),
                    size_bytes: Some(piece.file_size_bytes),
                    request_id: self.next_id(),
                    ..Default::default()
                };
                self.client.call_with_retries(request).await?.upload.unwrap_or_default()
            }
        };
        let mut calls = Vec::new();
        let mut offset = piece.offset;
        for part in piece.data.chunks(upload.part_bytes.max(FILE_PART_BYTES) as usize) {
            let request = v1::UploadPartRequest {
                name: name.clone(),
                upload: upload.id.clone(),
                offset,
                data: piece.data.slice_ref(part),
                ..Default::default()
            };
            calls.push(self.client.call_with_retries(request));
            offset = offset.saturating_add(part.len() as u64);
        }
        let stored = stream::iter(calls).buffered(PARTS_IN_FLIGHT).try_collect::<Vec<_>>().await;
        // An earlier attempt may have finished the file. Otherwise the file's record is refused.
        unless(ErrorReason::UploadNotFound, stored)?;
        Ok(upload)
    }

    async fn abandon(&self, upload: Option<Upload>) -> Result<()> {
        let Some(Upload { path, id, .. }) = upload else { return Ok(()) };
        let request =
            v1::DeleteUploadRequest { name: format!("{}/files/{path}", self.room), upload: id, ..Default::default() };
        self.client.call_with_retries(request).await.map(drop)
    }

    fn next_id(&mut self) -> String {
        self.calls += 1;
        format!("{}-{}", self.id, self.calls)
    }
}
