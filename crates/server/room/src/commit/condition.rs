//! Checks the conditions of a commit.

use conclave_types::{DeliveryId, DocumentPath, EntryKey, FilePath, KeyPrefix, QueueName, Revision, RoomUid};

use crate::entry::condition::check_no_change_under_prefix;
use crate::file::write::find_file;
use crate::queue::Queue;
use crate::queue::ack::check_deliveries;
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{DeliveryResult, Entry, FileCondition, Refusal};

/// A condition that must hold before the first write of a commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommitCondition {
    /// The entry has this revision. Revision 0 requires that the entry is absent or has expired.
    Entry { key: EntryKey, revision: Revision },
    /// The entry was created at this revision. Revision 0 requires that the entry is absent or has expired.
    Created { key: EntryKey, revision: Revision },
    /// See [`EntryCondition::Unchanged`](crate::EntryCondition::Unchanged).
    Unchanged { prefix: KeyPrefix, since: Revision },
    /// The delivery is in flight, and its lease has not expired.
    Delivery { queue: QueueName, delivery: DeliveryId },
    /// The document has this revision. Revision 0 requires that no document has the path.
    Document { path: DocumentPath, revision: Revision },
    /// The room has this etag.
    Etag(u64),
    /// The file has this revision. Revision 0 requires that no file has the path.
    File { path: FilePath, revision: Revision },
}

impl CommitCondition {
    pub(super) fn payload_bytes(&self) -> usize {
        const NUMBERS_BYTES: usize = 24;
        let name = match self {
            CommitCondition::Entry { key, .. } | CommitCondition::Created { key, .. } => key.as_bytes(),
            CommitCondition::Unchanged { prefix, .. } => prefix.as_bytes(),
            CommitCondition::Delivery { queue, .. } => queue.as_bytes(),
            CommitCondition::Document { path, .. } => path.as_bytes(),
            CommitCondition::File { path, .. } => path.as_bytes(),
            CommitCondition::Etag(_) => &[],
        };
        name.len() + NUMBERS_BYTES
    }

    pub(super) fn check(&self, state: &mut State<'_>, room: RoomUid) -> Result<(), ApplyError> {
        match self {
            CommitCondition::Entry { key, revision: required } => {
                let entry: Option<Entry> = load(&state.overlay, &state.keys.entry(room, key))?;
                let entry = entry.filter(|entry| !entry.is_expired_at(state.clock()));
                let revision = entry.map(|entry| entry.revision).unwrap_or_default();
                require(revision == *required, Refusal::EntryDiffers { revision })
            }
            CommitCondition::Created { key, revision: required } => {
                let entry: Option<Entry> = load(&state.overlay, &state.keys.entry(room, key))?;
                let entry = entry.filter(|entry| !entry.is_expired_at(state.clock()));
                let (created, revision) =
                    entry.map(|entry| (entry.create_revision, entry.revision)).unwrap_or_default();
                require(created == *required, Refusal::EntryDiffers { revision })
            }
            CommitCondition::Unchanged { prefix, since } => check_no_change_under_prefix(state, room, prefix, *since),
            CommitCondition::Delivery { queue, delivery } => {
                let queue = Queue::find(state, room, queue)?;
                Ok(require_current_deliveries(&check_deliveries(state, &queue, &[*delivery])?.results)?)
            }
            CommitCondition::Document { path, revision: required } => {
                let revision = match state.document_number(room, path)? {
                    Some(number) => state.document(room, number)?.revision,
                    None => Revision(0),
                };
                require(revision == *required, Refusal::DocumentDiffers { revision })
            }
            CommitCondition::File { path, revision } => {
                Ok(FileCondition::Revision(*revision).check(find_file(state, room, path.as_str())?.as_ref())?)
            }
            CommitCondition::Etag(required) => {
                require(state.active_room(room)?.is_some_and(|header| header.etag == *required), Refusal::EtagMismatch)
            }
        }
    }
}

fn require(holds: bool, refusal: Refusal) -> Result<(), ApplyError> {
    if holds { Ok(()) } else { Err(refusal.into()) }
}

/// Refuses the commit if it refers to a queue delivery whose lease has ended. The refusal names the first such
/// delivery. A worker that has lost its lease therefore cannot commit.
pub(crate) fn require_current_deliveries(results: &[DeliveryResult]) -> Result<(), Refusal> {
    (0..).zip(results).try_for_each(|(index, result)| match result {
        DeliveryResult::Done => Ok(()),
        DeliveryResult::AlreadyDone => Err(Refusal::DeliveryAlreadyDone { index }),
        DeliveryResult::Stale => Err(Refusal::DeliveryStale { index }),
    })
}
