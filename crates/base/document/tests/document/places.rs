//! Tests updates that claim an impossible position for an element, such as between two neighbours in different shared
//! types. Conclave must correct the position before yrs applies the update. Left alone, yrs would link the element into
//! both types, and would read freed memory after one type is garbage-collected.

use bytes::Bytes;
use conclave_document::{Replica, admit, compact, to_json};
use conclave_types::{Clocks, YjsClient};
use serde_json::json;

/// Values for the first ("info") byte of an encoded Yjs block: three kinds of content, then three flags that say how
/// the block's position is given.
const TEXT: u8 = 4;
const TYPE: u8 = 7;
const VALUES: u8 = 8;
const KEYED: u8 = 0x20;
const BEFORE: u8 = 0x40;
const BEHIND: u8 = 0x80;
const MAP: u8 = 1;
const ARRAY: u8 = 0;

/// Encodes an update with these blocks of client 1, starting at clock `from`.
fn adding(from: u8, blocks: &[&[u8]]) -> Bytes {
    Bytes::from([&[1, blocks.len() as u8, 1, from], blocks.concat().as_slice(), &[0]].concat())
}

fn deleting(clock: u8, len: u8) -> Bytes {
    Bytes::from(vec![0, 1, 1, 1, clock, len])
}

/// Returns the JSON of the document that the updates in `tail` build. Asserts that compaction does not change the JSON,
/// and that a second compaction gives the same bytes.
fn shown(tail: &[Bytes], clocks: u64) -> serde_json::Value {
    tail.iter().for_each(|update| drop(admit(update).expect("admitted")));
    let shown = to_json(None, tail).expect("shows");
    let clocks = Clocks::from([(YjsClient(1), clocks)]);
    let base = compact(None, tail, &clocks).expect("compacts");
    assert_eq!(to_json(Some(&base), &[]), Ok(shown.clone()));
    assert_eq!(compact(Some(&base), &[], &clocks), Ok(base), "once more changes nothing");
    shown
}

/// Encodes a map (clock 0) inside a list. The map holds a normal entry with a key (clock 2), but also an element
/// without a key (clock 1), as if the map were a list.
fn map() -> Bytes {
    let map = [TYPE, 1, 1, b'l', MAP];
    let element = [TEXT, 0, 1, 0, 1, b'e'];
    let entry = [TEXT | KEYED, 0, 1, 0, 1, b'k', 1, b'v'];
    adding(0, &[&map, &element, &entry])
}

#[test]
fn element_between_a_list_item_and_a_map_entry_joins_the_list() {
    let between = adding(3, &[&[TEXT | BEHIND | BEFORE, 1, 1, 1, 2, 1, b'x']]);
    let mut tail = vec![map(), between];
    assert_eq!(shown(&tail, 4), json!({ "l": [{ "k": "v" }] }));
    // Delete the map, which must delete its value "v" too. This is a regression test: the element `between` used to
    // make yrs detach "v" from its key, so "v" was not deleted.
    tail.push(deleting(0, 1));
    assert_eq!(shown(&tail, 4), json!({ "l": [] }));
    tail.push(adding(4, &[&[TEXT | BEHIND, 1, 2, 1, b'y']]));
    assert_eq!(shown(&tail, 5), json!({ "l": [] }));
}

#[test]
fn element_whose_origins_have_different_parents_joins_the_parent_of_its_left_origin() {
    let arrays = [[TYPE, 1, 1, b'l', ARRAY].as_slice(), &[TYPE | BEHIND, 1, 0, ARRAY]];
    let elements = [[VALUES, 0, 1, 0, 1, 120].as_slice(), &[VALUES, 0, 1, 1, 1, 121]];
    let between = [VALUES | BEHIND | BEFORE, 1, 2, 1, 3, 1, 126];
    let tail = [adding(0, &arrays), adding(2, &elements), adding(4, &[&between]), deleting(1, 1)];
    assert_eq!(shown(&tail[..3], 5), json!({ "l": [[true, null], [false]] }));
    assert_eq!(shown(&tail, 5), json!({ "l": [[true, null]] }));
    // The JSON must be the same if compaction has garbage-collected the new element's right neighbour before the
    // element arrives.
    let clocks = Clocks::from([(YjsClient(1), 4)]);
    let base = compact(None, &[&tail[..2], &tail[3..]].concat(), &clocks).expect("compacts");
    assert_eq!(to_json(Some(&base), &tail[2..3]), Ok(json!({ "l": [[true, null]] })));
}

#[test]
fn element_whose_parent_is_not_a_shared_type_is_garbage_collected() {
    let text = [TEXT, 1, 1, b't', 2, b'a', b'b'];
    let inside = [TEXT, 0, 1, 0, 1, b'x'];
    let behind = [TEXT | BEHIND | BEFORE, 1, 2, 1, 1, 1, b'y'];
    assert_eq!(shown(&[adding(0, &[&text]), adding(2, &[&inside, &behind])], 4), json!({ "t": "ab" }));
}

#[test]
fn update_with_several_values_for_one_map_key_keeps_the_last_value() {
    let map = [TYPE, 1, 1, b'l', MAP];
    let entry = [VALUES | KEYED, 0, 1, 0, 1, b'k', 3, 120, 121, 126];
    let beside = [VALUES | BEHIND, 1, 1, 1, 120];
    let mut tail = vec![adding(0, &[&map, &entry])];
    assert_eq!(shown(&tail, 4), json!({ "l": [{ "k": null }] }));
    tail.push(adding(4, &[&beside]));
    shown(&tail, 5);
    // Delete the map. This is a regression test: yrs used to delete only the newest value of each map key, and left the
    // key's overwritten values without a parent.
    tail.push(deleting(0, 1));
    assert_eq!(shown(&tail, 5), json!({ "l": [] }));
}

/// The second update contains two values for one map key in a single block, so Conclave rewrites the update before
/// applying it. The second update also repeats the letter "a" that the first update inserted.
#[test]
fn update_that_the_server_must_rewrite_is_applied_even_if_it_repeats_known_elements() {
    let known = [1, 2, 0, TEXT, 1, 1, b't', 1, b'a'];
    let entry = [1, 1, 0, VALUES | KEYED, 1, 1, b'm', 1, b'k', 2, 120, 121];
    let tail = [
        Bytes::from([&[1], known.as_slice(), &[0]].concat()),
        Bytes::from([&[2], entry.as_slice(), &known, &[0]].concat()),
    ];
    let clocks = Clocks::from([(YjsClient(1), 2), (YjsClient(2), 1)]);
    let base = compact(None, &tail, &clocks).expect("compacts");
    assert_eq!(to_json(Some(&base), &[]), Ok(json!({ "t": "a", "m": { "k": false } })));
}

/// The new block reuses ids of elements that the document already has, but names a different parent. The server rejects
/// an update with this conflict, but a client may still receive one.
#[test]
fn block_that_reuses_known_ids_adds_its_new_elements_after_the_known_ones() {
    let mut replica = Replica::new(YjsClient(9));
    replica.apply(&map()).expect("applies");
    let elsewhere = [TEXT | KEYED, 1, 1, b'm', 1, b'k', 3, b'e', b'f', b'g'];
    replica.apply(&adding(1, &[&elsewhere])).expect("applies");
    let all = replica.diff(&Clocks::new()).expect("encodes");
    assert_eq!(replica.clocks(), Clocks::from([(YjsClient(1), 4)]));
    // Of the letters "efg", only "g" has an id that the document did not know. Yjs places "g" after "v", the old value
    // of the map key `k`. The last element under a key is the key's value, so "g" replaces "v".
    assert_eq!(to_json(Some(&all), &[]), Ok(json!({ "l": [{ "k": "g" }] })));
}

#[test]
fn out_of_order_update_is_pending_until_its_dependencies_arrive() {
    let mut author = Replica::new(YjsClient(1));
    let updates: Vec<Bytes> = ["a", "b", "c"].map(|text| author.insert("t", 0, text).expect("inserts")).into();
    let mut replica = Replica::new(YjsClient(2));
    for at in [2, 1, 0] {
        assert_eq!(replica.text("t"), "");
        replica.apply(&updates[at]).expect("applies");
        assert_eq!(replica.has_updates_awaiting_dependencies(), at > 0);
    }
    assert_eq!((replica.text("t"), replica.clocks()), ("cba".to_owned(), author.clocks()));
}
