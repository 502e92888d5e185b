//! Tests that arbitrarily deep nesting neither overflows the stack nor makes a document unreadable.

use bytes::Bytes;
use conclave_document::{
    DocumentError, MAX_NESTED_TYPES, MAX_REPLICA_NESTING, Replica, ReplicaError, State, UpdateError, admit, compact,
    compare, to_json, with_large_stack,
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

fn update_deleting_all_elements(clocks: u64) -> Bytes {
    let mut update = vec![0, 1, 1, 1, 0];
    number(clocks, &mut update);
    Bytes::from(update)
}

const TOO_DEEP: UpdateError = UpdateError::TypeNesting { limit: MAX_NESTED_TYPES };

/// Runs `test` on a 512 KiB stack. Passing shows that a normal 2 MiB thread stack has room to spare.
#[expect(clippy::disallowed_methods, reason = "a thread with little stack is what is tested")]
pub fn on_a_small_stack(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(512 << 10).spawn(test).expect("spawns");
    thread.join().expect("no panic");
}

/// Each nested type arrives in its own update, so no single update exceeds the nesting limit.
#[test]
fn document_nested_100_000_deep_is_read_up_to_the_nesting_limit() {
    on_a_small_stack(|| {
        // The JSON is two levels deeper than `MAX_NESTED_TYPES`. One extra level is the root type. The other is the
        // child that a type at the maximum depth may still have.
        const DEEPEST: usize = MAX_NESTED_TYPES + 2;
        let tail: Vec<Bytes> = (0..100_000).map(|clock| nested(clock, 1)).collect();
        let clocks = Clocks::from([(CLIENT, 100_000)]);
        assert_eq!(depth(None, &tail), DEEPEST);
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(depth(Some(&base), &[]), DEEPEST);
        // After an update deletes all nested types, the document compacts to an empty array.
        let base = compact(Some(&base), &[update_deleting_all_elements(100_000)], &clocks).expect("compacts");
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
        tail.push(update_deleting_all_elements(300));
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
