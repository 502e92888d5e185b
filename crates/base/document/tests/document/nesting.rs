//! Tests that arbitrarily deep nesting neither overflows the stack nor loses a part of a document.

use bytes::Bytes;
use conclave_document::{
    DocumentError, MAX_NESTED_TYPES, MAX_REPLICA_NESTING, Replica, ReplicaError, Resident, State, UpdateError, admit,
    compact, compare, gather, restore, to_json, with_large_stack,
};
use conclave_types::{Clocks, YjsClient};

const CLIENT: YjsClient = YjsClient(1);

pub fn number(mut number: u64, bytes: &mut Vec<u8>) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Encodes `count` arrays, each nested in the previous one, starting at clock `from`.
pub fn nested(from: u64, count: u64) -> Bytes {
    let mut update = vec![1];
    number(count, &mut update);
    update.push(1);
    number(from, &mut update);
    for clock in from..from + count {
        update.push(7);
        if clock == 0 {
            update.extend([1, 1, b't']);
        } else {
            update.extend([0, 1]);
            number(clock - 1, &mut update);
        }
        update.push(0);
    }
    update.push(0);
    Bytes::from(update)
}

fn deletion(from: u64, count: u64) -> Bytes {
    let mut update = vec![0, 1, 1, 1];
    number(from, &mut update);
    number(count, &mut update);
    Bytes::from(update)
}

const TOO_DEEP: UpdateError = UpdateError::TypeNesting { limit: MAX_NESTED_TYPES };

/// Runs `test` on a 512 KiB stack. Passing shows that a normal 2 MiB thread stack has room to spare.
#[expect(clippy::disallowed_methods, reason = "a thread with little stack is what is tested")]
pub fn on_a_small_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(512 << 10).spawn(test).expect("spawns");
    thread.join().expect("no panic");
}

/// Number of nested arrays that a document may have. The outermost is in the root type.
const MOST_ARRAYS: u64 = MAX_NESTED_TYPES as u64 + 1;
const UNREAD: DocumentError = DocumentError::TooDeep { limit: MAX_NESTED_TYPES };

/// Each nested type arrives in its own update, so no single update exceeds the nesting limit.
fn nested_one_by_one(count: u64) -> Vec<Bytes> {
    (0..count).map(|clock| nested(clock, 1)).collect()
}

#[test]
fn document_at_the_nesting_limit_is_whole_and_a_deeper_one_is_refused() {
    on_a_small_stack(|| {
        let tail = nested_one_by_one(MOST_ARRAYS);
        let base = compact(None, &tail, &Clocks::from([(CLIENT, MOST_ARRAYS)])).expect("compacts");
        assert_eq!(depth(Some(&base), &[]) as u64, MOST_ARRAYS + 1, "with the root type");

        let deeper = [nested(MOST_ARRAYS, 1)];
        let clocks = Clocks::from([(CLIENT, MOST_ARRAYS + 1)]);
        assert_eq!(compact(Some(&base), &deeper, &clocks), Err(UNREAD.into()));
        assert_eq!(to_json(Some(&base), &deeper).err(), Some(UNREAD));
        let (whole, deep) = (State { base: Some(&base), tail: &[] }, State { base: Some(&base), tail: &deeper });
        assert_eq!(with_large_stack(|| compare(whole, deep).err()), Some(UNREAD));
        assert_eq!(restore(whole, deep, YjsClient(2)), Err(UNREAD.into()));
        with_large_stack(|| {
            let resident = Resident::load(Some(&base), &[], None).expect("loads");
            assert!(resident.catch_up(&deeper).expect("asks for a new load").is_none());
        });
        assert_eq!(Resident::load(Some(&base), &deeper, None).err(), Some(UNREAD));
    });
}

/// An editor can still insert beside a deleted child, so only the deletion of the parent hides all that would be cut.
#[test]
fn document_is_read_again_once_the_parent_of_the_deep_part_is_deleted() {
    on_a_small_stack(|| {
        let clocks = Clocks::from([(CLIENT, MOST_ARRAYS + 1)]);
        let mut tail = nested_one_by_one(MOST_ARRAYS + 1);
        tail.push(deletion(MOST_ARRAYS, 1));
        assert_eq!(compact(None, &tail, &clocks), Err(UNREAD.into()));
        tail.push(deletion(MOST_ARRAYS - 1, 1));
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(depth(Some(&base), &[]) as u64, MOST_ARRAYS);
    });
}

/// An export gathers a document's updates, and an import must be able to push them.
#[test]
fn gathered_updates_of_a_deep_document_are_admitted() {
    let gathered = gather(&nested_one_by_one(10_000), 1 << 20);
    let ends = gathered.iter().map(|part| admit(&part.update).expect("admitted").added[0].to);
    assert_eq!(Vec::from_iter(ends), [4_096, 8_192, 10_000]);
}

#[test]
fn document_nested_100_000_deep_is_refused_until_it_is_emptied() {
    on_a_small_stack(|| {
        let mut tail = nested_one_by_one(100_000);
        let clocks = Clocks::from([(CLIENT, 100_000)]);
        assert_eq!(to_json(None, &tail).err(), Some(UNREAD));
        assert_eq!(compact(None, &tail, &clocks), Err(UNREAD.into()));
        tail.push(deletion(0, 100_000));
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(to_json(Some(&base), &[]).expect("shows").to_string(), r#"{"t":[]}"#);
        assert!(base.len() < 100, "{} bytes", base.len());
        let mut replica = Replica::new(YjsClient(2));
        let refused = tail.iter().find_map(|update| replica.apply(update).err());
        let too_deep = UpdateError::TypeNesting { limit: MAX_REPLICA_NESTING };
        assert_eq!(refused, Some(ReplicaError::Document(DocumentError::Invalid(too_deep))));
    });
}

/// Returns the array nesting depth of the document's JSON. Printing and dropping that JSON needs a large stack.
fn depth(base: Option<&[u8]>, tail: &[Bytes]) -> usize {
    with_large_stack(|| {
        let json = to_json(base, tail).expect("shows").to_string();
        json.bytes().filter(|byte| *byte == b'[').count()
    })
}

#[test]
fn xml_texts_nested_up_to_the_limit_are_read_and_compared() {
    const XML_TEXT: u8 = 6;
    on_a_small_stack(|| {
        let xml_text = |clock| {
            let mut update = nested(clock, 1).to_vec();
            let type_at = update.len() - 2;
            update[type_at] = XML_TEXT;
            Bytes::from(update)
        };
        let tail: Vec<Bytes> = (0..MAX_NESTED_TYPES as u64).map(xml_text).collect();
        let xml = to_json(None, &tail).expect("shows");
        assert_eq!(xml["t"].as_str().map(|xml| xml.matches("<text>").count()), Some(MAX_NESTED_TYPES - 1));
        let (from, to) = (State { base: None, tail: &tail[..tail.len() - 1] }, State { base: None, tail: &tail });
        assert_eq!(with_large_stack(|| compare(from, to).expect("compares").texts.len()), 1);
    });
}

#[test]
fn single_update_beyond_the_nesting_limit_is_rejected() {
    let deepest = MAX_NESTED_TYPES as u64;
    assert_eq!(admit(&nested(0, 50_000)), Err(TOO_DEEP));
    assert_eq!(admit(&nested(0, deepest + 1)).err(), None, "the outermost is in the root type");
    assert_eq!(admit(&nested(0, deepest + 2)), Err(TOO_DEEP));
}

#[test]
fn arrays_nested_300_deep_can_be_compacted_read_and_deleted_on_a_small_stack() {
    on_a_small_stack(|| {
        let mut tail: Vec<Bytes> = (0..300).map(|clock| nested(clock, 1)).collect();
        let clocks = Clocks::from([(CLIENT, 300)]);
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(depth(Some(&base), &[]), 301, "with the root type");
        tail.push(deletion(0, 300));
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(to_json(Some(&base), &[]).expect("shows").to_string(), r#"{"t":[]}"#);
    });
}

/// The update places each array after the previous array. An array placed next to another has the same depth as that
/// neighbour, so 5,000 siblings must not count as deep nesting.
#[test]
fn many_sibling_types_do_not_exceed_the_nesting_limit() {
    let mut update = vec![1];
    number(5_000, &mut update);
    update.extend([1, 0, 7, 1, 1, b't', 0]);
    for clock in 1..5_000 {
        update.extend([0x87, 1]);
        number(clock - 1, &mut update);
        update.push(0);
    }
    update.push(0);
    assert_eq!(admit(&update).map(|clocks| clocks.added[0].to), Ok(5_000));
}
