//! Reads a room as a sequence of chunks: its records, those of its tables, its schedules and its services.

use std::mem::take;

use conclave_client::Client;
use conclave_edge::{Edge, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::archive_record::Kind;
use conclave_proto::v1::{self, ArchiveChunk, ArchiveRecord, ErrorReason, ReadRoomRecordsRequest};
use conclave_records::{Result, fields};
use conclave_types::TrashId;
use conclave_types::file::MAX_READ_BYTES;
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::frame::Frame;
use crate::{system_client, tables_room, unless};

/// Schedules or services in one chunk. Each may have the size of a state entry.
pub const SETTINGS_PER_CHUNK: u32 = 12;

/// The place of an export. A client holds it as a page token and could alter it, so it grants nothing.
#[derive(Default, Serialize, Deserialize)]
pub struct Position {
    stage: Stage,
    room_uid: String,
    room_snapshot: String,
    tables_snapshot: Option<String>,
    page: u32,
    page_token: String,
    /// The file whose remaining records are left out.
    lost_file: Option<String>,
}

#[derive(Default, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Stage {
    #[default]
    Room,
    Tables,
    Schedules,
    Services,
    End,
}

/// The action for a room's secrets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Secrets {
    Include,
    LeaveOut,
    /// The caller has not chosen, so a room with secrets is not copied.
    Refuse,
}

pub struct Export {
    system: Client,
    owner: Client,
    /// The resource name of a room that the caller may export.
    room: String,
    /// Empty, or the id under which the trash holds that room.
    pub trash_id: String,
    pub secrets: Secrets,
    pub accepts_losses: bool,
}

impl Export {
    pub fn new(edge: &Edge, project: &str, room: &str) -> Result<Export> {
        let owner = edge.own_actor(project).client()?;
        Ok(Export {
            system: system_client(edge, project)?,
            owner,
            room: room.to_owned(),
            trash_id: String::new(),
            secrets: Secrets::Refuse,
            accepts_losses: false,
        })
    }

    /// Returns the next chunk that has data, or the last one.
    pub async fn next(&self, at: &mut Position) -> Result<Frame> {
        let room_uid = self.room_uid().await?;
        if at.room_uid.is_empty() {
            *at = self.take_snapshots(room_uid).await?;
        } else if at.room_uid != room_uid {
            return Err(interrupted("the room"));
        }
        let mut chunk = ArchiveChunk::default();
        while chunk.encoded_len() == 0 && at.stage != Stage::End {
            match at.stage {
                Stage::Room => chunk.records = self.room_records(at).await?,
                Stage::Tables => chunk.table_records = self.table_records(at).await?,
                _ if !self.trash_id.is_empty() => at.stage = Stage::End,
                Stage::Schedules => chunk.schedules = self.schedules(at).await?,
                Stage::Services | Stage::End => chunk.services = self.services(at).await?,
            }
        }
        Ok(Frame { chunk, is_last: at.stage == Stage::End })
    }

    /// Fails if the room does not exist, or is not in the trash.
    pub async fn room_uid(&self) -> Result<String> {
        if self.trash_id.is_empty() {
            let request = v1::GetRoomRequest { name: self.room.clone(), ..Default::default() };
            return Ok(self.owner.call_with_retries(request).await?.room.unwrap_or_default().uid);
        }
        let id = self.trash_id.parse::<TrashId>().map_err(|error| fields::invalid("source_trash_id", error.rule))?;
        let revision = id.revision().0;
        let request = v1::ReadTrashRecordsRequest {
            parent: self.room.clone(),
            first_revision: revision,
            last_revision: revision,
            page_size: 0,
        };
        let is_room = |entry: &v1::TrashEntry| entry.kind() == v1::TrashKind::Room && entry.id == self.trash_id;
        let mut records = self.system.call_with_retries(request).await?.records.into_iter();
        let missing = || refusal(ApiError::new(ErrorReason::TrashEntryNotFound, "the trash has no such room"));
        Ok(records.find(|record| record.entry.as_ref().is_some_and(is_room)).ok_or_else(missing)?.holder_uid)
    }

    /// Refuses a room at once that [`Self::next`] would refuse on reaching its secrets. Needs feature level 5.
    pub async fn check_secrets(&self) -> Result<()> {
        if self.secrets != Secrets::Refuse {
            return Ok(());
        }
        let request = ReadRoomRecordsRequest {
            parent: self.room.clone(),
            find_secrets: true,
            trash_id: self.trash_id.clone(),
            ..Default::default()
        };
        if self.system.call_with_retries(request).await?.has_secrets { Err(has_secrets()) } else { Ok(()) }
    }

    /// Returns the id with which `room` is read. The room of the tables never goes to the trash.
    fn trash_id_of(&self, room: &str) -> String {
        if room == self.room { self.trash_id.clone() } else { String::new() }
    }

    async fn take_snapshots(&self, room_uid: String) -> Result<Position> {
        let snapshot = |parent: String| {
            let request = ReadRoomRecordsRequest { trash_id: self.trash_id_of(&parent), parent, ..Default::default() };
            self.system.call_with_retries(request)
        };
        let (room, tables) = tokio::join!(snapshot(self.room.clone()), snapshot(tables_room(&room_uid)));
        let tables_snapshot = unless(ErrorReason::RoomNotFound, tables)?.map(|tables| tables.snapshot);
        Ok(Position { room_uid, room_snapshot: room?.snapshot, tables_snapshot, ..Default::default() })
    }

    async fn room_records(&self, at: &mut Position) -> Result<Vec<ArchiveRecord>> {
        if let Some(snapshot) = at.tables_snapshot.clone() {
            let keep = ReadRoomRecordsRequest {
                parent: tables_room(&at.room_uid),
                snapshot,
                keep_only: true,
                ..Default::default()
            };
            self.system.call_with_retries(keep).await?;
        }
        let mut records = self.page(&self.room, at.room_snapshot.clone(), at, Stage::Tables).await?;
        let is_secret = |record: &ArchiveRecord| matches!(record.kind, Some(Kind::Secret(_)));
        if self.secrets == Secrets::Refuse && records.iter().any(is_secret) {
            return Err(has_secrets());
        }
        records.retain(|record| self.secrets == Secrets::Include || !is_secret(record));
        Ok(records)
    }

    async fn table_records(&self, at: &mut Position) -> Result<Vec<ArchiveRecord>> {
        let Some(snapshot) = at.tables_snapshot.clone() else {
            at.stage = Stage::Schedules;
            return Ok(Vec::new());
        };
        let mut records = self.page(&tables_room(&at.room_uid), snapshot, at, Stage::Schedules).await?;
        records.retain(is_table_data);
        Ok(records)
    }

    /// Reads a page of a snapshot, with the content that lies in an object store.
    async fn page(&self, room: &str, snapshot: String, at: &mut Position, next: Stage) -> Result<Vec<ArchiveRecord>> {
        let request = ReadRoomRecordsRequest {
            parent: room.to_owned(),
            snapshot,
            page: at.page,
            trash_id: self.trash_id_of(room),
            ..Default::default()
        };
        let page = self.system.call_with_retries(request).await?;
        let mut records = Vec::new();
        for mut record in page.records {
            let is_lost = at.lost_file.as_ref() == Some(&record.name);
            match &mut record.kind {
                Some(Kind::File(_)) if is_lost => at.lost_file = None,
                Some(Kind::Content(_)) if is_lost => {}
                Some(Kind::Content(piece)) if !piece.etag.is_empty() => {
                    self.fill(room, &record.name, piece).await?;
                    at.lost_file = piece.lost.then(|| record.name.clone());
                    records.push(record);
                }
                _ => records.push(record),
            }
        }
        (at.stage, at.page) = if page.more { (at.stage, at.page.saturating_add(1)) } else { (next, 0) };
        Ok(records)
    }

    async fn fill(&self, room: &str, path: &str, piece: &mut v1::ArchivedContent) -> Result<()> {
        let request = v1::ReadFileRequest {
            name: format!("{room}/files/{path}"),
            offset: piece.offset,
            length: MAX_READ_BYTES,
            etag: take(&mut piece.etag),
            trash_id: self.trash_id_of(room),
            ..Default::default()
        };
        let read = unless(ErrorReason::FileVersionGone, self.system.call_with_retries(request).await);
        match unless(ErrorReason::FileContentLost, read)? {
            Some(read) => piece.data = read.ok_or_else(|| interrupted("a file in the object store"))?.data,
            None if self.accepts_losses => piece.lost = true,
            None => {
                let message = format!(
                    "the object store has lost content of {path}: replace or delete that file, or export with --accept-losses"
                );
                return Err(refusal(ApiError::new(ErrorReason::FileContentLost, message)));
            }
        }
        Ok(())
    }

    async fn schedules(&self, at: &mut Position) -> Result<Vec<bytes::Bytes>> {
        let request = v1::ListSchedulesRequest {
            parent: self.room.clone(),
            page_size: SETTINGS_PER_CHUNK,
            page_token: take(&mut at.page_token),
            ..Default::default()
        };
        let page = self.owner.call_with_retries(request).await?;
        at.turn_page(page.next_page_token, Stage::Services);
        // A service creates its own schedules again.
        let own = page.schedules.iter().filter(|one| one.room_uid == at.room_uid && !one.name.contains("/_service_"));
        Ok(own.map(|schedule| schedule.encode_to_vec().into()).collect())
    }

    async fn services(&self, at: &mut Position) -> Result<Vec<String>> {
        let request = v1::ListServicesRequest {
            parent: self.room.clone(),
            page_size: SETTINGS_PER_CHUNK,
            page_token: take(&mut at.page_token),
            ..Default::default()
        };
        let page = self.owner.call_with_retries(request).await?;
        at.turn_page(page.next_page_token, Stage::End);
        Ok(page
            .services
            .into_iter()
            .filter(|service| service.room_uid == at.room_uid)
            .map(|service| service.spec)
            .collect())
    }
}

impl Position {
    fn turn_page(&mut self, page_token: String, next: Stage) {
        if page_token.is_empty() {
            self.stage = next;
        }
        self.page_token = page_token;
    }
}

/// Describes the files that a chunk leaves out.
pub fn losses(chunk: &ArchiveChunk) -> Vec<String> {
    let mut losses = Vec::new();
    for (noun, records) in [("file", &chunk.records), ("database's file", &chunk.table_records)] {
        let lost = records.iter().filter(|record| matches!(&record.kind, Some(Kind::Content(piece)) if piece.lost));
        losses.extend(lost.map(|record| format!("the {noun} {:.512} was left out: its content is lost", record.name)));
    }
    losses
}

/// True for the records that make up databases. The owner and the receipts belong to the original's table server.
pub fn is_table_data(record: &ArchiveRecord) -> bool {
    match &record.kind {
        Some(Kind::Entry(entry)) => entry.key != "owner" && !entry.key.starts_with("receipts/"),
        kind => matches!(kind, Some(Kind::Room(_) | Kind::Content(_) | Kind::File(_))),
    }
}

fn has_secrets() -> conclave_client::ClientError {
    let message = "the room has secrets, which the copy would lack: use a credential with the scope secrets, and for \
        an export also --secrets; or leave them out with --without-secrets (without_secrets in the API)";
    refusal(ApiError::new(ErrorReason::RoomHasSecrets, message))
}

fn interrupted(what: &str) -> conclave_client::ClientError {
    refusal(ApiError::new(ErrorReason::ExportInterrupted, format!("{what} was replaced meanwhile: export again")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use conclave_proto::methods::{Kind, METHODS};

    const ARCHIVED: &[&str] =
        &["DatabaseService", "MemoryService", "ScheduleService", "SupervisorService", "TableService"];

    const LEFT_OUT: &[(&str, &str)] = &[
        ("ArchiveService", "an import records only the progress of a copy"),
        ("ClusterService", "hosts and backups belong to the cluster"),
        ("ContainerService", "containers end with the room's run"),
        ("FileUrlService", "signed URLs are not stored"),
        ("ImageService", "images belong to the project"),
        ("IncomingWebhookService", "a URL leads to one room"),
        ("MailboxService", "an address leads to one room"),
        ("ModelService", "usage belongs to the project"),
        ("RoomGroupService", "it stores nothing"),
        ("RouteService", "a domain leads to one room"),
        ("RunService", "runs record the use of the original room"),
        ("SignalUrlService", "signed URLs are not stored"),
        ("SpoolService", "spools are temporary"),
        ("TrashService", "a copy begins with an empty trash"),
        ("UsageService", "usage and audit records belong to the project"),
        ("WebhookService", "a copy must not post to the original's receivers"),
    ];

    /// Native services keep their records outside the room, so the export of the room's keys misses them.
    #[test]
    fn each_native_service_is_archived_or_left_out_with_a_reason() {
        let native: BTreeSet<&str> = METHODS
            .iter()
            .filter(|method| method.kind == Kind::Service)
            .map(|method| method.path.rsplit(['/', '.']).nth(1).expect("a path names its service"))
            .collect();
        let mut listed = ARCHIVED.to_vec();
        listed.extend(LEFT_OUT.iter().map(|(service, _reason)| *service));
        listed.sort_unstable();
        assert_eq!(
            Vec::from_iter(native),
            listed,
            "export the records of a new service or leave them out, and say which here and in docs/archives.md"
        );
    }
}
