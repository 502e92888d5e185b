//! Drives an export or an import through `ArchiveService`, for the command line.

use std::time::Duration;

use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::room_import::State;
use conclave_proto::v1::{self, RoomImport};
use conclave_records::Result;
use tokio::time::{Instant, sleep};
use tonic::Status;

/// Bounds of the pause between two looks at an import, which grows with the time waited.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];
/// Time without progress after which no worker seems to run.
const STALLED_AFTER: Duration = Duration::from_secs(120);

pub struct Exporter<'a> {
    client: &'a Client,
    request: Option<v1::ExportRoomRequest>,
    pub warnings: Vec<String>,
}

pub struct Importer<'a> {
    client: &'a Client,
    import: RoomImport,
}

impl<'a> Exporter<'a> {
    pub fn new(client: &'a Client, request: v1::ExportRoomRequest) -> Self {
        Exporter { client, request: Some(request), warnings: Vec::new() }
    }

    pub async fn next_frame(&mut self) -> Result<Option<Bytes>> {
        let Some(request) = self.request.clone() else { return Ok(None) };
        let v1::ExportRoomResponse { data, next_page_token, warnings } =
            self.client.call_with_retries(request.clone()).await?;
        self.request =
            (!next_page_token.is_empty()).then_some(v1::ExportRoomRequest { page_token: next_page_token, ..request });
        self.warnings.extend(warnings);
        Ok(Some(data))
    }
}

impl<'a> Importer<'a> {
    /// Starts the import of an archive into `room`.
    pub async fn begin(client: &'a Client, room: &str) -> Result<Self> {
        let request = v1::CreateRoomImportRequest { parent: format!("rooms/{room}"), ..Default::default() };
        Importer::create(client, request).await
    }

    pub async fn create(client: &'a Client, request: v1::CreateRoomImportRequest) -> Result<Self> {
        Ok(Importer { client, import: client.call(request).await?.room_import.unwrap_or_default() })
    }

    pub async fn write(&mut self, data: Bytes) -> Result<&RoomImport> {
        let request = v1::WriteRoomImportRequest { name: self.import.name.clone(), data };
        self.import = self.client.call_with_retries(request).await?.room_import.unwrap_or_default();
        Ok(&self.import)
    }

    /// Has the import removed now. If that fails, the import expires.
    pub async fn cancel(self) {
        let _ = self.client.call(v1::DeleteRoomImportRequest { name: self.import.name, ..Default::default() }).await;
    }

    /// Waits until the room exists.
    pub async fn finish(self, progress: fn(&RoomImport)) -> Result<RoomImport> {
        let Importer { client, mut import } = self;
        let started = Instant::now();
        let mut progressed = started;
        while import.state() == State::Running {
            if progressed.elapsed() > STALLED_AFTER {
                let message = format!("{} makes no progress, and still waits: check that a worker runs", import.name);
                return Err(Status::deadline_exceeded(message).into());
            }
            sleep((started.elapsed() / 10).clamp(PAUSES[0], PAUSES[1])).await;
            let request = v1::GetRoomImportRequest { name: import.name.clone() };
            let current = client.call_with_retries(request).await?.room_import.unwrap_or_default();
            if current != import {
                progressed = Instant::now();
                progress(&current);
            }
            import = current;
        }
        match import.state() {
            State::Done => Ok(import),
            _ => Err(Status::failed_precondition(format!("the import has failed: {}", import.error)).into()),
        }
    }
}
