//! Remembers deleted and renamed documents (former documents) by the ids of the Yjs clients that wrote to them.
//!
//! An editor that was offline reconnects to the same path and uploads its whole copy. If the document was deleted or
//! renamed meanwhile, the upload would recreate the document or merge old text into another document. A Yjs client id
//! is random and never used in two documents. So a copy that contains a client id of a deleted or renamed document must
//! be a copy of that document. Client ids below [`FIRST_IDENTIFYING_CLIENT`] are ignored, because several documents may
//! share them.
//!
//! The records about deleted and renamed documents are keyed by project and room name instead of by room id. So they
//! still apply after the room is deleted and recreated under the same name.
//!
//! Deletions and renames of documents are numbered consecutively, with one counter per room name. Each deletion or
//! rename writes two records:
//!
//! - The document's Yjs client ids, keyed by the old path.
//! - A [`Departure`] with the time and the old path, keyed by that number. The numbers only grow, so the oldest
//!   `Departure` sorts first.
//!
//! One [`Departures`] record per room name counts these deletions and renames. It also holds the deadline of the timer
//! that deletes their records once they expire.

use conclave_types::limits::{FORMER_DOCUMENT_MS, MAX_DOCUMENTS_PER_ROOM};
use conclave_types::{DocumentNumber, DocumentPath, FeatureLevel, RoomUid, Timestamp, YjsClient};

use crate::advance::Budget;
use crate::codec::{Reader, Record, Writer, damaged};
use crate::keys::{Due, Keys};
use crate::room::RoomNameAndLabels;
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables};

/// Lowest Yjs client id that is assumed to occur in only one document, and so can identify a copy of that document. Yjs
/// normally picks random 32-bit client ids. Lower ids are ignored, because some applications initialise all documents
/// with the same update, which has a small fixed client id such as 0 or 1.
pub(crate) const FIRST_IDENTIFYING_CLIENT: YjsClient = YjsClient(1_000);

/// Maximum number of Yjs client ids stored for a deleted or renamed document. An editor's copy contains the ids of all
/// clients that wrote before the copy was made. One match with a stored id is enough to recognise the copy. A copy goes
/// unrecognised only if all of its ids were left out because of this limit.
const MAX_CLIENTS: usize = 16_384;

/// Maximum number of deleted or renamed documents remembered per path. When a client opens the path with a local copy,
/// the copy is compared with each remembered document.
const MAX_PER_PATH: usize = 64;

/// Maximum number of deleted or renamed documents remembered per room name, even if the room is deleted and recreated.
/// Equals the limit on documents per room, so all documents of a deleted room can be remembered.
pub(crate) const MAX_PER_ROOM: u64 = MAX_DOCUMENTS_PER_ROOM as u64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RemovedDocumentClientIds {
    /// Yjs client ids in ascending order.
    pub clients: Vec<YjsClient>,
}

impl Record for RemovedDocumentClientIds {
    const NAME: &'static str = "former document";

    /// Writes each client id as the difference from the previous id.
    fn write(&self, writer: &mut Writer) {
        writer.varint(self.clients.len() as u64);
        self.clients.iter().fold(0, |before, client| {
            writer.varint(client.0 - before);
            client.0
        });
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (count, mut last) = (reader.varint()?, 0u64);
        let clients = (0..count).map(|_| {
            last = last.checked_add(reader.varint()?).ok_or_else(|| reader.damaged("client"))?;
            Ok(YjsClient(last))
        });
        Ok(RemovedDocumentClientIds { clients: clients.collect::<Result<_, TableError>>()? })
    }
}

/// Time at which a document was deleted or renamed, and the path that it had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Departure {
    pub time: Timestamp,
    pub path: DocumentPath,
}

impl Departure {
    fn removal_record_expiry_time(&self) -> Timestamp {
        self.time.plus_ms(FORMER_DOCUMENT_MS)
    }
}

impl Record for Departure {
    const NAME: &'static str = "departure of a document";

    fn write(&self, writer: &mut Writer) {
        writer.time(self.time);
        writer.bytes(self.path.as_bytes());
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Departure { time: reader.time()?, path: reader.document_path()? })
    }
}

/// Summary of the [`Departure`] records (one per deleted or renamed document) for one room name. Exists only while
/// there is at least one such record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Departures {
    pub count: u64,
    /// Number of the newest `Departure` record. The records are numbered in the order in which documents were deleted
    /// or renamed.
    pub last: u64,
    /// No stored [`Departure`] record has a number below this value. Scans begin here, to skip the RocksDB tombstones
    /// of deleted records.
    pub from: u64,
    /// Deadline of the timer that deletes the expired records of deleted and renamed documents.
    pub due: Timestamp,
}

impl Record for Departures {
    const NAME: &'static str = "departures of documents";

    fn write(&self, writer: &mut Writer) {
        [self.count, self.last, self.from].into_iter().for_each(|number| writer.varint(number));
        writer.time(self.due);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(Departures { count: reader.varint()?, last: reader.varint()?, from: reader.varint()?, due: reader.time()? })
    }
}

/// Stores the Yjs client ids of a document that is being deleted or renamed away from `path`, so that old copies of the
/// document can be recognised.
pub(crate) fn remember(
    state: &mut State<'_>,
    room: RoomUid,
    document: DocumentNumber,
    path: &DocumentPath,
) -> Result<(), TableError> {
    if state.level < FeatureLevel(2) {
        return Ok(());
    }
    let clients = clients(state, room, document)?;
    store_yjs_client_ids_of_removed_document(state, room, path, clients)
}

/// Returns a document's Yjs client ids, in ascending order. After the document is deleted or renamed, these ids
/// identify an editor's old copy of it. Omits small ids, which may occur in many documents.
pub(crate) fn clients(
    state: &State<'_>,
    room: RoomUid,
    document: DocumentNumber,
) -> Result<Vec<YjsClient>, TableError> {
    state.document_yjs_client_ids(room, document, FIRST_IDENTIFYING_CLIENT, MAX_CLIENTS)
}

/// Stores the Yjs client ids of a deleted or renamed document. Unlike [`remember`], takes the ids as an argument.
/// Requires feature level 2.
pub(crate) fn store_yjs_client_ids_of_removed_document(
    state: &mut State<'_>,
    room: RoomUid,
    path: &DocumentPath,
    clients: Vec<YjsClient>,
) -> Result<(), TableError> {
    if clients.is_empty() {
        return Ok(());
    }
    let labels: Option<RoomNameAndLabels> = load(&state.overlay, &state.keys.room_labels_key(room))?;
    // The labels record holds the project and room name, which are needed below. The record is missing if the cleanup
    // of this deleted room began at an older feature level, at which the labels are removed before the documents. In
    // that case, record nothing.
    let Some(RoomNameAndLabels { project, name, .. }) = labels else { return Ok(()) };
    let (names, time) = (Keys::removed_documents_key_prefix(room.slot, &project, &name), state.clock());
    let known: Option<Departures> = load(&state.overlay, &state.keys.departures(&names))?;
    let mut departures = known.unwrap_or_else(|| {
        let due = time.plus_ms(FORMER_DOCUMENT_MS);
        state.schedule(due, &Due::Former(names.clone()));
        Departures { count: 0, last: 0, from: 1, due }
    });
    forget_oldest_removed_document_if_path_at_limit(state, &names, path, &mut departures)?;
    forget_oldest_removal_at_limit(state, &names, &mut departures)?;

    departures.last += 1;
    departures.count += 1;
    let departure = Departure { time, path: path.clone() };
    state.overlay.put(
        state.keys.removed_document_client_ids_key(&names, path, departures.last),
        RemovedDocumentClientIds { clients }.encode(),
    );
    state.overlay.put(state.keys.departure(&names, departures.last), departure.encode());
    state.overlay.put(state.keys.departures(&names), departures.encode());
    Ok(())
}

/// The room remembers a limited number of documents that were deleted or renamed from each path. If `path` has reached
/// that limit, forgets the oldest of them.
fn forget_oldest_removed_document_if_path_at_limit(
    state: &mut State<'_>,
    names: &[u8],
    path: &DocumentPath,
    departures: &mut Departures,
) -> Result<(), TableError> {
    let range = state.keys.removed_documents_key_range(names, path, departures.from);
    let known: Vec<_> =
        state.overlay.scan(&range.start, &range.end).take(MAX_PER_PATH).collect::<Result<_, TableError>>()?;
    if let Some((oldest, _)) = known.first().filter(|_| known.len() >= MAX_PER_PATH) {
        forget(state, names, Keys::parse_trailing_number(oldest)?, path, departures);
    }
    Ok(())
}

/// Forgets the oldest deleted or renamed document of a room if the per-room limit is reached.
fn forget_oldest_removal_at_limit(
    state: &mut State<'_>,
    names: &[u8],
    departures: &mut Departures,
) -> Result<(), TableError> {
    if departures.count < MAX_PER_ROOM {
        return Ok(());
    }
    let range = state.keys.document_removal_key_range(names, departures.from);
    let oldest = state.overlay.scan(&range.start, &range.end).next().transpose()?;
    let (key, value) = oldest.ok_or_else(|| damaged(Departures::NAME, "there are fewer than it says"))?;
    departures.from = Keys::parse_trailing_number(&key)?;
    forget(state, names, departures.from, &Departure::decode(value)?.path, departures);
    Ok(())
}

fn forget(state: &mut State<'_>, names: &[u8], number: u64, path: &DocumentPath, departures: &mut Departures) {
    state.overlay.delete(state.keys.removed_document_client_ids_key(names, path, number));
    state.overlay.delete(state.keys.departure(names, number));
    departures.count = departures.count.saturating_sub(1);
    if departures.from == number {
        departures.from = number + 1;
    }
}

/// Deletes the expired records that remember deleted or renamed documents. Deletes only as many records as `budget`
/// allows.
pub(crate) fn expire_removed_document_records(
    state: &mut State<'_>,
    deadline: Timestamp,
    names: Vec<u8>,
    budget: &mut Budget,
) -> Result<(), TableError> {
    let (summary, clock) = (state.keys.departures(&names), state.clock());
    let mut departures = match load::<Departures>(&state.overlay, &summary)? {
        Some(departures) if departures.due == deadline => departures,
        _ => return Err(damaged(Departures::NAME, "missing, or due at another time")),
    };
    state.unschedule(deadline, &Due::Former(names.clone()));
    let range = state.keys.document_removal_key_range(&names, departures.from);
    let oldest: Vec<_> =
        state.overlay.scan(&range.start, &range.end).take(budget.left() + 1).collect::<Result<_, TableError>>()?;
    for (key, value) in oldest {
        let (number, departure) = (Keys::parse_trailing_number(&key)?, Departure::decode(value)?);
        if departure.removal_record_expiry_time() > clock || budget.left() == 0 {
            // Set the timer for this record's expiry. If the record has already expired, the loop stops only because
            // the work budget is used up. In that case set the timer to the current time, so that other due timers run
            // first.
            departures.due = departure.removal_record_expiry_time().max(clock);
            state.schedule(departures.due, &Due::Former(names));
            state.overlay.put(summary, departures.encode());
            return Ok(());
        }
        budget.spend(1);
        departures.from = number;
        forget(state, &names, number, &departure.path, &mut departures);
    }
    state.overlay.delete(summary);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_encoding_is_stable() {
        let former = RemovedDocumentClientIds { clients: vec![YjsClient(3), YjsClient(303), YjsClient(304)] };
        assert_eq!(&former.encode()[..], [1, 3, 3, 0xac, 2, 1]);
        assert_eq!(RemovedDocumentClientIds::decode(former.encode()), Ok(former));
        let departure = Departure { time: Timestamp(300), path: "a/b".parse().unwrap() };
        assert_eq!(&departure.encode()[..], b"\x01\xac\x02\x03a/b");
        assert_eq!(Departure::decode(departure.encode()), Ok(departure));
        let departures = Departures { count: 2, last: 4, from: 3, due: Timestamp(300) };
        assert_eq!(&departures.encode()[..], [1, 2, 4, 3, 0xac, 2]);
        assert_eq!(Departures::decode(departures.encode()), Ok(departures));
    }
}
