//! Tests that no stream repeats the offsets of lost appends.

use conclave_types::{FeatureLevel, Revision};
use proptest::prelude::*;

use super::archives::{export, import};
use super::audit::audit;
use super::harness::*;
use super::output::{append, leftovers, output_operation, view};
use super::unique_numbers::{JUMPED, NOW, restore};
use crate::codec::Record;
use crate::operation::{AppendToStream, CloseStream, DeleteStream};
use crate::stream::deleted::KEPT_MS;
use crate::{Operation, Outcome, Shift, Stream};

fn with_stream() -> Shard {
    let mut shard = Shard::with_room();
    write(&mut shard, append("a", "Pay ", None));
    shard
}

/// Returns the stream's start and end.
fn write(shard: &mut Shard, append: AppendToStream) -> (u64, u64) {
    let Outcome::Appended { start, end, .. } = shard.run(Operation::from(append)) else { panic!("refused") };
    audit(&shard.tables);
    (start, end)
}

fn text_from(shard: &Shard, offset: u64) -> String {
    String::from_utf8(view(shard).unwrap().read(offset, usize::MAX).unwrap().0).unwrap()
}

fn delete(shard: &mut Shard) {
    shard.run(Operation::from(DeleteStream { room: ROOM, path: "a".parse().unwrap() }));
}

#[test]
fn first_append_after_each_jump_moves_the_stream_past_all_lost_offsets() {
    let mut shard = restore(&with_stream(), NOW);
    assert_eq!(text_from(&shard, 1), "ay ");
    let at_restored_end = AppendToStream { if_end: Some(4), ..append("a", "Bob", None) };
    assert_eq!(write(&mut shard, at_restored_end), (JUMPED, JUMPED + 7));
    assert_eq!(write(&mut shard, append("a", "!", None)), (JUMPED, JUMPED + 8));
    assert_eq!(text_from(&shard, JUMPED + 1), "ay Bob!");
    assert_eq!(view(&shard).unwrap().end_at(Revision(2)), Ok(JUMPED + 4));

    for now in [NOW + MINUTE, NOW - MINUTE] {
        let mut again = restore(&shard, now);
        let (start, _) = write(&mut again, append("a", "?", None));
        assert!(start >= JUMPED + MINUTE * 1_000, "{start}");
        assert_eq!(text_from(&again, start), "Pay Bob!?");
        delete(&mut again);
        again.wait(KEPT_MS);
        again.advance();
        assert_eq!(leftovers(&again), 0);
    }
}

#[test]
fn restarted_or_replaced_stream_starts_past_all_lost_offsets() {
    let mut shard = restore(&with_stream(), NOW);
    let (start, _) = write(&mut shard, AppendToStream { restart: true, ..append("a", "anew", None) });
    assert_eq!((start, text_from(&shard, start)), (JUMPED + 5, "anew".into()));

    let mut closed = with_stream();
    let path = "a".parse().unwrap();
    closed.run(Operation::from(CloseStream { room: ROOM, path, error: String::new(), writer: None }));
    let mut shard = Shard { now: NOW + KEPT_MS, ..restore(&closed, NOW) };
    delete(&mut shard);
    assert_eq!(write(&mut shard, append("a", "new", None)).0, JUMPED + 5);
}

#[test]
fn new_stream_starts_past_the_offsets_of_lost_streams_for_a_day() {
    let mut shard = Shard { now: NOW + KEPT_MS - 1, ..restore(&Shard::with_room(), NOW) };
    assert_eq!(write(&mut shard, append("a", "x", None)), (JUMPED, JUMPED + 1));
    shard.wait(1);
    for end in [1, 2] {
        assert_eq!(write(&mut shard, append("b", "x", None)), (0, end));
    }
}

#[test]
fn imported_open_stream_moves_with_its_first_append() {
    let mut copy = import(export(&with_stream()));
    assert_eq!(text_from(&copy, 1), "ay ");
    let (start, end) = write(&mut copy, append("a", "Bob", None));
    assert!(start >= START * 1_000, "{start}");
    assert_eq!(write(&mut copy, append("a", "!", None)), (start, end + 1));
    assert_eq!(text_from(&import(export(&copy)), start), "Pay Bob!");
}

#[test]
fn entries_of_feature_level_4_move_no_offsets() {
    let mut shard = Shard { level: FeatureLevel(4), ..restore(&with_stream(), NOW) };
    assert_eq!(["a", "b"].map(|path| write(&mut shard, append(path, "x", None))), [(0, 5), (0, 1)]);
    assert_eq!(view(&shard).unwrap().stream.shift, None);
    shard.level = FeatureLevel(5);
    assert_eq!(write(&mut shard, append("a", "x", None)), (JUMPED, JUMPED + 6));
}

#[test]
fn encoding_of_a_shift_is_stable() {
    let stream = Stream { shift: Some(Shift { bytes: 300, past: Revision(7) }), ..Stream::default() };
    assert_eq!(stream.encode(), [&Stream::default().encode()[..], &[0xac, 2, 7]].concat());
    assert_eq!(Stream::decode(stream.encode()), Ok(stream));
}

proptest! {
    #[test]
    fn jumps_between_any_changes_break_no_invariant(
        lives in prop::collection::vec(prop::collection::vec(output_operation(), 0..20), 1..4),
    ) {
        let mut shard = Shard::with_room();
        for operations in lives {
            shard = restore(&shard, NOW);
            operations.into_iter().for_each(|operation| drop(shard.run(operation)));
            shard.advance();
            audit(&shard.tables);
        }
    }
}
