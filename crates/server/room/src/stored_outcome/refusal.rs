//! Encodes the refusals that are stored for retries. Each kind of refusal has a numeric code that is stored on disk, so
//! never change or reuse a code.

use crate::codec::{Reader, Writer};
use crate::{FileRefusal, OutputRefusal, Refusal, TableError};

const DELIVERY_UNKNOWN: u8 = 6;

pub(super) fn write_refusal(refusal: Refusal, writer: &mut Writer) {
    writer.u8(match refusal {
        Refusal::RoomNotFound => 1,
        Refusal::RoomExists => 2,
        Refusal::EtagMismatch => 3,
        Refusal::QueueNotFound => 4,
        Refusal::QueueLimit => 5,
        Refusal::DeliveryUnknown { .. } => DELIVERY_UNKNOWN,
        Refusal::Superseded => 7,
        Refusal::SessionExpired => 8,
        Refusal::SessionForeign => 9,
        Refusal::NotApplied => 10,
        Refusal::RequestIdReused => 11,
        Refusal::DocumentNotFound => 12,
        Refusal::DocumentExists => 13,
        Refusal::DocumentLimit => 14,
        Refusal::NeedSync => 15,
        Refusal::QueueExists => 16,
        Refusal::QueueClosed => 17,
        Refusal::QueueFull => 18,
        Refusal::SameQueue => 19,
        Refusal::VersionNotFound => 20,
        Refusal::VersionLimit => 21,
        Refusal::QueueNotEmpty => 22,
        Refusal::EntryDiffers { .. } => 23,
        Refusal::PrefixChanged { .. } => 24,
        Refusal::RevisionTooOld { .. } => 25,
        Refusal::RevisionAhead { .. } => 26,
        Refusal::TooManyEntries { .. } => 27,
        Refusal::StateTooLarge { .. } => 28,
        Refusal::NotAnInteger => 29,
        Refusal::IntegerOverflow => 30,
        Refusal::DeliveryStale { .. } => 31,
        Refusal::DeliveryAlreadyDone { .. } => 32,
        Refusal::DocumentDiffers { .. } => 33,
        Refusal::SecretDiffers { .. } => 34,
        Refusal::SecretLimit => 35,
        Refusal::RoomKeyLimit => 36,
        Refusal::InviteNotFound => 37,
        Refusal::InviteUsed => 38,
        Refusal::File(_) => 39,
        Refusal::Output(_) => 40,
        Refusal::ArchiveInconsistent => 120,
        Refusal::TrashEntryNotFound => 150,
        Refusal::RoomLocked => 151,
    });
    match refusal {
        Refusal::DeliveryUnknown { index }
        | Refusal::DeliveryStale { index }
        | Refusal::DeliveryAlreadyDone { index } => writer.varint(index.into()),
        Refusal::EntryDiffers { revision }
        | Refusal::DocumentDiffers { revision }
        | Refusal::SecretDiffers { version: revision }
        | Refusal::PrefixChanged { revision }
        | Refusal::RevisionTooOld { kept_after: revision }
        | Refusal::RevisionAhead { revision } => writer.revision(revision),
        Refusal::TooManyEntries { limit } | Refusal::StateTooLarge { limit } => writer.varint(limit),
        Refusal::File(refusal) => refusal.write(writer),
        Refusal::Output(refusal) => refusal.write(writer),
        _ => {}
    }
}

pub(super) fn read_refusal(reader: &mut Reader) -> Result<Refusal, TableError> {
    Ok(match reader.u8()? {
        1 => Refusal::RoomNotFound,
        2 => Refusal::RoomExists,
        3 => Refusal::EtagMismatch,
        4 => Refusal::QueueNotFound,
        5 => Refusal::QueueLimit,
        DELIVERY_UNKNOWN => Refusal::DeliveryUnknown { index: reader.u32()? },
        7 => Refusal::Superseded,
        8 => Refusal::SessionExpired,
        9 => Refusal::SessionForeign,
        10 => Refusal::NotApplied,
        11 => Refusal::RequestIdReused,
        12 => Refusal::DocumentNotFound,
        13 => Refusal::DocumentExists,
        14 => Refusal::DocumentLimit,
        15 => Refusal::NeedSync,
        16 => Refusal::QueueExists,
        17 => Refusal::QueueClosed,
        18 => Refusal::QueueFull,
        19 => Refusal::SameQueue,
        20 => Refusal::VersionNotFound,
        21 => Refusal::VersionLimit,
        22 => Refusal::QueueNotEmpty,
        23 => Refusal::EntryDiffers { revision: reader.revision()? },
        24 => Refusal::PrefixChanged { revision: reader.revision()? },
        25 => Refusal::RevisionTooOld { kept_after: reader.revision()? },
        26 => Refusal::RevisionAhead { revision: reader.revision()? },
        27 => Refusal::TooManyEntries { limit: reader.varint()? },
        28 => Refusal::StateTooLarge { limit: reader.varint()? },
        29 => Refusal::NotAnInteger,
        30 => Refusal::IntegerOverflow,
        31 => Refusal::DeliveryStale { index: reader.u32()? },
        32 => Refusal::DeliveryAlreadyDone { index: reader.u32()? },
        33 => Refusal::DocumentDiffers { revision: reader.revision()? },
        34 => Refusal::SecretDiffers { version: reader.revision()? },
        35 => Refusal::SecretLimit,
        36 => Refusal::RoomKeyLimit,
        37 => Refusal::InviteNotFound,
        38 => Refusal::InviteUsed,
        39 => Refusal::File(FileRefusal::read(reader)?),
        40 => Refusal::Output(OutputRefusal::read(reader)?),
        120 => Refusal::ArchiveInconsistent,
        150 => Refusal::TrashEntryNotFound,
        151 => Refusal::RoomLocked,
        _ => return Err(reader.damaged("unknown refusal")),
    })
}
