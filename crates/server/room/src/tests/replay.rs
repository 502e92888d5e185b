//! Checks that the same commands in the same order produce the same state, however they are split into log entries and
//! batches.
//!
//! The comparison ignores the following data, which depends on the split by design:
//!
//! - The keys under which outcomes are stored for retries, and each session's list of those keys. There is one such key
//!   per log entry.
//! - The grouping of queue items into shared records (packs). Only items from the same log entry share a record.
//! - Document data that is local to a replica. A replica may compact or clean up this data between batches.
//!
//! Different request ids get different log entries. In one entry they would share a timer, which a limited `Advance`
//! fires as a whole.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{DocumentNumber, Revision, RoomNumber, RoomUid, Sequence, SessionId};
use proptest::prelude::*;

use super::audit::audit;
use super::commits::properties::history_with_commits;
use super::entry_model::state_operation;
use super::harness::*;
use super::rooms::set_room;
use crate::codec::Record;
use crate::keys::{Keys, Tag};
use crate::local::{CHUNK_BYTES, plan_compaction, sweep};
use crate::memory::MemoryTables;
use crate::operation::{DeleteRoom, UpdateRoom};
use crate::queue::QueueHeader;
use crate::queue::pack::{Bodies, Pack};
use crate::session::SessionRecord;
use crate::{
    Batch, Command, ConsumerStreamEvent, EarliestDelivery, ItemOptions, MessageRetention, Operation, Origin, Outcome,
    Overflow, QueueState, Receiver, SettingsPatch, Warm, read,
};

fn command() -> impl Strategy<Value = Command> {
    let operation = prop_oneof![
        2 => (0..3u8).prop_map(|name| create_room(["room", "other", "third"][name as usize])),
        1 => room().prop_map(|room| Operation::DeleteRoom(DeleteRoom::erasing(room))),
        1 => (room(), prop::option::of(1..4u64)).prop_map(|(room, expected_etag)| Operation::UpdateRoom(UpdateRoom {
            room,
            metadata: Some([("k".to_owned(), "v".to_owned())].into()),
            annotations: None,
            retention: None,
            expected_etag,
        })),
        6 => (room(), 1..4usize).prop_map(|(room, count)| with_room_replaced(send(&vec!["body"; count]), room)),
        4 => (room(), 1..4u32, 1..2_000u64, 1..3u64, any::<bool>()).prop_map(|(room, most, lease_ms, sequence, again)| {
            let receiver = Receiver::Session { session: SESSION, sequence: Sequence(sequence) };
            with_room_replaced(lease_command_for_receiver(most, receiver, again, lease_ms), room)
        }),
        4 => (room(), prop::collection::vec((1..8u64, 1..3u32), 1..4))
            .prop_map(|(room, deliveries)| with_room_replaced(ack(&deliveries), room)),
        1 => (1..3u64, any::<bool>()).prop_map(|(presented, unacknowledged)| attach(presented, START, unacknowledged)),
        // Give `Advance` a work limit that it never reaches. Purging a deleted room counts each deleted key as work,
        // and the room has one key of stored outcomes per log entry. With a lower limit, the point at which the purge
        // stops would thus depend on how the test grouped the commands into log entries.
        2 => Just(advance(10_000)),
        12 => in_random_room(queue_operation_strategy()),
        8 => in_random_room(document_operation()),
        8 => in_random_room(state_operation()),
        8 => super::output::output_operation(),
        4 => in_random_room((0..9usize).prop_map(|bytes| post(&"m".repeat(bytes)))),
        1 => (room(), 0..5u64, prop::option::of(1..3_000u64)).prop_map(|(room, max_messages, max_age_ms)| {
            let retention = Some(MessageRetention { max_messages, max_age_ms, ..MessageRetention::default() });
            Operation::UpdateRoom(UpdateRoom { room, metadata: None, annotations: None, retention, expected_etag: None })
        }),
    ];
    (operation, origin()).prop_map(|(operation, mut origin)| {
        if let (Origin::Session(frame), Some(room)) = (&mut origin, operation.room()) {
            frame.room = room;
        }
        Command { origin, operation }
    })
}

pub(super) fn queue_operation_strategy() -> impl Strategy<Value = Operation> {
    let of = || prop::collection::vec((1..8u64, 1..3u32), 1..4);
    let options = (0..3u8, 0..3u8, prop::option::of(1..2_000u64), 0..3u8, 0..3u8).prop_map(
        |(priority, delay, ttl_ms, group, message)| ItemOptions {
            priority: priority * 4,
            not_before: if delay == 0 { EarliestDelivery::After(500) } else { EarliestDelivery::Now },
            ttl_ms,
            group: [Some("g".into()), None, None][usize::from(group)].clone(),
            message_id: [Some("m".into()), None, None][usize::from(message)].clone(),
            ..ItemOptions::default()
        },
    );
    let patch = (0..3u32, 0..4u64, 1..9u64, any::<bool>(), any::<bool>()).prop_map(
        |(max_attempts, backoff, max_items, drops, is_paused)| SettingsPatch {
            max_attempts: Some(max_attempts),
            backoff_ms: Some(backoff * 100),
            max_items: Some(max_items),
            overflow: Some(if drops { Overflow::DropOldest } else { Overflow::Reject }),
            state: Some(if is_paused { QueueState::Paused } else { QueueState::Active }),
            ..SettingsPatch::default()
        },
    );
    let name = prop::sample::select(vec!["jobs", "jobs", "other", "jobs.dead"]);
    let consumer = || prop::sample::select(vec!["a", "b"]);
    let event = prop::sample::select(vec![
        ConsumerStreamEvent::Started,
        ConsumerStreamEvent::Resumed,
        ConsumerStreamEvent::Disconnected,
    ]);
    let operation = prop_oneof![
        6 => prop::collection::vec(options, 1..4)
            .prop_map(|options| send_with_options_per_item(&options.into_iter().map(|options| ("body", options)).collect::<Vec<_>>())),
        4 => (1..4u32, consumer(), 0..3u32)
            .prop_map(|(most, consumer, window)| lease_command_for_consumer(consumer, most, window)),
        3 => (1..4u32, consumer(), 1..4u32)
            .prop_map(|(most, consumer, window)| stream_lease_command(consumer, most, window)),
        3 => (consumer(), event).prop_map(|(consumer, event)| stream_event(consumer, event)),
        1 => (1..4u32).prop_map(take),
        3 => (of(), prop::option::of(0..500u64)).prop_map(|(of, delay)| nack(&of, delay)),
        3 => of().prop_map(|of| reject(&of)),
        2 => (of(), 1..2_000u64).prop_map(|(of, lease_ms)| extend(&of, lease_ms)),
        2 => (any::<bool>(), patch)
            .prop_map(|(is_new, patch)| if is_new { make(patch) } else { configure(patch) }),
        2 => prop::collection::vec(1..8u64, 1..4).prop_map(|items| cancel(&items)),
        2 => (prop::option::of(Just("other")), 1..4u32).prop_map(|(to, most)| move_items(to, most)),
        1 => (1..4u32).prop_map(purge),
        1 => of().prop_map(|of| release(&of, None)),
        2 => Just(delete_queue()),
    ];
    (operation, name).prop_map(|(operation, name)| on(name, operation))
}

/// Generates a sequence of frames from two sessions. Most frames send items to a queue, and the rest are other
/// operations.
fn sends() -> impl Strategy<Value = Vec<Step>> {
    let bodies = || (1..4usize).prop_map(|count| send(&vec!["body"; count]));
    let patch = (0..9u64, 0..20u64, any::<bool>(), 0..3u8, 0..4u8).prop_map(
        |(max_items, max_bytes, drops, state, retention)| SettingsPatch {
            max_items: Some(max_items + 1),
            max_bytes: Some(max_bytes * 4),
            overflow: Some(if drops { Overflow::DropOldest } else { Overflow::Reject }),
            state: Some([QueueState::Active, QueueState::Paused, QueueState::Closed][usize::from(state)]),
            retention_ms: Some((retention == 0).then_some(500)),
            ..SettingsPatch::default()
        },
    );
    let operation = prop_oneof![
        30 => bodies(),
        3 => bodies().prop_map(|send| on("other", send)),
        2 => Just(send_with_same_options(&["body"], || ItemOptions { priority: 9, ..ItemOptions::default() })),
        2 => Just(lease(4)),
        2 => patch.prop_map(configure),
        1 => Just(configure(SettingsPatch { retention_ms: Some(Some(500)), ..SettingsPatch::default() })),
        2 => Just(configure(SettingsPatch { max_items: Some(1_000), max_bytes: Some(0), ..SettingsPatch::default() })),
        1 => bodies().prop_map(|send| with_room_replaced(send, RoomUid { slot: SLOT, number: RoomNumber(2) })),
        1 => Just(Operation::DeleteRoom(DeleteRoom::erasing(ROOM))),
    ];
    let frame = (0..8u8, 0..12u8, 0..12u64, 0..6u64, any::<bool>(), operation);
    prop::collection::vec((frame, any::<bool>(), any::<bool>()), 1..60).prop_map(|frames| {
        let rooms = ["room", "other"].map(|name| (create_room(name).into(), 0, false, false, Local::Nothing));
        let mut last = [0u64; 2];
        let steps =
            frames.into_iter().map(move |((session, other, step, lag, joins_previous, operation), entry, batch)| {
                let session = usize::from(session == 0);
                // Usually pick the session's next sequence number. Sometimes repeat the last number or leave a gap.
                let sequence = if step < 10 { last[session] + 1 } else { (last[session] + 2 * (step - 10)).max(1) };
                last[session] = last[session].max(sequence);
                let attachment = [1, 1, 2][usize::from(other.saturating_sub(9))];
                let mut command =
                    frame_with_stream_number(attachment, sequence, sequence.saturating_sub(lag), operation);
                if let Origin::Session(frame) = &mut command.origin {
                    frame.session = SessionId([session as u8; 16]);
                    if other == 1 {
                        frame.owner = "eve".parse().unwrap();
                    }
                }
                (command, 0, entry && !joins_previous, batch && !joins_previous, Local::Nothing)
            });
        rooms.into_iter().chain(steps).collect()
    })
}

/// Generates operations on the key-value state of one room. Mixes in short waits, and commands that each process only a
/// few due timers.
fn key_value_step_strategy() -> impl Strategy<Value = Vec<Step>> {
    let operation = prop_oneof![6 => state_operation(), 1 => (1..4u32).prop_map(advance)];
    let wait = prop_oneof![3 => Just(0), 1 => 1..500u64];
    prop::collection::vec((operation, wait, any::<bool>(), any::<bool>()), 1..60).prop_map(|steps| {
        let steps = std::iter::once((create_room("room"), 0, false, false)).chain(steps);
        steps.map(|(operation, wait, entry, batch)| (operation.into(), wait, entry, batch, Local::Nothing)).collect()
    })
}

/// Generates commits and other operations on one room. The clock advances by a short time before some of them.
fn commit_steps() -> impl Strategy<Value = Vec<Step>> {
    let split = (prop_oneof![3 => Just(0), 1 => 1..500u64], any::<bool>(), any::<bool>());
    (history_with_commits(), prop::collection::vec(split, 1..20)).prop_map(|(operations, splits)| {
        let steps = operations.into_iter().zip(splits.into_iter().cycle());
        steps.map(|(operation, (wait, entry, batch))| (operation.into(), wait, entry, batch, Local::Nothing)).collect()
    })
}

pub(super) fn document_operation() -> impl Strategy<Value = Operation> {
    let name = || prop::sample::select(vec!["a", "b", "c"]);
    prop_oneof![
        6 => (name(), 1..3u64, 0..4u64, 1..3u64, prop::bool::weighted(0.3))
            .prop_map(|(name, client, from, count, deletes)| {
                push_with_clocks(name, clocks(&[(client, from, from + count)], &[], deletes), "update")
            }),
        1 => name().prop_map(create_document),
        1 => (name(), name()).prop_map(|(from, to)| rename_document(from, to)),
        1 => name().prop_map(delete_document),
        1 => name().prop_map(|name| save(name, "label")),
        1 => name().prop_map(|name| save_automatic_version(name, 1 << 28)),
        1 => (name(), 2..40u64).prop_map(|(name, version)| delete_version(name, version)),
    ]
}

fn in_random_room(operation: impl Strategy<Value = Operation>) -> impl Strategy<Value = Operation> {
    (operation, room()).prop_map(|(operation, room)| with_room_replaced(operation, room))
}

/// Unreplicated maintenance work that a replica performs between two batches of log entries.
#[derive(Debug, Clone)]
enum Local {
    Nothing,
    Swap {
        room: RoomUid,
        document: u32,
        back: u64,
    },
    Sweep(usize),
    /// Deletes all data that the replica stores outside the replicated state. This step checks that applying log
    /// entries never reads such data.
    Lose,
}

fn local() -> impl Strategy<Value = Local> {
    prop_oneof![
        2 => Just(Local::Nothing),
        6 => (room(), 1..4u32, 0..3u64).prop_map(|(room, document, back)| Local::Swap { room, document, back }),
        2 => (1..9usize).prop_map(Local::Sweep),
        1 => Just(Local::Lose),
    ]
}

impl Local {
    fn run(&self, tables: &mut MemoryTables) {
        let writes = match *self {
            Local::Nothing => return,
            Local::Swap { room, document, back } => {
                let number = DocumentNumber(document);
                let Some(view) = read::document_by_number(tables, SHARD, room, number).unwrap() else { return };
                let upto = Revision(view.revision.0.saturating_sub(back));
                let base = vec![1; 70_000 * usize::from(back == 0)].into();
                let plan = plan_compaction(tables, SHARD, (room, number), &base, upto, CHUNK_BYTES).unwrap();
                plan.map(|plan| plan.steps.concat()).unwrap_or_default()
            }
            Local::Sweep(limit) => sweep(tables, SHARD, None, limit).unwrap().0,
            Local::Lose => {
                let all = Keys::new(SHARD).all_replica_local_keys();
                tables.dump().into_keys().filter(|key| all.contains(key)).map(|key| (key, None)).collect()
            }
        };
        tables.write(writes);
    }
}

fn room() -> impl Strategy<Value = RoomUid> {
    (1..4u64).prop_map(|number| RoomUid { slot: SLOT, number: RoomNumber(number) })
}

fn with_room_replaced(mut operation: Operation, room: RoomUid) -> Operation {
    set_room(&mut operation, room);
    operation
}

fn origin() -> impl Strategy<Value = Origin> {
    prop_oneof![
        2 => Just(Origin::Host),
        1 => (0..4u8).prop_map(|id| request(&id.to_string(), lease(0)).origin),
        4 => (0..2u8, 1..3u64, 1..30u64, 0..20u64).prop_map(|(session, attachment, sequence, acknowledged)| {
            let mut origin = frame_with_stream_number(attachment, sequence, acknowledged, lease(0)).origin;
            if let Origin::Session(frame) = &mut origin {
                frame.session = SessionId([session; 16]);
            }
            origin
        }),
    ]
}

/// One test step, with these fields:
///
/// - The command.
/// - The milliseconds that pass before the command.
/// - Whether a new log entry starts at this step. Only the test run that groups commands at random uses this field.
/// - Whether a new batch of log entries starts at this step. Only the same run uses this field.
/// - The local maintenance, such as document compaction, that the replica performs after the batch.
type Step = (Command, u64, bool, bool, Local);

fn step() -> impl Strategy<Value = Step> {
    let wait = prop_oneof![6 => Just(0), 3 => 1..1_000u64, 1 => Just(6 * MINUTE)];
    (command(), wait, any::<bool>(), any::<bool>(), local())
}

/// Applies the steps. A new log entry starts whenever time passes or `ends_entry` returns true. If `stays_warm` is set,
/// each batch of log entries reuses the record cache of the previous batch. If `joins` is set, consecutive sends to a
/// queue are merged into one command where possible.
fn run(
    steps: &[Step],
    ends_entry: impl Fn(&Step) -> bool,
    ends_batch: impl Fn(&Step) -> bool,
    acts_alone: bool,
    stays_warm: bool,
    joins: bool,
) -> (MemoryTables, Vec<Outcome>) {
    let mut batches: Vec<Vec<(u64, Vec<Command>)>> = vec![vec![(START, Vec::new())]];
    let mut alone = vec![&Local::Nothing];
    let mut now = START;
    for step in steps {
        now += step.1;
        if ends_batch(step) {
            batches.push(Vec::new());
            alone.push(if acts_alone { &step.4 } else { &Local::Nothing });
        }
        let batch = batches.last_mut().unwrap();
        let shares_timer = |earlier: &Command| match (&earlier.origin, &step.0.origin) {
            (one @ Origin::Request { .. }, other @ Origin::Request { .. }) => one != other,
            _ => false,
        };
        if batch.last().is_none_or(|entry| entry.1.iter().any(shares_timer)) || step.1 > 0 || ends_entry(step) {
            batch.push((now, Vec::new()));
        }
        let commands = &mut batch.last_mut().unwrap().1;
        let apart = match commands.last_mut().filter(|_| joins) {
            Some(last) => last.join(step.0.clone()),
            None => Some(step.0.clone()),
        };
        commands.extend(apart);
    }
    let (mut tables, mut warm, mut outcomes) = (MemoryTables::default(), Warm::default(), Vec::new());
    for (entries, local) in batches.into_iter().zip(alone) {
        let mut batch = Batch::new(SHARD, &tables, std::mem::take(&mut warm)).unwrap();
        for (time, commands) in entries {
            outcomes.extend(batch.apply(stamp(time), commands).unwrap().outcomes);
        }
        let (writes, left) = batch.finish();
        tables.write(writes);
        if stays_warm {
            warm = left;
        }
        audit(&tables);
        local.run(&mut tables);
    }
    (tables, outcomes)
}

fn comparable(tables: &MemoryTables) -> BTreeMap<Vec<u8>, Bytes> {
    let keys = Keys::new(SHARD);
    let tag = |key: &[u8]| keys.split_room_data_key(key).map_or(0, |(tag, _)| tag);
    let mut dump = tables.dump();
    dump.retain(|key, _| tag(key) != Tag::StoredOutcomes as u8 && !keys.all_replica_local_keys().contains(key));
    for (key, value) in &mut dump {
        if tag(key) == Tag::Session as u8 {
            let record = SessionRecord::decode(value.clone()).unwrap();
            *value = SessionRecord { kept: Vec::new(), ..record }.encode();
        }
        if tag(key) == Tag::QueueHeader as u8 {
            let mut header = QueueHeader::decode(value.clone()).unwrap();
            header.fresh.from = 0;
            *value = header.encode();
        }
    }
    unpacked(&keys, dump)
}

/// Returns the key that holds the item bodies of a pack (items stored together). It differs from the pack's own key
/// only in the tag byte.
fn bodies_key_of_pack(pack: &[u8]) -> Vec<u8> {
    const TAG: usize = 13;
    assert_eq!(pack[TAG], Tag::Pack as u8);
    [&pack[..TAG], &[Tag::Bodies as u8], &pack[TAG + 1..]].concat()
}

/// Rewrites a dump of the stored keys so that each queue item has a key of its own. In storage, several items may share
/// one record (a pack).
fn unpacked(keys: &Keys, dump: BTreeMap<Vec<u8>, Bytes>) -> BTreeMap<Vec<u8>, Bytes> {
    let mut apart = BTreeMap::new();
    for (key, value) in &dump {
        let is_of = |tag: Tag| keys.split_room_data_key(key).is_ok_and(|(of, _)| of == tag as u8);
        if is_of(Tag::Bodies) {
            continue;
        }
        if !is_of(Tag::Pack) {
            apart.insert(key.clone(), value.clone());
            continue;
        }
        let (prefix, first) = (&key[..key.len() - 8], Keys::parse_trailing_number(key).unwrap());
        let (pack, bodies_key) = (Pack::decode(value.clone()).unwrap(), bodies_key_of_pack(key));
        let bodies = Bodies::decode(dump[&bodies_key].clone()).unwrap();
        for place in pack.fresh.with(pack.leased()).iter() {
            let lease = pack
                .index_of_lease_holding_item(place)
                .map(|lease| pack.leases[lease].in_flight(pack.sizes[place as usize]));
            let lease = lease.map_or_else(Bytes::new, |in_flight| in_flight.encode());
            let own = [prefix, &(first + u64::from(place)).to_be_bytes()].concat();
            apart.insert(own, [bodies.item(place).unwrap().encode(), lease].concat().into());
        }
    }
    apart
}

/// Applies the steps three times and compares the results: all in one batch, each in its own batch, and split as the
/// steps specify. Returns the tables from the first run and from the third run.
fn assert_same_state_for_any_split(steps: &[Step]) -> Result<(MemoryTables, MemoryTables), TestCaseError> {
    let (whole, outcomes) = run(steps, |_| false, |_| false, false, false, true);
    let (single, single_outcomes) = run(steps, |_| true, |_| true, true, true, false);
    let (divided, divided_outcomes) = run(steps, |step| step.2, |step| step.3, true, false, false);
    prop_assert_eq!(&outcomes, &single_outcomes);
    prop_assert_eq!(&outcomes, &divided_outcomes);
    prop_assert_eq!(comparable(&whole), comparable(&single));
    prop_assert_eq!(comparable(&whole), comparable(&divided));
    Ok((whole, divided))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]
    #[test]
    fn state_is_the_same_however_commands_are_split_into_entries_and_batches(steps in prop::collection::vec(step(), 1..80)) {
        let (whole, divided) = assert_same_state_for_any_split(&steps)?;
        for number in 1..4 {
            let room = RoomUid { slot: SLOT, number: RoomNumber(number) };
            let documents = |tables| read::list_documents(tables, SHARD, room, None, 9).unwrap();
            prop_assert_eq!(documents(&whole), documents(&divided));
            let queues = |tables| read::list_queues(tables, SHARD, room, None, 9).unwrap();
            prop_assert_eq!(queues(&whole), queues(&divided));
            let log = |tables| read::messages(tables, SHARD, room, Revision(0), 99, usize::MAX).unwrap();
            prop_assert_eq!(log(&whole), log(&divided));
        }
    }

    #[test]
    fn merged_sends_give_the_same_state_as_separate_sends(steps in sends()) {
        assert_same_state_for_any_split(&steps)?;
    }

    #[test]
    fn key_value_state_is_the_same_however_commands_are_split_into_log_entries(steps in key_value_step_strategy()) {
        assert_same_state_for_any_split(&steps)?;
    }

    #[test]
    fn state_is_the_same_however_commits_are_grouped_into_log_entries_and_apply_batches(steps in commit_steps()) {
        assert_same_state_for_any_split(&steps)?;
    }

    #[test]
    fn follower_apply_gives_the_same_state_as_leader_apply(steps in prop::collection::vec(step(), 1..80)) {
        let (mut leader, mut follower) = (Shard::new(), MemoryTables::default());
        for (command, wait, ..) in steps {
            leader.wait(wait);
            let mut batch = Batch::new(SHARD, &follower, Warm::default()).unwrap();
            batch.follow(stamp(leader.now), vec![command.clone()]).unwrap();
            follower.write(batch.finish().0);
            leader.run(command);
            prop_assert_eq!(leader.tables.dump(), follower.dump());
        }
    }

    #[test]
    fn refused_command_from_the_host_changes_no_stored_data(steps in prop::collection::vec(step(), 1..40)) {
        let mut shard = Shard::new();
        for (command, wait, ..) in steps {
            shard.wait(wait);
            shard.entry(Vec::new());
            let before = shard.tables.dump();
            let keeps_records = !matches!(command.origin, Origin::Host);
            if let Outcome::Refused(_) = shard.run(command)
                && !keeps_records
            {
                prop_assert_eq!(shard.tables.dump(), before);
            }
        }
    }
}
