//! Streams records between the room and an engine.

use std::time::Duration;

use bytes::Bytes;
use conclave_client::UploadOptions;
use conclave_edge::refusal;
use conclave_proto::internal::v1::DatabaseHead;
use conclave_proto::internal::v1::engine_input::Kind as Input;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CommitWrite, CreateUploadRequest, ErrorReason};
use tracing::debug;

use super::{Storage, log_prefix};
use crate::server::{Engine, Failure};
use crate::unavailable;

/// Number of a record's bytes that are read from the engine at once.
const PIECE_BYTES: u64 = 1 << 20;
/// Time for which the upload of a dead server takes up the room's quota.
const UPLOAD_TTL: Duration = Duration::from_secs(5 * 60);

impl Storage {
    /// Sends the records of a database to the engine.
    pub async fn load(&self, head: &DatabaseHead, engine: &mut Engine) -> Result<(), Failure> {
        debug!(size_bytes = head.size_bytes, "an engine loads a database");
        let sent = self.send_records(head, engine).await;
        // A new owner may have added or removed records meanwhile.
        self.confirm().await?;
        if let Err(Failure::Repeat(error)) = &sent
            && matches!(error.reason, Some(ErrorReason::FileNotFound | ErrorReason::FileContentLost))
        {
            let message = format!(
                "stored content of {:?} is lost; restore its room from a backup, or delete it with --purge",
                head.key
            );
            return Err(Failure::Refused(refusal(ApiError::new(ErrorReason::FileContentLost, message))));
        }
        if sent? != head.records {
            return Err(Failure::Refused(unavailable("records of the database are missing; restore it from a backup")));
        }
        engine.send(Input::Records(Bytes::new())).await
    }

    /// Uploads the engine's next record, and returns the write that turns it into a file.
    pub(super) async fn upload(&self, key: &str, size_bytes: u64, engine: &mut Engine) -> Result<CommitWrite, Failure> {
        let name = format!("{}/files/{key}", self.path);
        // Without an upload, the writer would put a small file into the commit, which has no space left.
        let request = CreateUploadRequest {
            name: name.clone(),
            size_bytes: Some(size_bytes),
            ttl: UPLOAD_TTL.try_into().ok(),
            ..Default::default()
        };
        let upload = self.client.call_with_retries(request).await?.upload.unwrap_or_default();
        let mut writer = self.client.resume_upload(UploadOptions { name, ..Default::default() }, upload);
        for offset in (0..size_bytes).step_by(PIECE_BYTES as usize) {
            let piece = engine.read_bytes(PIECE_BYTES.min(size_bytes - offset)).await?;
            Box::pin(writer.write(piece)).await?;
        }
        Ok(Box::pin(writer.into_write()).await?)
    }

    async fn send_records(&self, head: &DatabaseHead, engine: &mut Engine) -> Result<u64, Failure> {
        let mut count = 0;
        let mut pages = self.pages(&log_prefix(head));
        while let Some(records) = pages.next().await? {
            for record in records {
                count += 1;
                if !record.value.is_empty() {
                    engine.send(Input::Records(record.value)).await?;
                    continue;
                }
                let mut file = self.client.download(format!("{}/files/{}", self.path, record.key), 0..u64::MAX).await?;
                while let Some(piece) = file.next().await? {
                    engine.send(Input::Records(piece)).await?;
                }
            }
        }
        Ok(count)
    }
}
