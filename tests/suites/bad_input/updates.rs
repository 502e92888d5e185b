//! Hand-encoded Yjs updates and state vectors that no editor would produce.
//!
//! Passed directly to yrs (the Rust port of Yjs), the worst of these inputs have the following effects:
//! - Deep nesting overflows the stack, which ends the process.
//! - A seven-byte input that declares a huge element count makes yrs reserve half a gigabyte.
//! - Another seven-byte input stands for a range of 2^31 elements.

use bytes::Bytes;
use conclave_types::limits::{MAX_UPDATE_BYTES, MAX_UPDATE_CLIENTS};

/// Content types and flag bits in the first byte of a block.
const GARBAGE: u8 = 0;
const DELETED: u8 = 1;
const BINARY: u8 = 3;
const STRING: u8 = 4;
const EMBED: u8 = 5;
const FORMAT: u8 = 6;
const TYPE: u8 = 7;
const VALUES: u8 = 8;
const SKIPPED: u8 = 10;
const HAS_KEY: u8 = 0x20;
const HAS_LEFT: u8 = 0x80;

/// 2^31 as a varint.
const HUGE: [u8; 5] = [0x80, 0x80, 0x80, 0x80, 0x08];

fn number(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn text(text: &str) -> Vec<u8> {
    [number(text.len() as u64), text.as_bytes().to_vec()].concat()
}

/// Encodes an update: one client's blocks starting at `clock`, followed by a delete set.
fn update(client: u64, clock: u64, blocks: &[Vec<u8>], deleted: &[u8]) -> Bytes {
    let section = [number(1), number(blocks.len() as u64), number(client), number(clock)].concat();
    [section, blocks.concat(), deleted.to_vec()].concat().into()
}

/// Encodes an update with one block, at clock 0 of client 1, in the root type `t`.
fn block(kind: u8, content: &[u8]) -> Bytes {
    update(1, 0, &[[&[kind, 1, 1, b't'], content].concat()], &[0])
}

/// Encodes an update that inserts one letter after an element which was never written. The update therefore has a
/// missing dependency.
pub fn orphan(client: u64, clock: u64) -> Bytes {
    let block = [vec![STRING | HAS_LEFT], number(client), number(clock - 1), vec![1, b'a']].concat();
    update(client, clock, &[block], &[0])
}

/// Encodes a client's first update, which inserts one letter.
pub fn letter(client: u64) -> Bytes {
    update(client, 0, &[vec![STRING, 1, 1, b't', 1, b'a']], &[0])
}

/// Encodes one binary element of `bytes` bytes.
pub fn binary(client: u64, bytes: usize) -> Bytes {
    let content = [number(bytes as u64), vec![0; bytes]].concat();
    update(client, 0, &[[vec![BINARY, 1, 1, b'b'], content].concat()], &[0])
}

/// Encodes a Yjs element whose parent is a character of a text instead of a shared type.
pub fn element_with_a_character_as_parent(client: u64, letter_of: u64) -> Bytes {
    let block = [vec![VALUES, 0], number(letter_of), vec![0, 1, 126]].concat();
    update(client, 0, &[block], &[0])
}

/// Encodes the longest possible range of garbage-collected elements: seven bytes that represent 2^31 - 1 elements.
pub fn longest_garbage_collected_range() -> Bytes {
    let most = number(0x7fff_ffff);
    update(1, 0, &[[vec![GARBAGE], most].concat()], &[0])
}

/// Encodes an update with many kinds of content, and a deletion.
pub fn everything(client: u64) -> Bytes {
    let inside = |clock: u64| [vec![0], number(client), number(clock)].concat();
    let behind = |clock: u64| [number(client), number(clock)].concat();
    let array_of_map = [vec![117, 2, 118, 1], text("deep"), vec![120], vec![119], text("two")].concat();
    let blocks = [
        vec![TYPE, 1, 1, b'a', 0],
        [vec![VALUES], inside(0), vec![2, 125, 7], array_of_map].concat(),
        vec![TYPE | HAS_KEY, 1, 1, b'm', 1, b'k', 1],
        [vec![VALUES | HAS_KEY], inside(3), vec![1, b'x', 1, 127]].concat(),
        [vec![STRING, 1], text("text"), text("Hallo")].concat(),
        [vec![FORMAT | HAS_LEFT], behind(9), text("bold"), text("true")].concat(),
        [vec![EMBED | HAS_LEFT], behind(10), text(r#"{"image":[1,2]}"#)].concat(),
        [vec![TYPE, 1, 1, b'x', 3], text("p")].concat(),
        [vec![TYPE], inside(12), vec![6]].concat(),
        [vec![BINARY, 1, 1, b'b'], vec![3, 1, 2, 3]].concat(),
        vec![DELETED, 1, 1, b'd', 3],
    ];
    let deleted = [vec![1], number(client), vec![1, 6, 1]].concat();
    update(client, 0, &blocks, &deleted)
}

/// Returns updates that are invalid in themselves. The server refuses them without looking at the document.
pub fn refused() -> Vec<(&'static str, Bytes)> {
    let nested = |open: &[u8]| block(VALUES, &[vec![1], open.repeat(100_000), vec![126]].concat());
    let json = "[".repeat(100_000) + &"]".repeat(100_000);
    let clients = |count: usize| -> Bytes {
        let each = (0..count as u64).map(|client| [vec![1], number(client + 1), vec![0, GARBAGE, 1]].concat());
        [number(count as u64), each.collect::<Vec<_>>().concat(), vec![0]].concat().into()
    };
    let declared = |before: &[u8], after: &[u8]| Bytes::from([before, &HUGE, after].concat());
    let beyond = number(1 << 31);
    vec![
        ("an update of arrays nested 100,000 deep", nested(&[117, 1])),
        ("an update of maps nested 100,000 deep", nested(&[118, 1, 1, b'k'])),
        ("an update of JSON nested 100,000 deep", block(EMBED, &text(&json))),
        ("an update of 2^31 clients", declared(&[], &[1, 1, 0])),
        ("an update of 2^31 blocks", declared(&[1], &[1, 0, 0])),
        ("an update of 2^31 values", block(VALUES, &HUGE)),
        ("an update of an array of 2^31", block(VALUES, &[&[1, 117][..], &HUGE].concat())),
        ("an update of a map of 2^31", block(VALUES, &[&[1, 118][..], &HUGE].concat())),
        ("an update of a string of 2^31 bytes", block(STRING, &HUGE)),
        ("an update of 2^31 bytes", block(BINARY, &HUGE)),
        ("an update that deletes of 2^31 clients", declared(&[0], &[])),
        ("an update that deletes 2^31 ranges", declared(&[0, 1, 1], &[])),
        ("an update with a run past the last clock", update(1, 0, &[[vec![GARBAGE], beyond.clone()].concat()], &[0])),
        ("an update with a deleted run past the last clock", block(DELETED, &beyond)),
        ("an update with a run of skipped clocks", update(1, 0, &[[vec![SKIPPED], number(1 << 30)].concat()], &[0])),
        ("an update of 10,001 clients", clients(MAX_UPDATE_CLIENTS + 1)),
        ("an update of no bytes", Bytes::new()),
        ("an update that ends too early", letter(1).slice(..7)),
        ("an update with bytes behind it", [&letter(1)[..], &[0]].concat().into()),
        ("an update of random bytes", vec![0xff; 40].into()),
        ("an update of zeros up to the limit", vec![0; MAX_UPDATE_BYTES].into()),
        ("an update that is no UTF-8", block(STRING, &[1, 0xff])),
        ("an update beside itself", update(1, 0, &[vec![STRING | HAS_LEFT, 1, 0, 1, b'a']], &[0])),
        ("an update in the second encoding", vec![0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0].into()),
    ]
}

/// Returns state vectors that are malformed or declare more clients than they contain.
pub fn invalid_state_vectors() -> Vec<(&'static str, Bytes)> {
    let claiming = |clients: u64| Bytes::from([number(clients), vec![1, 1]].concat());
    vec![
        ("a state vector of 2^27 clients", claiming(1 << 27)),
        ("a state vector of 2^28 clients", claiming(1 << 28)),
        ("a state vector of 2^63 clients", claiming(1 << 63)),
        ("a state vector with a client twice", vec![2, 1, 1, 1, 2].into()),
        ("a state vector past the last clock", [vec![1, 1], number(1 << 31)].concat().into()),
        ("a state vector of random bytes", vec![0xff; 40].into()),
    ]
}

#[test]
fn the_deeply_nested_update_has_200011_bytes() {
    assert_eq!(refused()[0].1.len(), 200_011);
}

#[test]
fn the_valid_sample_updates_pass_validation() {
    for update in [
        everything(9),
        letter(9),
        orphan(9, 3),
        element_with_a_character_as_parent(9, 8),
        longest_garbage_collected_range(),
        binary(9, 10_000),
    ] {
        conclave_document::admit(&update).expect("valid");
    }
}
