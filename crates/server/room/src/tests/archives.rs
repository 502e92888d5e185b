//! Exports random rooms and imports them, also with records that are out of order, repeated or missing.

use proptest::prelude::*;
use proptest::sample::Index;

use super::audit::audit;
use super::entry_model::state_operation;
use super::harness::*;
use super::replay::{document_operation, queue_operation_strategy};
use crate::archive::{Archived, Cursor, Exported};
use crate::operation::ImportRecords;
use crate::read::{self, ItemStatus};
use crate::{Operation, Outcome};

fn history() -> impl Strategy<Value = Vec<Operation>> {
    let operation = prop_oneof![
        6 => queue_operation_strategy(),
        2 => (1..5usize).prop_map(|count| send(&vec!["body"; count])),
        2 => (1..4u32).prop_map(lease),
        2 => state_operation(),
        5 => super::output::output_operation(),
        5 => super::waits::wait_operation(),
        1 => document_operation(),
        1 => Just(post("hello")),
    ];
    prop::collection::vec(operation, 1..60)
}

fn play(mut shard: Shard, history: Vec<Operation>) -> Shard {
    for operation in history {
        shard.run(operation);
    }
    shard
}

pub(super) fn export(shard: &Shard) -> Vec<Archived> {
    let mut cursor = Cursor::new(SHARD, ROOM);
    let steps = std::iter::from_fn(|| cursor.step(&shard.tables).unwrap()).flatten();
    steps.filter_map(|step| if let Exported::Record(record) = step { Some(record) } else { None }).collect()
}

/// Imports each record with a command of its own, and ignores refusals.
pub(super) fn import(records: Vec<Archived>) -> Shard {
    let operation =
        |records, publish_as| Operation::from(ImportRecords { room: ROOM, records, publish_as, max_shard_bytes: 0 });
    let mut shard = Shard::new();
    shard.run(create_room("_system-import-1"));
    let mut shard = play(shard, records.into_iter().map(|record| operation(vec![record], None)).collect());
    assert!(matches!(shard.run(operation(Vec::new(), "room".parse().ok())), Outcome::RoomUpdated { .. }));
    assert!(matches!(shard.run(operation(Vec::new(), "again".parse().ok())), Outcome::Refused(_)));
    audit(&shard.tables);
    shard
}

/// Leaves out what an import changes by design: the room's revision, leases, and the numbers of versions.
fn comparable(shard: &Shard) -> Vec<Archived> {
    let mut records = export(shard);
    records.retain_mut(|record| {
        if let Archived::Item(_, item) = record {
            item.place = ItemStatus::Ready;
            item.held = None;
            // In a copy, a redriven item goes before the delayed head of its group.
            item.due = item.due.filter(|due| due.0 > shard.now && item.group.is_none());
        }
        if let Archived::Stream(_, stream) = record {
            (stream.content, stream.timer, stream.shift) = Default::default();
        }
        !matches!(record, Archived::Room(_) | Archived::Version(..))
    });
    records
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn imported_room_has_the_records_of_the_original(before in history()) {
        let mut original = play(Shard::with_room(), before);
        original.advance();
        let copy = import(export(&original));
        prop_assert_eq!(comparable(&copy), comparable(&original));
        let sizes = |shard: &Shard| -> Vec<u64> {
            let queues = read::list_queues(&shard.tables, SHARD, ROOM, None, 99).unwrap();
            queues.iter().map(|queue| queue.ready + queue.leased + queue.delayed + queue.grouped).collect()
        };
        prop_assert_eq!(sizes(&copy), sizes(&original));
    }

    #[test]
    fn no_order_of_records_breaks_an_invariant(before in history(), picks in any::<Vec<Index>>(), after in history()) {
        let records = export(&play(Shard::with_room(), before));
        let copy = import(picks.iter().map(|pick| pick.get(&records).clone()).collect());
        let mut copy = play(copy, after);
        copy.wait(60 * MINUTE);
        copy.advance();
        audit(&copy.tables);
        copy.run(delete_room());
        copy.advance();
        audit(&copy.tables);
    }
}
