//! Tests the encoding of stored outcomes.

use conclave_types::DocumentNumber;
use proptest::prelude::*;

use super::*;
use crate::Refusal;

/// Maximum encoded size of an outcome that is stored for retries.
const MAX_OUTCOME_BYTES: usize = 64;

fn outcome() -> impl Strategy<Value = Outcome> {
    let revision = || any::<u64>().prop_map(Revision);
    let result =
        prop_oneof![Just(DeliveryResult::Done), Just(DeliveryResult::AlreadyDone), Just(DeliveryResult::Stale)];
    let cancelled = prop_oneof![Just(CancelResult::Cancelled), Just(CancelResult::Gone), Just(CancelResult::InFlight)];
    let indices = prop::collection::btree_set(0..MAX_BATCH_ITEMS as u32, 0..MAX_BATCH_ITEMS);
    let three = || (any::<u64>(), any::<u64>(), any::<u64>().prop_map(Revision));
    prop_oneof![
        (any::<u16>(), any::<u64>(), revision()).prop_map(|(slot, number, revision)| Outcome::RoomCreated {
            room: RoomUid { slot: Slot(slot), number: RoomNumber(number) },
            revision
        }),
        revision().prop_map(|revision| Outcome::RoomUpdated { revision }),
        revision().prop_map(|revision| Outcome::RoomDeleted { revision }),
        (any::<u64>(), revision(), indices).prop_map(|(first_item, revision, indices)| Outcome::Sent {
            first_item,
            revision,
            duplicates: indices.into_iter().collect()
        }),
        (prop::collection::vec(result, 0..=MAX_BATCH_ITEMS), revision())
            .prop_map(|(results, revision)| Outcome::Settled { results, revision }),
        (prop::collection::vec(cancelled, 0..=MAX_BATCH_ITEMS), revision())
            .prop_map(|(results, revision)| Outcome::ItemsCancelled { results, revision }),
        revision().prop_map(|revision| Outcome::QueueConfigured { revision }),
        revision().prop_map(|revision| Outcome::QueueDeleted { revision }),
        three().prop_map(|(moved, left, revision)| Outcome::ItemsMoved { moved, left, revision }),
        three().prop_map(|(purged, left, revision)| Outcome::ItemsPurged { purged, left, revision }),
        revision().prop_map(|revision| Outcome::Pushed { revision }),
        revision().prop_map(|revision| Outcome::DocumentRenamed { revision }),
        revision().prop_map(|revision| Outcome::DocumentDeleted { revision }),
        revision().prop_map(|revision| Outcome::Posted { revision }),
        revision().prop_map(|revision| Outcome::VersionCreated { revision }),
        revision().prop_map(|revision| Outcome::VersionDeleted { revision }),
        (any::<u32>(), any::<bool>(), revision()).prop_map(|(number, created, revision)| {
            Outcome::DocumentReady { document: DocumentNumber(number), created, revision }
        }),
        revision().prop_map(|revision| Outcome::EntryPut { revision, previous: None }),
        (revision(), any::<i64>()).prop_map(|(revision, sum)| Outcome::EntryAdded { revision, sum, previous: None }),
        (revision(), any::<bool>()).prop_map(|(revision, deleted)| Outcome::EntryDeleted {
            revision,
            deleted,
            previous: None
        }),
        revision().prop_map(|revision| Outcome::SecretPut { revision }),
        (revision(), any::<bool>()).prop_map(|(revision, existed)| Outcome::SecretDeleted { revision, existed }),
        (revision(), any::<bool>()).prop_map(|(revision, existed)| Outcome::RoomKeyRevoked { revision, existed }),
        (revision(), any::<(u32, bool, bool)>(), "[a-z_]{2,16}").prop_map(
            |(revision, (number, is_invite, short), prefix)| {
                let (number, format) = (RoomKeyNumber(number), RoomKeyFormat { prefix, short });
                Outcome::RoomKeyIssued { revision, number, is_invite, format }
            }
        ),
        refusal().prop_map(Outcome::Refused),
        (
            prop_oneof![
                any::<u32>().prop_map(ConditionOrWriteIndex::Condition),
                any::<u32>().prop_map(ConditionOrWriteIndex::Write)
            ],
            refusal()
        )
            .prop_map(|(part, refusal)| Outcome::CommitRefused { part, refusal }),
    ]
}

fn refusal() -> impl Strategy<Value = Refusal> {
    prop_oneof![
        any::<u32>().prop_flat_map(|index| prop::sample::select(vec![
            Refusal::DeliveryUnknown { index },
            Refusal::DeliveryStale { index },
            Refusal::DeliveryAlreadyDone { index },
        ])),
        any::<u64>().prop_flat_map(|number| prop::sample::select(vec![
            Refusal::EntryDiffers { revision: Revision(number) },
            Refusal::DocumentDiffers { revision: Revision(number) },
            Refusal::PrefixChanged { revision: Revision(number) },
            Refusal::RevisionTooOld { kept_after: Revision(number) },
            Refusal::RevisionAhead { revision: Revision(number) },
            Refusal::SecretDiffers { version: Revision(number) },
            Refusal::TooManyEntries { limit: number },
            Refusal::StateTooLarge { limit: number },
        ])),
        prop::sample::select(vec![
            Refusal::RoomNotFound,
            Refusal::RoomExists,
            Refusal::EtagMismatch,
            Refusal::QueueNotFound,
            Refusal::QueueLimit,
            Refusal::Superseded,
            Refusal::SessionExpired,
            Refusal::SessionForeign,
            Refusal::NotApplied,
            Refusal::RequestIdReused,
            Refusal::DocumentNotFound,
            Refusal::DocumentExists,
            Refusal::DocumentLimit,
            Refusal::NeedSync,
            Refusal::QueueExists,
            Refusal::QueueClosed,
            Refusal::QueueFull,
            Refusal::SameQueue,
            Refusal::VersionNotFound,
            Refusal::VersionLimit,
            Refusal::QueueNotEmpty,
            Refusal::NotAnInteger,
            Refusal::IntegerOverflow,
            Refusal::SecretLimit,
            Refusal::RoomKeyLimit,
            Refusal::InviteNotFound,
            Refusal::InviteUsed,
        ]),
    ]
}

proptest! {
    #[test]
    fn stored_outcomes_round_trip_within_the_size_limit(outcome in outcome()) {
        let bytes = encode(&outcome).unwrap();
        prop_assert!(bytes.len() <= MAX_OUTCOME_BYTES, "{} bytes", bytes.len());
        prop_assert_eq!(decode(bytes).unwrap(), outcome);
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
        let _ = decode(bytes.into());
    }
}

#[test]
fn stored_outcome_of_the_largest_ack_batch_fits_the_size_limit() {
    let acked =
        Outcome::Settled { results: vec![DeliveryResult::Stale; MAX_BATCH_ITEMS], revision: Revision(u64::MAX) };
    assert_eq!(encode(&acked).unwrap().len(), 45);
}

#[test]
fn outcome_encoding_is_stable() {
    let acked = Outcome::Settled {
        results: [1, 2, 3, 1, 2].into_iter().filter_map(delivery_result_from_code).collect(),
        revision: Revision(9),
    };
    assert_eq!(&encode(&acked).unwrap()[..], [5, 9, 5, 0b01_11_10_01, 2]);
    let sent = Outcome::Sent { first_item: 3, revision: Revision(9), duplicates: vec![1, 9] };
    assert_eq!(&encode(&sent).unwrap()[..], [12, 3, 9, 2, 0b10, 0b10]);
    let cancelled = Outcome::ItemsCancelled {
        results: [1, 2, 3].into_iter().filter_map(cancel_result_from_code).collect(),
        revision: Revision(9),
    };
    assert_eq!(&encode(&cancelled).unwrap()[..], [14, 9, 3, 0b11_10_01]);
    let moved = Outcome::ItemsMoved { moved: 1, left: 2, revision: Revision(9) };
    assert_eq!(&encode(&moved).unwrap()[..], [15, 9, 1, 2]);
    let purged = Outcome::ItemsPurged { purged: 1, left: 2, revision: Revision(9) };
    assert_eq!(&encode(&purged).unwrap()[..], [16, 9, 1, 2]);
    let unknown = Outcome::Refused(Refusal::DeliveryUnknown { index: 4 });
    assert_eq!(&encode(&unknown).unwrap()[..], [6, 6, 4]);

    let (document, revision) = (DocumentNumber(2), Revision(9));
    let ready = Outcome::DocumentReady { document, created: true, revision };
    assert_eq!(&encode(&ready).unwrap()[..], [7, 2, 1, 9]);
    for (outcome, kind) in [
        (Outcome::Pushed { revision }, 8),
        (Outcome::DocumentRenamed { revision }, 9),
        (Outcome::DocumentDeleted { revision }, 10),
        (Outcome::Posted { revision }, 11),
        (Outcome::QueueConfigured { revision }, 13),
        (Outcome::VersionCreated { revision }, 17),
        (Outcome::VersionDeleted { revision }, 18),
        (Outcome::QueueDeleted { revision }, 19),
    ] {
        assert_eq!(&encode(&outcome).unwrap()[..], [kind, 9]);
    }
    assert_eq!(&encode(&Outcome::Refused(Refusal::NeedSync)).unwrap()[..], [6, 15]);
}

#[test]
fn encoding_of_the_outcomes_for_secrets_and_room_keys_is_stable() {
    let revision = Revision(9);
    let format = RoomKeyFormat { prefix: "a_".into(), short: false };
    let rows: [(Outcome, &[u8]); 10] = [
        (Outcome::SecretPut { revision }, &[26, 9]),
        (Outcome::SecretDeleted { revision, existed: true }, &[27, 9, 1]),
        (Outcome::EntriesDeleted { revision, deleted: 3, more: true, last: None }, &[90, 9, 3, 1]),
        (
            Outcome::RoomKeyIssued { revision, number: RoomKeyNumber(3), is_invite: true, format },
            &[28, 9, 3, 1, 2, b'a', b'_', 0],
        ),
        (Outcome::RoomKeyRevoked { revision, existed: false }, &[29, 9, 0]),
        (Outcome::Refused(Refusal::SecretDiffers { version: revision }), &[6, 34, 9]),
        (Outcome::Refused(Refusal::SecretLimit), &[6, 35]),
        (Outcome::Refused(Refusal::RoomKeyLimit), &[6, 36]),
        (Outcome::Refused(Refusal::InviteNotFound), &[6, 37]),
        (Outcome::Refused(Refusal::InviteUsed), &[6, 38]),
    ];
    for (outcome, bytes) in rows {
        assert_eq!(&encode(&outcome).unwrap()[..], bytes, "{outcome:?}");
    }
}

#[test]
fn encoding_an_outcome_with_item_bodies_fails() {
    assert!(encode(&Outcome::Leased { deliveries: Vec::new(), revision: Revision(1) }).is_err());
}
