//! Proptest strategies that generate every kind of command.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_room::operation::{
    AckDeliveries, AddToEntry, AttachSession, CancelItems, Commit, ConfigureQueue, CreateDocument, CreateRoom,
    CreateRoomKey, CreateVersion, DeleteDocument, DeleteEntries, DeleteEntry, DeleteQueue, DeleteRoom, DeleteSecret,
    DeleteVersion, ExtendLeases, LeaseItems, MergedSends, MoveItems, NackDeliveries, PostMessage, PurgeItems,
    PushUpdate, PutEntry, PutSecret, RecordStreamEventCommand, RedeemInvite, RenameDocument, RevokeRoomKey, SendItems,
    UpdateRoom, UpdateStateLimits,
};
use conclave_room::{
    Advance, Command, CommitCondition, Configure, ConsumerStreamEvent, EarliestDelivery, EncryptedSecret,
    EntryCondition, EntryWrite, InviteSettings, ItemOptions, MessageRetention, Operation, Origin, Overflow, QueueState,
    Receiver, RoomKeyFormat, SessionFrame, SettingsPatch,
};
use conclave_types::limits::SLOTS;
use conclave_types::{
    AddedClocks, AttachmentNumber, DeliveryId, DocumentPath, ParticipantName, ProjectId, QueueName, RequiredClock,
    Revision, RoomKeyNumber, RoomName, RoomNumber, RoomUid, Sequence, SessionId, Slot, Timestamp, UpdateClocks,
    YjsClient,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

fn uid() -> impl Strategy<Value = RoomUid> {
    (0..SLOTS, any::<u64>()).prop_map(|(slot, number)| RoomUid { slot: Slot(slot), number: RoomNumber(number) })
}

fn participant() -> impl Strategy<Value = ParticipantName> {
    "[a-zäß ]{1,20}".prop_map(|text| text.parse().expect("a valid name"))
}

fn queue() -> impl Strategy<Value = QueueName> {
    "[a-z]{1,40}".prop_map(|text| text.parse().expect("a valid name"))
}

fn project() -> impl Strategy<Value = ProjectId> {
    "[a-z]{1,63}".prop_map(|text| text.parse().expect("a valid name"))
}

fn room() -> impl Strategy<Value = RoomName> {
    "[a-z]{1,63}".prop_map(|text| text.parse().expect("a valid name"))
}

fn session() -> impl Strategy<Value = SessionId> {
    any::<[u8; 16]>().prop_map(SessionId)
}

fn payload() -> impl Strategy<Value = Bytes> {
    prop_oneof![vec(any::<u8>(), 0..300), vec(any::<u8>(), 16_000..17_000)].prop_map(Bytes::from)
}

fn labels() -> impl Strategy<Value = BTreeMap<String, String>> {
    btree_map("[a-z]{0,8}", "[a-z]{0,200}", 0..4)
}

fn origin() -> impl Strategy<Value = Origin> {
    let frame =
        (uid(), session(), any::<[u64; 3]>(), participant()).prop_map(|(room, session, numbers, owner)| SessionFrame {
            room,
            session,
            attachment: AttachmentNumber(numbers[0]),
            owner,
            sequence: Sequence(numbers[1]),
            acknowledged: Sequence(numbers[2]),
        });
    prop_oneof![
        Just(Origin::Host),
        participant().prop_map(|participant| Origin::Call { participant }),
        (project(), participant(), vec(any::<u8>(), 0..64)).prop_map(|(project, participant, id)| Origin::Request {
            project,
            participant,
            request_id: id.into()
        }),
        frame.prop_map(Origin::Session),
    ]
}

fn receiver() -> impl Strategy<Value = Receiver> {
    prop_oneof![
        Just(Receiver::Unnamed),
        (session(), any::<u64>())
            .prop_map(|(session, sequence)| Receiver::Session { session, sequence: Sequence(sequence) }),
        (participant(), vec(any::<u8>(), 0..64))
            .prop_map(|(participant, id)| Receiver::Request { participant, request_id: id.into() }),
        participant().prop_map(|participant| Receiver::Consumer { participant }),
    ]
}

fn any_room_operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        (0..SLOTS, project(), room(), labels(), labels()).prop_map(|(slot, project, room, metadata, annotations)| {
            Operation::CreateRoom(CreateRoom { slot: Slot(slot), project, room, metadata, annotations })
        }),
        (uid(), option::of(labels()), option::of(labels()), option::of(retention()), any::<Option<u64>>()).prop_map(
            |(room, metadata, annotations, retention, expected_etag)| Operation::UpdateRoom(UpdateRoom {
                room,
                metadata,
                annotations,
                retention,
                expected_etag
            })
        ),
        (uid(), any::<[Option<u64>; 2]>()).prop_map(|(room, [expected_etag, end])| Operation::DeleteRoom(DeleteRoom {
            expected_etag,
            tokens_end: end.map(Timestamp),
            ..DeleteRoom::erasing(room)
        })),
        (uid(), session(), participant(), any::<[u64; 2]>(), any::<bool>()).prop_map(
            |(room, session, owner, numbers, unacknowledged)| Operation::AttachSession(AttachSession {
                room,
                session,
                owner,
                presented: AttachmentNumber(numbers[0]),
                issued: Timestamp(numbers[1]),
                unacknowledged
            })
        ),
    ]
}

fn any_queue_operation() -> impl Strategy<Value = Operation> {
    let delivery = any::<(u64, u32)>().prop_map(|(item, attempt)| DeliveryId { item, attempt });
    prop_oneof![
        (uid(), queue(), any::<bool>(), participant(), vec(payload(), 0..4), vec((any::<u32>(), item_options()), 0..3))
            .prop_map(|(room, queue, create, sender, items, options)| Operation::SendItems(SendItems {
                room,
                queue,
                create,
                sender,
                items,
                options
            })),
        (uid(), queue(), any::<bool>(), participant(), vec(payload(), 0..4)).prop_map(
            |(room, queue, create, sender, items)| Operation::MergedSends(MergedSends {
                room,
                queue,
                create,
                sender,
                items
            })
        ),
        (uid(), queue(), any::<(bool, bool, bool, u32, u32, u64)>(), "[a-z]{0,9}", receiver()).prop_map(
            |(room, queue, (create, again, take, max_items, window, lease_ms), consumer, receiver)| {
                Operation::LeaseItems(LeaseItems {
                    room,
                    queue,
                    create,
                    max_items,
                    lease_ms,
                    consumer,
                    receiver,
                    again,
                    take,
                    window,
                })
            }
        ),
        (uid(), queue(), vec(delivery, 0..130))
            .prop_map(|(room, queue, deliveries)| Operation::AckDeliveries(AckDeliveries { room, queue, deliveries })),
        any::<u32>().prop_map(|limit| Operation::Advance(Advance { limit })),
    ]
}

fn item_options() -> impl Strategy<Value = ItemOptions> {
    let not_before = prop_oneof![
        Just(EarliestDelivery::Now),
        any::<u64>().prop_map(EarliestDelivery::After),
        any::<u64>().prop_map(|ms| EarliestDelivery::At(Timestamp(ms))),
    ];
    let text = || option::of(vec(any::<u8>(), 0..40).prop_map(Bytes::from));
    (0..=9u8, not_before, any::<[Option<u64>; 2]>(), text(), text()).prop_map(
        |(priority, not_before, [ttl_ms, keep_result_ms], group, message_id)| ItemOptions {
            files: (0..priority % 3).map(|number| format!("files/{number}").parse().unwrap()).collect(),
            keep_result_ms,
            priority,
            not_before,
            ttl_ms,
            group,
            message_id,
        },
    )
}

fn settings() -> impl Strategy<Value = SettingsPatch> {
    let state = prop::sample::select(vec![QueueState::Active, QueueState::Paused, QueueState::Closed]);
    let overflow = prop::sample::select(vec![Overflow::Reject, Overflow::DropOldest]);
    let numbers = any::<[Option<u64>; 6]>();
    let counts = any::<[Option<u32>; 3]>();
    let retention = option::of(option::of(1..u64::MAX));
    (option::of(state), option::of(overflow), numbers, counts, retention, option::of(option::of(queue()))).prop_map(
        |(state, overflow, numbers, counts, retention_ms, dead_letter_queue)| SettingsPatch {
            state,
            overflow,
            lease_ms: numbers[0],
            backoff_ms: numbers[1],
            max_backoff_ms: numbers[2],
            deduplication_window_ms: numbers[3],
            max_items: numbers[4],
            max_bytes: numbers[5],
            max_attempts: counts[0],
            max_in_flight: counts[1],
            max_in_flight_per_consumer: counts[2],
            retention_ms,
            dead_letter_queue,
        },
    )
}

fn any_queue_maintenance_operation() -> impl Strategy<Value = Operation> {
    let deliveries = || vec(any::<(u64, u32)>().prop_map(|(item, attempt)| DeliveryId { item, attempt }), 0..9);
    let event = prop::sample::select(vec![
        ConsumerStreamEvent::Started,
        ConsumerStreamEvent::Resumed,
        ConsumerStreamEvent::Disconnected,
    ]);
    prop_oneof![
        (uid(), queue(), deliveries(), any::<Option<u64>>(), any::<(bool, bool)>(), "[a-zä]{0,9}").prop_map(
            |(room, queue, deliveries, delay_ms, (reject, release), reason)| Operation::NackDeliveries(
                NackDeliveries {
                    room,
                    queue,
                    deliveries,
                    delay_ms,
                    reject,
                    release,
                    spare: !release && !reject,
                    reason
                }
            )
        ),
        (uid(), queue(), deliveries(), any::<u64>()).prop_map(|(room, queue, deliveries, lease_ms)| {
            Operation::ExtendLeases(ExtendLeases { room, queue, deliveries, lease_ms })
        }),
        (uid(), queue(), "[a-zä]{0,9}", participant(), event).prop_map(
            |(room, queue, consumer, participant, event)| {
                Operation::RecordStreamEventCommand(RecordStreamEventCommand {
                    room,
                    queue,
                    consumer,
                    participant,
                    event,
                })
            }
        ),
        (uid(), queue(), any::<bool>(), settings()).prop_map(|(room, queue, create, settings)| {
            let how = if create { Configure::Create } else { Configure::Update };
            Operation::ConfigureQueue(ConfigureQueue { room, queue, how, settings })
        }),
        (uid(), queue(), any::<(Option<u32>, Option<u64>, Option<u64>)>()).prop_map(|(room, queue, values)| {
            let (max_attempts, backoff_ms, max_backoff_ms) = values;
            let retries = conclave_room::Retries { max_attempts, backoff_ms, max_backoff_ms };
            Operation::InheritRetries(conclave_room::operation::InheritRetries { room, queue, retries })
        }),
        (uid(), queue()).prop_map(|(room, queue)| Operation::DeleteQueue(DeleteQueue { room, queue })),
        (uid(), queue(), vec(any::<u64>(), 0..9))
            .prop_map(|(room, queue, items)| Operation::CancelItems(CancelItems { room, queue, items })),
        (uid(), queue(), vec(any::<u64>(), 0..9)).prop_map(|(room, queue, items)| {
            Operation::RedriveItems(conclave_room::operation::RedriveItems { room, queue, items })
        }),
        (uid(), queue(), option::of(queue()), any::<u32>())
            .prop_map(|(room, queue, to, max_items)| Operation::MoveItems(MoveItems { room, queue, to, max_items })),
        (uid(), queue(), any::<u32>()).prop_map(|(room, queue, max_items)| Operation::PurgeItems(PurgeItems {
            room,
            queue,
            max_items
        })),
    ]
}

fn retention() -> impl Strategy<Value = MessageRetention> {
    any::<(u64, u64, Option<u64>)>().prop_map(|(max_messages, max_bytes, max_age_ms)| MessageRetention {
        max_messages,
        max_bytes,
        max_age_ms,
    })
}

fn document() -> impl Strategy<Value = DocumentPath> {
    "[a-zä]{1,20}(/[a-z. ]{3,20}){0,3}".prop_map(|text| text.parse().expect("a valid path"))
}

fn clocks() -> impl Strategy<Value = UpdateClocks> {
    let number = || prop_oneof![0..200_u64, any::<u64>()];
    let added = (number(), number(), 1..1_000_u64).prop_map(|(client, from, count)| AddedClocks {
        client: YjsClient(client),
        from,
        to: from.saturating_add(count),
    });
    let required = (number(), number()).prop_map(|(client, clock)| RequiredClock { client: YjsClient(client), clock });
    (vec(added, 0..20), vec(required, 0..20), any::<bool>()).prop_map(|(added, required, deletes)| UpdateClocks {
        added,
        required,
        deletes,
    })
}

fn any_document_operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        (uid(), document()).prop_map(|(room, path)| Operation::CreateDocument(CreateDocument { room, path })),
        (uid(), document(), any::<bool>(), participant(), clocks(), payload()).prop_map(
            |(room, path, create, author, clocks, update)| Operation::PushUpdate(PushUpdate {
                room,
                path,
                create,
                author,
                clocks,
                update
            })
        ),
        (uid(), document(), document()).prop_map(|(room, from, to)| Operation::RenameDocument(RenameDocument {
            room,
            from,
            to
        })),
        (uid(), document()).prop_map(|(room, path)| Operation::DeleteDocument(DeleteDocument {
            room,
            path,
            trash: None,
            if_revision: None
        })),
        (uid(), document(), ".{0,9}", any::<bool>(), any::<u64>()).prop_map(|(room, path, label, automatic, bytes)| {
            Operation::CreateVersion(CreateVersion { room, path, label, automatic, bytes })
        }),
        (uid(), document(), any::<u64>()).prop_map(|(room, path, version)| Operation::DeleteVersion(DeleteVersion {
            room,
            path,
            version: Revision(version)
        })),
        (uid(), participant(), payload()).prop_map(|(room, sender, message)| Operation::PostMessage(PostMessage {
            room,
            sender,
            message
        })),
    ]
}

fn entry_write() -> impl Strategy<Value = EntryWrite> {
    let revision = || prop_oneof![Just(0), any::<u64>()].prop_map(Revision);
    let condition = prop_oneof![
        Just(EntryCondition::Absent),
        Just(EntryCondition::Present),
        revision().prop_map(EntryCondition::Revision),
        ("[a-z/]{0,9}", revision())
            .prop_map(|(prefix, since)| EntryCondition::Unchanged { prefix: prefix.parse().expect("a prefix"), since }),
    ];
    (uid(), "[a-zä/ ]{1,40}", participant(), option::of(condition), any::<bool>()).prop_map(
        |(room, key, writer, condition, return_previous)| EntryWrite {
            room,
            key: key.parse().expect("a key"),
            writer,
            condition,
            return_previous,
        },
    )
}

fn any_key_value_operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        (entry_write(), payload(), labels(), any::<(Option<u64>, bool)>()).prop_map(
            |(write, value, headers, (ttl_ms, keeps_expiry))| PutEntry { write, value, headers, ttl_ms, keeps_expiry }
                .into()
        ),
        (entry_write(), any::<(i64, Option<u64>)>()).prop_map(|(write, (delta, ttl_ms))| AddToEntry {
            write,
            delta,
            ttl_ms
        }
        .into()),
        entry_write().prop_map(|write| DeleteEntry { write }.into()),
        entry_write().prop_map(|EntryWrite { room, key, writer, .. }| {
            DeleteEntries { room, prefix: key.to_string().parse().unwrap(), after: Some(key), writer }.into()
        }),
        (uid(), any::<[Option<u64>; 4]>()).prop_map(
            |(room, [max_entries, max_bytes, max_changes, max_change_bytes])| {
                UpdateStateLimits { room, max_entries, max_bytes, max_changes, max_change_bytes }.into()
            }
        ),
    ]
}

fn any_operation_on_secrets() -> impl Strategy<Value = Operation> {
    let name = || "[a-zä/ ]{1,40}".prop_map(|text| text.parse::<conclave_types::EntryKey>().expect("a valid name"));
    let version = || option::of(prop_oneof![Just(0), any::<u64>()].prop_map(Revision));
    prop_oneof![
        (uid(), name(), participant(), payload(), version()).prop_map(|(room, name, writer, value, if_version)| {
            PutSecret { room, name, writer, value: EncryptedSecret(value), if_version }.into()
        }),
        prop::sample::select(super::output::operations().to_vec()),
        (uid(), name(), version()).prop_map(|(room, name, if_version)| DeleteSecret { room, name, if_version }.into()),
    ]
}

fn any_room_key_operation() -> impl Strategy<Value = Operation> {
    const TEXT: &str = "[a-z_]{0,16}";
    let number = || any::<u32>().prop_map(RoomKeyNumber);
    let format = (TEXT, any::<bool>()).prop_map(|(prefix, short)| RoomKeyFormat { prefix, short });
    let invite = (TEXT, any::<u64>()).prop_map(|(prefix, ttl_ms)| InviteSettings { prefix, ttl_ms });
    prop_oneof![
        (uid(), participant(), TEXT, vec(TEXT, 0..4), format, any::<(Option<u64>, bool)>(), option::of(invite))
            .prop_map(|(room, participant, role, scopes, format, (ttl_ms, replace), invite)| {
                CreateRoomKey {
                    room,
                    participant,
                    role,
                    scopes,
                    format,
                    ttl_ms,
                    replace,
                    invite,
                    makers: vec!["keys/1".into()],
                }
                .into()
            }),
        (uid(), number()).prop_map(|(room, number)| RedeemInvite { room, number }.into()),
        (uid(), number(), any::<bool>()).prop_map(|(room, number, keep_made)| RevokeRoomKey {
            room,
            number,
            keep_made
        }
        .into()),
    ]
}

fn commit_condition() -> impl Strategy<Value = CommitCondition> {
    let number = || prop_oneof![Just(0), any::<u64>()];
    let revision = || number().prop_map(Revision);
    prop_oneof![
        ("[a-zä/ ]{1,200}", revision())
            .prop_map(|(key, revision)| CommitCondition::Entry { key: key.parse().expect("a key"), revision }),
        ("[a-z/]{0,9}", revision()).prop_map(|(prefix, since)| CommitCondition::Unchanged {
            prefix: prefix.parse().expect("a prefix"),
            since
        }),
        (queue(), number(), any::<u32>()).prop_map(|(queue, item, attempt)| CommitCondition::Delivery {
            queue,
            delivery: DeliveryId { item, attempt }
        }),
        (document(), revision()).prop_map(|(path, revision)| CommitCondition::Document { path, revision }),
        (entry_write(), revision()).prop_map(|(write, revision)| CommitCondition::Created { key: write.key, revision }),
        number().prop_map(CommitCondition::Etag),
    ]
}

/// Generates a commit. Its writes may name other rooms than the commit does, because the codec does not check that the
/// rooms match.
fn commit() -> impl Strategy<Value = Commit> {
    let writes = vec(operation_other_than_commit(), 0..10)
        .prop_map(|operations| operations.into_iter().filter(Commit::allows).collect());
    (uid(), vec(any::<u8>(), 0..33), vec(commit_condition(), 0..6), writes)
        .prop_map(|(room, digest, conditions, writes)| Commit { room, digest: digest.into(), conditions, writes })
}

pub fn operation_other_than_commit() -> impl Strategy<Value = Operation> {
    prop_oneof![
        any_room_operation(),
        any_queue_operation(),
        any_queue_maintenance_operation(),
        any_document_operation(),
        any_key_value_operation(),
        any_operation_on_secrets(),
        any_room_key_operation(),
    ]
    .boxed()
}

pub fn command() -> impl Strategy<Value = Command> {
    let operation = prop_oneof![5 => operation_other_than_commit(), 1 => commit().prop_map(Operation::from)];
    (origin(), operation).prop_map(|(origin, operation)| Command { origin, operation })
}

/// Generates a list of commands. Some of them copy the origin or operation of an earlier command, exactly or with one
/// field changed, to exercise the short encoding of repeated fields.
pub fn commands() -> impl Strategy<Value = Vec<Command>> {
    let any_before = any::<prop::sample::Index>;
    let repetition = (any_before(), any_before(), 0..300u64, -1..300i64, 0..16u8);
    (vec(command(), 1..4), vec(repetition, 0..6)).prop_map(|(mut commands, repetitions)| {
        for (origin, operation, step, acknowledged, other) in repetitions {
            let mut origin = commands[origin.index(commands.len())].origin.clone();
            if let Origin::Session(frame) = &mut origin {
                frame.sequence = Sequence(frame.sequence.0.saturating_add(step));
                frame.acknowledged = Sequence(frame.acknowledged.0.saturating_add_signed(acknowledged));
            }
            let mut operation = commands[operation.index(commands.len())].operation.clone();
            change(&mut origin, &mut operation, other);
            commands.push(Command { origin, operation });
        }
        commands
    })
}

/// Changes one field, selected by `which`, in a copy of a command. Most values of `which` change nothing. The encoder
/// may omit fields that repeat those of an earlier command. The change tests that a differing field is not omitted.
fn change(origin: &mut Origin, operation: &mut Operation, which: u8) {
    if let Origin::Session(frame) = origin {
        match which {
            0 => frame.room.number.0 ^= 1,
            1 => frame.session.0[15] ^= 1,
            2 => frame.attachment.0 ^= 1,
            3 => frame.owner = "another".parse().expect("a valid name"),
            _ => {}
        }
    }
    match operation {
        Operation::SendItems(SendItems { room, queue, create, sender, options, .. }) => match which {
            4 => room.number.0 ^= 1,
            5 => *queue = "another".parse().expect("a valid name"),
            6 => *create = !*create,
            7 => *sender = "another".parse().expect("a valid name"),
            8 => options.push((0, ItemOptions { priority: 3, ..ItemOptions::default() })),
            _ => {}
        },
        Operation::PushUpdate(PushUpdate { room, path, create, author, .. }) => match which {
            4 => room.number.0 ^= 1,
            5 => *path = "another".parse().expect("a valid path"),
            6 => *create = !*create,
            7 => *author = "another".parse().expect("a valid name"),
            _ => {}
        },
        _ => {}
    }
}
