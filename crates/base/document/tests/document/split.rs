//! Tests that the parts of a split update apply in sequence and are equivalent to the whole update.

use bytes::Bytes;
use conclave_document::{Replica, UpdateError, admit, collect, split, to_json, validate};
use conclave_types::limits::{MAX_UPDATE_BYTES, MAX_UPDATE_CLIENTS};
use conclave_types::{Clocks, Fit, YjsClient};
use proptest::prelude::*;
use yrs::{Any, Array, Map, MapPrelim, ReadTxn, StateVector, Text, Transact, WriteTxn};

use crate::attacks::{plausible_bytes, runner_with_many_cases};
use crate::author::{Author, GcMode, Random, Server, session};
use crate::convergence::{clocks_of, deleted, gc_mode, shown};
use crate::mutation::mutate;
use crate::nesting::number;

/// A small size limit for the parts of a split update. Every element that the tests generate and that cannot be split
/// fits within this limit.
const SMALL_PART_BYTES: usize = 100;

/// Splits the update `whole` into parts of at most `max_bytes`. Asserts that applying the parts gives the same document
/// as applying `whole`, starting from the earlier updates in `log`.
fn check(log: &[Bytes], whole: &Bytes, max_bytes: usize) -> Vec<Bytes> {
    let parts = split(whole, max_bytes).unwrap_or_else(|error| panic!("{max_bytes}: {error}"));
    let (mut server, mut other) = (Server::default(), Server::default());
    for update in log {
        server.keep(update.clone(), &validate(update).expect("valid"));
        other.keep(update.clone(), &validate(update).expect("valid"));
    }
    for part in &parts {
        assert!(part.len() <= max_bytes, "{} of {max_bytes}", part.len());
        let clocks = admit(part).unwrap_or_else(|error| panic!("{max_bytes}: {error}: {part:?}"));
        assert_ne!(server.fit(&clocks), Fit::Gap, "{clocks:?} after {:?}", server.clocks);
        server.keep(part.clone(), &clocks);
    }
    other.keep(whole.clone(), &conclave_types::UpdateClocks::default());
    let (one, two) = (copy(&server.log), copy(&other.log));
    assert_eq!(one.clocks(), two.clocks());
    assert_eq!(one.clocks(), server.clocks);
    assert_eq!(deleted(&one), deleted(&two));
    assert_eq!(to_json(None, &server.log).expect("shows"), to_json(None, &other.log).expect("shows"));
    assert_eq!(shown(&one), shown(&two));
    parts
}

fn copy(log: &[Bytes]) -> Author {
    let copy = Author::new(5, GcMode::KeepsSubdocuments);
    log.iter().for_each(|update| copy.apply(update));
    assert!(!copy.doc.transact().has_missing_updates());
    copy
}

/// Simulates authors that edit concurrently and then repeatedly paste large content into each other's pastes.
fn simulate_authors_pasting_large_content(seed: u64, gc_mode: GcMode) -> (Server, Vec<Author>) {
    let (mut server, mut authors) = session(seed, gc_mode, 40);
    let mut random = Random::new(seed ^ 0x5e);
    for _ in 0..3 {
        for author in &authors {
            let update = paste(author, &mut random);
            server.offer(update).expect("admitted");
        }
        for author in &mut authors {
            server.log[author.seen..].iter().for_each(|update| author.apply(update));
            author.seen = server.log.len();
        }
    }
    (server, authors)
}

fn paste(author: &Author, random: &mut Random) -> Bytes {
    let mut txn = author.doc.transact_mut();
    let times = 1 + random.below(300);
    // Every character in the text "emoji" takes two UTF-16 units, so an edit at an even position never splits a
    // character.
    let emoji = txn.get_or_insert_text("emoji");
    let len = emoji.len(&txn) / 2;
    emoji.insert(&mut txn, random.below(len + 1) * 2, &"🙂𝄞".repeat(times as usize));
    emoji.remove_range(&mut txn, random.below(len + 1) * 2, 2 * (1 + random.below(times)));
    let text = txn.get_or_insert_text("text");
    let at = random.below(text.len(&txn) + 1);
    text.insert(&mut txn, at, &"é words, 日本".repeat(times as usize));
    let values = txn.get_or_insert_array("values");
    let at = random.below(values.len(&txn) + 1);
    values.insert_range(&mut txn, at, (0..times).map(|value| Any::from_json(&format!("[{value}]")).expect("json")));
    let at = random.below(values.len(&txn) + 1);
    values.insert(&mut txn, at, MapPrelim::from([("k", Any::from("v"))]));
    let map = txn.get_or_insert_map("history");
    for value in 0..random.below(30) {
        map.insert(&mut txn, ["a", "b"][random.below(2) as usize], f64::from(value));
    }
    Bytes::from(txn.encode_update_v1())
}

/// Appends one element to each of the root types `emoji`, `text` and `values`, and returns the update.
fn append(author: &Author) -> Bytes {
    let mut txn = author.doc.transact_mut();
    for root in ["emoji", "text"] {
        let text = txn.get_or_insert_text(root);
        let end = text.len(&txn);
        text.insert(&mut txn, end, "😀");
    }
    txn.get_or_insert_array("values").push_back(&mut txn, "end");
    Bytes::from(txn.encode_update_v1())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn parts_of_a_split_document_rebuild_the_document(seed in any::<u64>(), gc_mode in gc_mode(), max in SMALL_PART_BYTES..4_000) {
        let (server, authors) = simulate_authors_pasting_large_content(seed, gc_mode);
        let whole = authors[0].encode();
        let parts = check(&[], &whole, max);
        prop_assert!(parts.len() > 1);
        prop_assert!(parts.len() <= 2 * whole.len() / max + 8, "{} parts of {max} of {}", parts.len(), whole.len());
        prop_assert_eq!(to_json(None, &parts).expect("shows"), to_json(None, &server.log).expect("shows"));
    }

    #[test]
    fn applying_all_parts_of_a_split_diff_equals_applying_the_diff(
        seed in any::<u64>(), gc_mode in gc_mode(), left in 0_usize..50, max in SMALL_PART_BYTES..4_000,
    ) {
        let (server, authors) = simulate_authors_pasting_large_content(seed, gc_mode);
        let left = left.min(server.log.len());
        let known = conclave_document::encode_state_vector(&clocks_of(&server, left));
        let vector = <StateVector as yrs::updates::decoder::Decode>::decode_v1(&known).expect("decodes");
        let whole = Bytes::from(authors[1].doc.transact().encode_diff_v1(&vector));
        check(&server.log[..left], &whole, max);
    }

    /// A client edits the document after receiving only the first parts of a split update. The client may insert in the
    /// middle of a Yjs block whose second half has not arrived yet.
    #[test]
    fn client_that_edits_while_receiving_a_split_update_still_converges(
        seed in any::<u64>(), gc_mode in gc_mode(), max in SMALL_PART_BYTES..2_000, after in 0_usize..100,
    ) {
        let (_, authors) = simulate_authors_pasting_large_content(seed, gc_mode);
        let whole = authors[0].encode();
        let parts = split(&whole, max).expect("splits");
        // Yjs orders concurrent insertions by client id. Try both orders, with ids below and above those of the
        // neighbouring blocks.
        for client in [2, 1 << 50] {
            let late = Author::new(client, GcMode::KeepsSubdocuments);
            let (before, rest) = parts.split_at(after * parts.len() / 100);
            before.iter().for_each(|part| late.apply(part));
            let mut random = Random::new(seed ^ client);
            let edits = [late.edit(&mut random), append(&late), paste(&late, &mut random)];
            rest.iter().for_each(|part| late.apply(part));
            let holder = copy(&[std::slice::from_ref(&whole), &edits].concat());
            prop_assert_eq!(holder.clocks(), late.clocks());
            prop_assert_eq!(shown(&holder), shown(&late));
            prop_assert_eq!(deleted(&holder), deleted(&late));
            prop_assert!(!late.doc.transact().has_missing_updates());
        }
    }

    /// An editor with garbage collection turned off includes deleted content in its updates. Stripping the deleted
    /// content from an update must not change the resulting document.
    #[test]
    fn stripping_deleted_content_from_an_update_does_not_change_the_document(seed in any::<u64>(), max in SMALL_PART_BYTES..4_000) {
        let (_, authors) = simulate_authors_pasting_large_content(seed, GcMode::KeepsSubdocuments);
        let whole = authors[0].encode();
        let collected = collect(&whole);
        prop_assert!(collected.len() < whole.len());
        let parts = check(&[], &collected, max);
        let (one, two) = (copy(&parts), copy(std::slice::from_ref(&whole)));
        prop_assert_eq!(one.clocks(), two.clocks());
        prop_assert_eq!(deleted(&one), deleted(&two));
        prop_assert_eq!(to_json(None, &parts).expect("shows"), to_json(None, &[whole]).expect("shows"));
        prop_assert_eq!(shown(&one), shown(&two));
    }

    #[test]
    fn split_respects_any_size_limit_or_fails_with_too_large(seed in any::<u64>(), max in 0_usize..SMALL_PART_BYTES) {
        let (_, authors) = session(seed, GcMode::Collects, 30);
        let whole = authors[0].encode();
        match split(&whole, max) {
            Ok(_) => drop(check(&[], &whole, max)),
            Err(UpdateError::TooLarge { bytes, limit }) => prop_assert!(limit == max && bytes > max),
            Err(error) => prop_assert!(false, "{}", error),
        }
    }

    /// A valid update splits into valid parts in causal order. An invalid update fails with the same error as in
    /// `validate`.
    #[test]
    fn corrupted_update_is_split_into_valid_parts_or_rejected(seed in any::<u64>(), max in 0_usize..400) {
        let (_, authors) = session(seed, GcMode::Collects, 20);
        let mut random = Random::new(seed ^ 0x7a);
        for _ in 0..200 {
            let tampered = if random.below(2) == 0 { authors[0].encode() } else { authors[1].edit(&mut random) };
            assert_parts_valid_and_causally_ordered(&mutate(&tampered, &mut random), max);
        }
    }
}

#[test]
fn random_input_is_split_into_valid_parts_or_rejected() {
    let result = runner_with_many_cases().run(&(plausible_bytes(), 0_usize..48), |(bytes, max)| {
        assert_parts_valid_and_causally_ordered(&Bytes::from(bytes), max);
        Ok(())
    });
    result.expect("all parts are valid");
}

/// Splits `update` and asserts that:
/// - each part is valid;
/// - each part depends only on earlier parts or on the dependencies of `update`;
/// - the parts together add the same clocks as `update`.
fn assert_parts_valid_and_causally_ordered(update: &Bytes, max: usize) {
    let whole = validate(update);
    let parts = match split(update, max) {
        Ok(parts) => parts,
        Err(UpdateError::TooLarge { bytes, limit }) => return assert!(limit == max && bytes > max),
        Err(error) => return assert_eq!(whole, Err(error)),
    };
    let whole = whole.expect("what is split is valid");
    let mut server = Server::default();
    let before = whole.added.iter().map(|added| (added.client, added.from));
    for (client, clock) in before.chain(whole.required.iter().map(|required| (required.client, required.clock))) {
        let known = server.clocks.entry(client).or_default();
        *known = clock.max(*known);
    }
    assert_ne!(server.fit(&whole), Fit::Gap, "{update:?}");
    for part in parts {
        assert!(part.len() <= max);
        let clocks = validate(&part).expect("valid");
        assert_ne!(server.fit(&clocks), Fit::Gap, "{part:?} of {update:?}");
        server.keep(part, &clocks);
    }
    for added in &whole.added {
        assert!(server.clocks[&added.client] >= added.to);
    }
    let deletes = server.log.iter().any(|part| validate(part).expect("valid").deletes);
    assert_eq!(deletes, whole.deletes);
}

/// Encodes an update with the given blocks of client 1, starting at clock 0, and the given delete set.
fn section(blocks: &[&[u8]], deleted: &[u8]) -> Bytes {
    let head = [1, blocks.len() as u8, 1, 0];
    Bytes::from([&head[..], &blocks.concat(), deleted].concat())
}

#[test]
fn split_returns_an_update_within_the_size_limit_without_copying_it() {
    let update = section(&[&[4, 1, 1, b't', 1, b'a']], &[0]);
    let parts = split(&update, update.len()).expect("fits");
    assert_eq!(parts.iter().map(|part| part.as_ptr()).collect::<Vec<_>>(), [update.as_ptr()]);
    assert_eq!(split(&Bytes::from_static(&[0, 0]), 1), Ok(vec![]));
}

#[test]
fn splitting_inside_a_block_gives_the_same_bytes_as_yjs() {
    // The update inserts a text between the first element of Yjs client 7 and the first element of Yjs client 9.
    let text = Bytes::from([&[1, 1, 1, 0, 0xc4, 7, 0, 9, 0, 9][..], "a𝄞𝄞".as_bytes(), &[0]].concat());
    let first = [&[1, 1, 1, 0, 0xc4, 7, 0, 9, 0, 5], "a𝄞".as_bytes(), &[0]].concat();
    let second = [&[1, 1, 1, 3, 0xc4, 1, 2, 9, 0, 4], "𝄞".as_bytes(), &[0]].concat();
    // Raising the size limit by three bytes must not change the split, because the next character takes four bytes in
    // UTF-8.
    for max in [first.len(), first.len() + 3] {
        assert_eq!(split(&text, max), Ok(vec![Bytes::from(first.clone()), Bytes::from(second.clone())]));
    }
    let values = section(&[&[8, 1, 1, b't', 3, 120, 125, 5, 126]], &[0]);
    let expected =
        [section(&[&[8, 1, 1, b't', 1, 120]], &[0]), Bytes::from(vec![1, 1, 1, 1, 0x88, 1, 0, 2, 125, 5, 126, 0])];
    assert_eq!(split(&values, 12), Ok(expected.to_vec()));
}

#[test]
fn indivisible_element_over_the_limit_fails_with_too_large() {
    let long = [b'x'; 100];
    let cases: &[(&str, Vec<u8>)] = &[
        ("bytes", [&[3, 1, 1, b't', 100], &long[..]].concat()),
        ("embed", [&[5, 1, 1, b't', 102, b'"'], &long[..], b"\""].concat()),
        ("format", [&[6, 1, 1, b't', 100], &long[..], &[4], b"null"].concat()),
        ("one value of two", [&[8, 1, 1, b't', 2, 126, 119, 100], &long[..]].concat()),
        ("name of the root type", [&[4, 1, 100], &long[..], &[1, b'a']].concat()),
        ("deleted, in a root type with a long name", [&[1, 1, 100], &long[..], &[5]].concat()),
    ];
    for (name, block) in cases {
        let update = section(&[block], &[0]);
        validate(&update).expect("valid");
        let refused = split(&update, 100).expect_err(name);
        assert!(matches!(refused, UpdateError::TooLarge { bytes: 101.., limit: 100 }), "{name}: {refused:?}");
        check(&[], &update, update.len() + 5);
    }
}

#[test]
fn split_puts_deletions_after_all_insertions() {
    let ranges: Vec<u8> = (0..60).flat_map(|range| [range * 2, 1]).collect();
    let text = [&[4, 1, 1, b't', 120][..], &[b'x'; 120]].concat();
    let blocks = section(&[&text], &[]);
    let update = Bytes::from([&blocks[..], &[2, 1, 60], &ranges, &[8, 2, 0, 1, 3, 1]].concat());
    let earlier = Bytes::from_static(&[1, 1, 8, 0, 4, 1, 1, b't', 5, b'o', b't', b'h', b'e', b'r', 0]);
    for max in [20, 40, 150, 200] {
        let parts = check(std::slice::from_ref(&earlier), &update, max);
        let last_block = parts.iter().rposition(|part| part[0] > 0);
        let first_deletion = parts.iter().position(|part| validate(part).expect("valid").deletes);
        assert!(first_deletion >= last_block, "{max}");
    }
}

#[test]
fn update_with_many_yjs_clients_is_split_in_dependency_order() {
    // Build one update in which each Yjs client inserts a letter after the letter of the client with the next lower id.
    // Encode the clients in descending order of id, as Yjs does.
    const CLIENTS: u64 = 25_000;
    let mut all = Vec::new();
    number(CLIENTS, &mut all);
    (0..CLIENTS).rev().for_each(|client| crate::clients::section(client, &mut all));
    all.push(0);
    let all = Bytes::from(all);
    assert_eq!(validate(&all), Err(UpdateError::TooManyClients { limit: MAX_UPDATE_CLIENTS }));
    // The update has too many Yjs clients, but its size in bytes is within the limit.
    assert!(all.len() < MAX_UPDATE_BYTES);
    for max in [MAX_UPDATE_BYTES, 10_000] {
        let mut server = Server::default();
        for part in split(&all, max).expect("splits") {
            assert!(part.len() <= max);
            assert_eq!(server.offer(part), Ok(Fit::New));
        }
        assert_eq!(to_json(None, &server.log).expect("shows")["t"].as_str().map(str::len), Some(CLIENTS as usize));
    }
}

#[test]
fn update_of_two_alternating_typists_splits_into_few_valid_parts() {
    let (mut one, mut other) = (Replica::new(YjsClient(1)), Replica::new(YjsClient(2)));
    for letter in 0..400 {
        other.apply(&one.insert("text", letter * 2, "a").expect("inserts")).expect("applies");
        one.apply(&other.insert("text", letter * 2 + 1, "b").expect("inserts")).expect("applies");
    }
    let whole = one.diff(&Clocks::new()).expect("diff");
    for max in [20, 100, 1_000] {
        let parts = check(&[], &whole, max);
        assert!(parts.iter().all(|part| part.len() + 12 > max) || parts.len() < whole.len() / max * 2, "{max}");
    }
}

#[test]
fn parts_never_exceed_the_maximum_update_size() {
    let mut replica = Replica::new(YjsClient(1 << 40));
    let late = Author::new(9, GcMode::Collects);
    replica.insert("text", 0, "between").expect("inserts");
    late.apply(&replica.diff(&Clocks::new()).expect("diff"));
    // Paste a large text into the middle of a word, then let another client edit the pasted text.
    replica.insert("text", 3, &"𝄞 and words ".repeat(500_000)).expect("inserts");
    late.apply(&replica.diff(&late.clocks()).expect("diff"));
    let typed = late.doc.get_or_insert_text("text");
    typed.insert(&mut late.doc.transact_mut(), 600_003, "typed");
    typed.remove_range(&mut late.doc.transact_mut(), 500_003, 130);
    let whole = late.encode();
    assert!(whole.len() > 2 * MAX_UPDATE_BYTES);
    let parts = split(&whole, usize::MAX).expect("splits");
    assert!(parts.len() <= 5 && parts.iter().all(|part| part.len() <= MAX_UPDATE_BYTES));
    check(&[], &whole, MAX_UPDATE_BYTES);
    check(&[], &whole, 100_000);
}

#[test]
fn insert_made_between_two_parts_of_a_split_paste_keeps_its_position() {
    let mut replica = Replica::new(YjsClient(1 << 40));
    replica.insert("text", 0, "before after").expect("inserts");
    replica.insert("text", 7, &"pasted ".repeat(30)).expect("inserts");
    let whole = replica.diff(&Clocks::new()).expect("diff");
    let parts = split(&whole, 50).expect("splits");
    for known in 1..parts.len() {
        let written = [2, 1 << 50].map(|client| {
            let mut late = Replica::new(YjsClient(client));
            parts[..known].iter().for_each(|part| drop(late.apply(part).expect("applies")));
            let pasted = late.text("text").len() as u32 - 12;
            late.insert("text", 7 + pasted, &format!("<{client}>")).expect("inserts")
        });
        let log = [&parts[..known], &written, &parts[known..]].concat();
        let holder = [std::slice::from_ref(&whole), &written].concat();
        assert_eq!(to_json(None, &log), to_json(None, &holder), "{known} of {}", parts.len());
    }
}

/// With garbage collection turned off, yrs encodes all overwritten values of a map key as one block. The test splits
/// the update inside that block.
#[test]
fn splitting_overwritten_map_values_keeps_the_last_value() {
    let author = Author::new(1, GcMode::KeepsSubdocuments);
    let map = author.doc.get_or_insert_map("map");
    for value in 0..100_i64 {
        map.insert(&mut author.doc.transact_mut(), "key", value);
    }
    let whole = author.encode();
    assert_eq!(whole[1], 2, "99 values, and the last");
    let parts = check(&[], &whole, 60);
    const CONTINUED_UNDER_A_KEY: u8 = 0xa8;
    assert!(parts[1..].iter().any(|part| part.get(4) == Some(&CONTINUED_UNDER_A_KEY)), "{parts:?}");
    assert_eq!(to_json(None, &parts).expect("shows")["map"]["key"], 99);
}

/// An update may have only a limited number of elements, to bound the memory for decoding it. Deleted ranges count
/// towards the limit, because a range can take two bytes when encoded, but ten times as much when decoded.
#[test]
fn splitting_an_update_with_too_many_deleted_ranges_fails() {
    let deleting = |ranges: u64| {
        let mut message = vec![0, 1, 1];
        number(ranges, &mut message);
        for range in 0..ranges {
            number(2 * range, &mut message);
            message.push(1);
        }
        Bytes::from(message)
    };
    assert!(split(&deleting(1 << 20), usize::MAX).expect("as many as may be").len() > 1);
    let refused = split(&deleting((1 << 20) + 1), usize::MAX);
    assert_eq!(refused, Err(UpdateError::TooManyElements { limit: 1 << 20 }));
}

#[test]
fn split_rejects_invalid_updates_with_the_validation_error() {
    let hole = section(&[&[4, 1, 1, b't', 1, b'a'], &[10, 3], &[0x84, 1, 0, 1, b'b']], &[0]);
    assert_eq!(split(&hole, 10), Err(UpdateError::Hole { client: YjsClient(1) }));
    let circle = Bytes::from_static(&[
        2, 2, 2, 0, 0x84, 1, 1, 1, b'x', 0x84, 2, 0, 1, b'y', 2, 1, 0, 4, 1, 1, b't', 1, b'a', 0x84, 2, 1, 1, b'b', 0,
    ]);
    assert_eq!(split(&circle, 20).err(), validate(&circle).err());
    let nested = crate::nesting::nested(0, 258);
    assert_eq!(split(&nested, 100).err(), admit(&nested).err());
    let beyond = Bytes::from(vec![0; (32 << 20) + 1]);
    assert_eq!(split(&beyond, 100), Err(UpdateError::TooLarge { bytes: (32 << 20) + 1, limit: 32 << 20 }));
}
