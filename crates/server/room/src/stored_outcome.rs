//! Encodes command outcomes for storage, so that a retry can get the original outcome. An outcome is stored under the
//! command's session sequence number or request id.
//!
//! A stored outcome has only codes, ids and revisions, and never an item body. It takes at most 64 bytes. Two kinds
//! can be larger: a [`commit`] takes a few bytes for each write, and a new file or upload has its description.

mod commit;
mod refusal;

use bytes::Bytes;
use conclave_types::limits::MAX_BATCH_ITEMS;
use conclave_types::{Revision, RoomKeyNumber, RoomNumber, RoomUid, Slot};

use crate::codec::{Reader, Record, Writer};
use crate::{CancelResult, ConditionOrWriteIndex, DeliveryResult, File, Outcome, RoomKeyFormat, TableError, Upload};

use refusal::{read_refusal, write_refusal};

const ROOM_CREATED: u8 = 1;
const ROOM_UPDATED: u8 = 2;
const ROOM_DELETED: u8 = 3;
const SENT: u8 = 4;
const SETTLED: u8 = 5;
const REFUSED: u8 = 6;
const DOCUMENT_READY: u8 = 7;
const PUSHED: u8 = 8;
const DOCUMENT_RENAMED: u8 = 9;
const DOCUMENT_DELETED: u8 = 10;
const POSTED: u8 = 11;
const SENT_WITH_DUPLICATES: u8 = 12;
const QUEUE_CONFIGURED: u8 = 13;
const ITEMS_CANCELLED: u8 = 14;
const ITEMS_MOVED: u8 = 15;
const ITEMS_PURGED: u8 = 16;
const VERSION_CREATED: u8 = 17;
const VERSION_DELETED: u8 = 18;
const QUEUE_DELETED: u8 = 19;
const ENTRY_PUT: u8 = 20;
const ENTRY_ADDED: u8 = 21;
const ENTRY_DELETED: u8 = 22;
const COMMITTED: u8 = 23;
const CONDITION_REFUSED: u8 = 24;
const WRITE_REFUSED: u8 = 25;
const SECRET_PUT: u8 = 26;
const SECRET_DELETED: u8 = 27;
const ROOM_KEY_ISSUED: u8 = 28;
const ROOM_KEY_REVOKED: u8 = 29;
const FILE_WRITTEN: u8 = 30;
const FILE_DELETED: u8 = 31;
const UPLOAD_CREATED: u8 = 32;
const PART_STORED: u8 = 33;
const APPENDED: u8 = 34;
const STEP_STORED: u8 = 43;
const JOB_SPAWNED: u8 = 44;
const JOB_PARKED: u8 = 45;
const ENTRIES_DELETED: u8 = 90;

/// Encodes an outcome for storage. Fails for the outcomes of leasing items, resuming a session and running timers.
/// Those outcomes are never stored, because a retry computes them again.
pub(crate) fn write(outcome: &Outcome, writer: &mut Writer) -> Result<(), TableError> {
    match outcome {
        Outcome::RoomCreated { room, revision } => {
            writer.u8(ROOM_CREATED);
            writer.varint(room.slot.0.into());
            writer.varint(room.number.0);
            writer.revision(*revision);
        }
        Outcome::RoomUpdated { revision } => write_kind_and_revision(writer, ROOM_UPDATED, *revision),
        Outcome::RoomDeleted { revision } => write_kind_and_revision(writer, ROOM_DELETED, *revision),
        Outcome::Pushed { revision } => write_kind_and_revision(writer, PUSHED, *revision),
        Outcome::DocumentRenamed { revision } => write_kind_and_revision(writer, DOCUMENT_RENAMED, *revision),
        Outcome::DocumentDeleted { revision } => write_kind_and_revision(writer, DOCUMENT_DELETED, *revision),
        Outcome::VersionCreated { revision } => write_kind_and_revision(writer, VERSION_CREATED, *revision),
        Outcome::VersionDeleted { revision } => write_kind_and_revision(writer, VERSION_DELETED, *revision),
        Outcome::Posted { revision } => write_kind_and_revision(writer, POSTED, *revision),
        Outcome::DocumentReady { document, created, revision } => {
            writer.u8(DOCUMENT_READY);
            writer.varint(document.0.into());
            writer.u8((*created).into());
            writer.revision(*revision);
        }
        Outcome::Sent { first_item, revision, duplicates } => {
            writer.u8(if duplicates.is_empty() { SENT } else { SENT_WITH_DUPLICATES });
            writer.varint(*first_item);
            writer.revision(*revision);
            if !duplicates.is_empty() {
                write_index_bitmap(writer, duplicates);
            }
        }
        Outcome::Settled { results, revision } => {
            writer.u8(SETTLED);
            writer.revision(*revision);
            write_two_bit_codes(writer, results.iter().map(|result| delivery_result_to_code(*result)).collect());
        }
        Outcome::QueueConfigured { revision } => write_kind_and_revision(writer, QUEUE_CONFIGURED, *revision),
        Outcome::QueueDeleted { revision } => write_kind_and_revision(writer, QUEUE_DELETED, *revision),
        Outcome::ItemsCancelled { results, revision } => {
            writer.u8(ITEMS_CANCELLED);
            writer.revision(*revision);
            write_two_bit_codes(writer, results.iter().map(|result| cancel_result_to_code(*result)).collect());
        }
        Outcome::ItemsMoved { moved: count, left, revision } => {
            write_kind_and_revision(writer, ITEMS_MOVED, *revision);
            writer.varint(*count);
            writer.varint(*left);
        }
        Outcome::ItemsPurged { purged: count, left, revision } => {
            write_kind_and_revision(writer, ITEMS_PURGED, *revision);
            writer.varint(*count);
            writer.varint(*left);
        }
        Outcome::EntriesDeleted { revision, deleted, more, .. } => {
            write_kind_and_revision(writer, ENTRIES_DELETED, *revision);
            writer.varint(*deleted);
            writer.u8((*more).into());
        }
        Outcome::EntryPut { revision, .. } => write_kind_and_revision(writer, ENTRY_PUT, *revision),
        Outcome::EntryAdded { revision, sum, .. } => {
            write_kind_and_revision(writer, ENTRY_ADDED, *revision);
            writer.varint(sum.cast_unsigned());
        }
        Outcome::EntryDeleted { revision, deleted, .. } => {
            write_kind_and_revision(writer, ENTRY_DELETED, *revision);
            writer.u8((*deleted).into());
        }
        Outcome::SecretPut { revision } => write_kind_and_revision(writer, SECRET_PUT, *revision),
        Outcome::SecretDeleted { revision, existed } => {
            write_kind_and_revision(writer, SECRET_DELETED, *revision);
            writer.u8((*existed).into());
        }
        Outcome::RoomKeyIssued { revision, number, is_invite, format } => {
            write_kind_and_revision(writer, ROOM_KEY_ISSUED, *revision);
            writer.varint(number.0.into());
            writer.u8((*is_invite).into());
            format.write(writer);
        }
        Outcome::RoomKeyRevoked { revision, existed } => {
            write_kind_and_revision(writer, ROOM_KEY_REVOKED, *revision);
            writer.u8((*existed).into());
        }
        Outcome::FileWritten { revision, file } => {
            write_kind_and_revision(writer, FILE_WRITTEN, *revision);
            writer.bytes(&file.as_deref().map(File::encode).unwrap_or_default());
        }
        Outcome::FileDeleted { revision, deleted } => {
            write_kind_and_revision(writer, FILE_DELETED, *revision);
            writer.u8((*deleted).into());
        }
        Outcome::UploadCreated { revision, upload } => {
            write_kind_and_revision(writer, UPLOAD_CREATED, *revision);
            writer.bytes(&upload.encode());
        }
        Outcome::PartStored { revision, received_bytes, duplicate } => {
            write_kind_and_revision(writer, PART_STORED, *revision);
            writer.varint(*received_bytes);
            writer.u8((*duplicate).into());
        }
        Outcome::Appended { revision, start, end } => {
            write_kind_and_revision(writer, APPENDED, *revision);
            writer.varint(*start);
            writer.varint(*end);
        }
        Outcome::StepStored { number, revision } => {
            write_kind_and_revision(writer, STEP_STORED, *revision);
            writer.varint((*number).into());
        }
        Outcome::JobSpawned { child, revision } => {
            write_kind_and_revision(writer, JOB_SPAWNED, *revision);
            writer.job_id(child);
        }
        Outcome::JobParked { is_parked, revision } => {
            write_kind_and_revision(writer, JOB_PARKED, *revision);
            writer.u8((*is_parked).into());
        }
        Outcome::Committed(committed) => {
            writer.u8(COMMITTED);
            commit::write(committed, writer)?;
        }
        Outcome::CommitRefused { part, refusal } => {
            let (kind, index) = match *part {
                ConditionOrWriteIndex::Condition(index) => (CONDITION_REFUSED, index),
                ConditionOrWriteIndex::Write(index) => (WRITE_REFUSED, index),
            };
            writer.u8(kind);
            writer.varint(index.into());
            write_refusal(*refusal, writer);
        }
        Outcome::Refused(refusal) => {
            writer.u8(REFUSED);
            write_refusal(*refusal, writer);
        }
        Outcome::Attached { .. } | Outcome::SessionUnknown | Outcome::Leased { .. } | Outcome::Advanced { .. } => {
            return Err(TableError(format!("an outcome of this kind is never kept: {outcome:?}")));
        }
    }
    Ok(())
}

#[cfg(test)]
pub(crate) fn encode(outcome: &Outcome) -> Result<Bytes, TableError> {
    let mut writer = Writer::default();
    write(outcome, &mut writer)?;
    Ok(writer.finish())
}

fn write_kind_and_revision(writer: &mut Writer, kind: u8, revision: Revision) {
    writer.u8(kind);
    writer.revision(revision);
}

pub(crate) fn decode(bytes: Bytes) -> Result<Outcome, TableError> {
    let mut reader = Reader::inner(bytes, "stored outcome");
    let outcome = match reader.u8()? {
        COMMITTED => Outcome::Committed(commit::read(&mut reader)?),
        kind @ (CONDITION_REFUSED | WRITE_REFUSED) => {
            let part =
                if kind == WRITE_REFUSED { ConditionOrWriteIndex::Write } else { ConditionOrWriteIndex::Condition };
            Outcome::CommitRefused { part: part(reader.u32()?), refusal: read_refusal(&mut reader)? }
        }
        kind => read_non_commit_outcome(kind, &mut reader)?,
    };
    reader.end()?;
    Ok(outcome)
}

/// Reads the outcome of any operation other than a commit.
fn read_non_commit_outcome(kind: u8, reader: &mut Reader) -> Result<Outcome, TableError> {
    Ok(match kind {
        ROOM_CREATED => {
            let slot = u16::try_from(reader.varint()?).map_err(|_| reader.damaged("slot"))?;
            let room = RoomUid { slot: Slot(slot), number: RoomNumber(reader.varint()?) };
            Outcome::RoomCreated { room, revision: reader.revision()? }
        }
        ROOM_UPDATED => Outcome::RoomUpdated { revision: reader.revision()? },
        ROOM_DELETED => Outcome::RoomDeleted { revision: reader.revision()? },
        PUSHED => Outcome::Pushed { revision: reader.revision()? },
        DOCUMENT_RENAMED => Outcome::DocumentRenamed { revision: reader.revision()? },
        DOCUMENT_DELETED => Outcome::DocumentDeleted { revision: reader.revision()? },
        POSTED => Outcome::Posted { revision: reader.revision()? },
        VERSION_CREATED => Outcome::VersionCreated { revision: reader.revision()? },
        VERSION_DELETED => Outcome::VersionDeleted { revision: reader.revision()? },
        DOCUMENT_READY => {
            let document = reader.document_number()?;
            let created = match reader.u8()? {
                0 => false,
                1 => true,
                _ => return Err(reader.damaged("unknown flag")),
            };
            Outcome::DocumentReady { document, created, revision: reader.revision()? }
        }
        kind @ (SENT | SENT_WITH_DUPLICATES) => {
            let (first_item, revision) = (reader.varint()?, reader.revision()?);
            let duplicates = if kind == SENT { Vec::new() } else { read_index_bitmap(reader)? };
            Outcome::Sent { first_item, revision, duplicates }
        }
        SETTLED => {
            let revision = reader.revision()?;
            Outcome::Settled { results: read_two_bit_codes(reader, delivery_result_from_code)?, revision }
        }
        QUEUE_CONFIGURED => Outcome::QueueConfigured { revision: reader.revision()? },
        QUEUE_DELETED => Outcome::QueueDeleted { revision: reader.revision()? },
        ITEMS_CANCELLED => {
            let revision = reader.revision()?;
            Outcome::ItemsCancelled { results: read_two_bit_codes(reader, cancel_result_from_code)?, revision }
        }
        ITEMS_MOVED => {
            let revision = reader.revision()?;
            Outcome::ItemsMoved { moved: reader.varint()?, left: reader.varint()?, revision }
        }
        ITEMS_PURGED => {
            let revision = reader.revision()?;
            Outcome::ItemsPurged { purged: reader.varint()?, left: reader.varint()?, revision }
        }
        ENTRY_PUT => Outcome::EntryPut { revision: reader.revision()?, previous: None },
        ENTRY_ADDED => {
            Outcome::EntryAdded { revision: reader.revision()?, sum: reader.varint()?.cast_signed(), previous: None }
        }
        ENTRY_DELETED => {
            Outcome::EntryDeleted { revision: reader.revision()?, deleted: reader.flag()?, previous: None }
        }
        SECRET_PUT => Outcome::SecretPut { revision: reader.revision()? },
        ENTRIES_DELETED => {
            let (revision, deleted, more) = (reader.revision()?, reader.varint()?, reader.flag()?);
            Outcome::EntriesDeleted { revision, deleted, more, last: None }
        }
        SECRET_DELETED => Outcome::SecretDeleted { revision: reader.revision()?, existed: reader.flag()? },
        ROOM_KEY_ISSUED => Outcome::RoomKeyIssued {
            revision: reader.revision()?,
            number: RoomKeyNumber(reader.u32()?),
            is_invite: reader.flag()?,
            format: RoomKeyFormat::read(reader)?,
        },
        ROOM_KEY_REVOKED => Outcome::RoomKeyRevoked { revision: reader.revision()?, existed: reader.flag()? },
        FILE_WRITTEN => {
            let revision = reader.revision()?;
            let file = reader.bytes()?;
            let file = if file.is_empty() { None } else { Some(Box::new(File::decode(file)?)) };
            Outcome::FileWritten { revision, file }
        }
        FILE_DELETED => Outcome::FileDeleted { revision: reader.revision()?, deleted: reader.flag()? },
        UPLOAD_CREATED => {
            Outcome::UploadCreated { revision: reader.revision()?, upload: Box::new(Upload::decode(reader.bytes()?)?) }
        }
        PART_STORED => Outcome::PartStored {
            revision: reader.revision()?,
            received_bytes: reader.varint()?,
            duplicate: reader.flag()?,
        },
        APPENDED => Outcome::Appended { revision: reader.revision()?, start: reader.varint()?, end: reader.varint()? },
        STEP_STORED => Outcome::StepStored { revision: reader.revision()?, number: reader.u32()? },
        JOB_SPAWNED => Outcome::JobSpawned { revision: reader.revision()?, child: reader.job_id()? },
        JOB_PARKED => Outcome::JobParked { revision: reader.revision()?, is_parked: reader.flag()? },
        REFUSED => Outcome::Refused(read_refusal(reader)?),
        _ => return Err(reader.damaged("unknown kind")),
    })
}

/// Writes a set of indices as a bitmap, starting with the bit for index 0. Indices of 128 and above are ignored.
fn write_index_bitmap(writer: &mut Writer, indices: &[u32]) {
    let mut bits = [0u8; MAX_BATCH_ITEMS.div_ceil(8)];
    for index in indices {
        if let Some(byte) = bits.get_mut(*index as usize / 8) {
            *byte |= 1 << (index % 8);
        }
    }
    let used = bits.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    writer.bytes(&bits[..used]);
}

fn read_index_bitmap(reader: &mut Reader) -> Result<Vec<u32>, TableError> {
    let bits = reader.bytes()?;
    let is_set = |index: &u32| bits[*index as usize / 8] & 1 << (index % 8) != 0;
    Ok((0..bits.len() as u32 * 8).filter(is_set).collect())
}

/// Writes the number of codes, then the 2-bit codes packed four per byte.
fn write_two_bit_codes(writer: &mut Writer, codes: Vec<u8>) {
    writer.varint(codes.len() as u64);
    for four in codes.chunks(4) {
        writer.u8(four.iter().rev().fold(0, |byte, code| byte << 2 | code));
    }
}

fn read_two_bit_codes<T>(reader: &mut Reader, of: impl Fn(u8) -> Option<T>) -> Result<Vec<T>, TableError> {
    let count = reader.varint()?;
    let (mut results, mut byte) = (Vec::new(), 0);
    for index in 0..count {
        byte = if index % 4 == 0 { reader.u8()? } else { byte >> 2 };
        results.push(of(byte & 3).ok_or_else(|| reader.damaged("unknown result"))?);
    }
    Ok(results)
}

fn delivery_result_to_code(result: DeliveryResult) -> u8 {
    match result {
        DeliveryResult::Done => 1,
        DeliveryResult::AlreadyDone => 2,
        DeliveryResult::Stale => 3,
    }
}

fn delivery_result_from_code(code: u8) -> Option<DeliveryResult> {
    [DeliveryResult::Done, DeliveryResult::AlreadyDone, DeliveryResult::Stale]
        .into_iter()
        .find(|result| delivery_result_to_code(*result) == code)
}

fn cancel_result_to_code(result: CancelResult) -> u8 {
    match result {
        CancelResult::Cancelled => 1,
        CancelResult::Gone => 2,
        CancelResult::InFlight => 3,
    }
}

fn cancel_result_from_code(code: u8) -> Option<CancelResult> {
    [CancelResult::Cancelled, CancelResult::Gone, CancelResult::InFlight]
        .into_iter()
        .find(|result| cancel_result_to_code(*result) == code)
}

#[cfg(test)]
mod tests;
