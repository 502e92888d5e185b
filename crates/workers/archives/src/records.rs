//! Stores imports in a system room of their project.
//!
//! | key | value |
//! | --- | --- |
//! | `rooms/ROOM/imports/ID` | [`Record`] |
//! | `settings/STAGING/FRAME/INDEX` | an `ArchiveChunk` with one schedule or service, which waits for its room |

use conclave_client::{Client, ClientError};
use conclave_edge::{Edge, Transaction, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::room_import::State;
use conclave_proto::v1::{ErrorReason, RoomImport, UpdateFileLimitsRequest, Upload};
use conclave_records::fields::time_of;
use conclave_records::{Collection, Result, Store, put};

use crate::export::{Export, Secrets};
use crate::{jobs, system_client};

const MAX_WARNINGS: usize = 100;

pub static IMPORTS: Collection = Collection { segment: "imports", purpose: "imports", noun: "import", limit: 100_000 };

#[derive(Clone, PartialEq, prost::Message)]
pub struct Record {
    #[prost(message, required, tag = "1")]
    pub public: RoomImport,
    /// Name of the new room, without `rooms/`.
    #[prost(string, tag = "2")]
    pub room: String,
    /// The room's resource name until it is complete.
    #[prost(string, tag = "3")]
    pub staging: String,
    /// Empty before the first frame.
    #[prost(string, tag = "4")]
    pub room_uid: String,
    /// Checksum of the latest frame.
    #[prost(bytes = "vec", tag = "5")]
    pub checksum: Vec<u8>,
    /// The upload of the file whose pieces are arriving.
    #[prost(message, optional, tag = "6")]
    pub upload: Option<Upload>,
    /// True if the import's creator may handle secrets, and has not asked to leave them out.
    #[prost(bool, tag = "7")]
    pub has_secrets: bool,
    /// True once the last frame is written.
    #[prost(bool, tag = "8")]
    pub is_complete: bool,
    /// The limits that take effect once all files have arrived, because a room may hold more than its limits allow.
    #[prost(message, repeated, tag = "9")]
    pub file_limits: Vec<UpdateFileLimitsRequest>,
    /// The id of the fork's source in the trash; empty for a room that exists.
    #[prost(string, tag = "10")]
    pub source_trash_id: String,
    /// True if the fork's creator has asked to leave out the secrets.
    #[prost(bool, tag = "11")]
    pub leaves_out_secrets: bool,
}

impl Record {
    /// Returns the reader of the room that a fork copies.
    pub fn export_of_source(&self, edge: &Edge, project: &str) -> Result<Export> {
        let mut export = Export::new(edge, project, &self.public.source)?;
        export.trash_id.clone_from(&self.source_trash_id);
        export.secrets = match (self.has_secrets, self.leaves_out_secrets) {
            (_, true) => Secrets::LeaveOut,
            (true, false) => Secrets::Include,
            (false, false) => Secrets::Refuse,
        };
        Ok(export)
    }
}

/// An import that this process works on.
pub struct Import {
    pub edge: Edge,
    pub project: String,
    pub system: Client,
    pub store: Store<Record>,
    pub record: Record,
    /// Revision of the stored record. It fences a second writer, and a writer whose import was deleted.
    revision: u64,
}

pub fn open(edge: &Edge, project: &str) -> Store<Record> {
    Store::open(edge, project, &IMPORTS)
}

impl Import {
    pub async fn load(edge: &Edge, project: &str, name: &str) -> Result<Import> {
        let store = open(edge, project);
        let stored = store.find(name).await?;
        let system = system_client(edge, project)?;
        Ok(Import {
            edge: edge.clone(),
            project: project.into(),
            system,
            store,
            record: stored.value,
            revision: stored.revision,
        })
    }

    pub async fn save(&mut self, mut transaction: Transaction) -> Result<()> {
        self.record.public.update_time = Some(time_of(self.edge.now_ms()));
        let name = &self.record.public.name;
        transaction.require(name, self.revision);
        put(&mut transaction, name, &self.record, None);
        let changed = || refusal(ApiError::new(ErrorReason::OutcomeUnknown, "another call has changed the import"));
        self.revision =
            Box::pin(transaction.commit(&self.store.room)).await?.ok_or_else(changed)?.last_change_under(name);
        Ok(())
    }

    /// Ends the import, and has a worker remove what was written.
    pub async fn fail(&mut self, error: &ClientError) -> Result<()> {
        self.record.public.set_state(State::Failed);
        self.record.public.error = format!("{:.1024}", error.message);
        self.save(jobs::discarding(&self.project, &self.record)).await
    }

    pub fn warn(&mut self, warning: String) {
        if self.record.public.warnings.len() < MAX_WARNINGS {
            self.record.public.warnings.push(warning);
        }
    }

    pub fn settings_prefix(&self) -> String {
        format!("settings/{}/", self.record.staging)
    }
}
