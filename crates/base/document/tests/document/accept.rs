//! Tests that `accept` omits only those parts of an editor's update that are too large or invalid. Also tests that the
//! editor's copy of the document matches the room's copy afterwards.

use bytes::Bytes;
use conclave_document::{
    Accepted, MAX_NESTED_TYPES, UpdateError, accept, admit, encode_state_vector, to_json, validate,
};
use conclave_types::limits::{MAX_UPDATE_BYTES, MAX_UPDATE_CLIENTS, UPDATE_PART_BYTES};
use conclave_types::{Clocks, Fit, RequiredClock, YjsClient};
use proptest::prelude::*;
use yrs::types::Attrs;
use yrs::updates::decoder::Decode;
use yrs::{Any, Array, Map, ReadTxn, StateVector, Text, Transact, WriteTxn, Xml, XmlElementPrelim, XmlFragment};

use crate::author::{Author, GcMode, Random, Server, session};
use crate::convergence::{clocks_of, deleted, gc_mode};
use crate::nesting::{nested, number};

/// Pushes the parts to the server and asserts that each is valid and has no missing dependencies.
fn push(server: &mut Server, parts: &[Bytes], max_bytes: usize) {
    for part in parts {
        assert!(part.len() <= max_bytes, "{} of {max_bytes}", part.len());
        let clocks = admit(part).unwrap_or_else(|error| panic!("{error}: {part:?}"));
        assert_ne!(server.fit(&clocks), Fit::Gap, "{clocks:?} after {:?}", server.clocks);
        server.keep(part.clone(), &clocks);
    }
}

/// Returns the document's JSON, without the updates that still wait for missing dependencies.
fn shown(author: &Author) -> serde_json::Value {
    let all = author.doc.transact().encode_diff_v1(&StateVector::default());
    to_json(Some(&all), &[]).expect("shows")
}

/// A simulated Yjs editor. Like a real editor, it keeps aside any update whose dependencies it lacks, and includes such
/// updates when it answers a sync request.
struct Editor {
    author: Author,
    pending: Vec<Bytes>,
}

impl Editor {
    fn new(gc_mode: GcMode) -> Self {
        Self { author: Author::new(77, gc_mode), pending: Vec::new() }
    }

    fn hear(&mut self, update: &Bytes) {
        self.pending.push(update.clone());
        let fits = |author: &Author, update: &Bytes| {
            validate(update).expect("valid").compare_with_state_vector(&author.clocks()) != Fit::Gap
        };
        while let Some(at) = self.pending.iter().position(|update| fits(&self.author, update)) {
            self.author.apply(&self.pending.remove(at));
        }
    }

    /// Returns the editor's reply to the state vector `known`: an update with everything that the editor has beyond
    /// `known`.
    fn answer(&self, known: &Clocks) -> Bytes {
        let vector = StateVector::decode_v1(&encode_state_vector(known)).expect("decodes");
        let own = Bytes::from(self.author.doc.transact().encode_diff_v1(&vector));
        if self.pending.is_empty() {
            return own;
        }
        let all = [&[own], &self.pending[..]].concat();
        Bytes::from(yrs::merge_updates_v1(&all).expect("merges"))
    }
}

/// Applies `accepted.repair`, the update that deletes the elements that the server omitted, to the editor's document.
/// Asserts that the editor's document then matches the room's.
fn assert_editor_matches_room_after_repair(author: &Author, accepted: &Accepted, server: &Server) {
    // If one dependency is missing, the simulated editor applies nothing of an update, whereas Yjs applies as much as
    // it can. The room may thus have accepted blocks that the editor has not applied. Apply the accepted parts to the
    // editor, so that the editor and the room have the same blocks.
    accepted.parts.iter().for_each(|part| author.apply(part));
    accepted.repair.iter().for_each(|repair| author.apply(repair));
    let room = Author::new(5, GcMode::KeepsSubdocuments);
    server.log.iter().for_each(|update| room.apply(update));
    assert!(!room.doc.transact().has_missing_updates());
    assert_eq!(author.clocks(), server.clocks);
    assert_eq!(deleted(author), deleted(&room));
    assert_eq!(shown(author), to_json(None, &server.log).expect("shows"));
    assert_eq!(shown(author), shown(&room));
}

/// Inserts a large value, in some cases with small content next to it.
fn paste(author: &Author, random: &mut Random, bytes: u32) {
    let mut txn = author.doc.transact_mut();
    let large = "x".repeat((bytes + random.below(bytes)) as usize);
    match random.below(6) {
        0 => {
            let map = txn.get_or_insert_map("map");
            map.insert(&mut txn, ["a", "b"][random.below(2) as usize], large);
        }
        1 => {
            let array = txn.get_or_insert_array("array");
            let at = random.below(array.len(&txn) + 1);
            array.insert_range(&mut txn, at, [Any::from("before"), Any::from(large), Any::from("after")]);
        }
        2 => {
            let text = txn.get_or_insert_text("text");
            let at = random.below(text.len(&txn) + 1);
            text.insert_embed(&mut txn, at, Any::from(large));
            text.insert(&mut txn, at, "beside");
        }
        3 => {
            let text = txn.get_or_insert_text("text");
            let link = Attrs::from([("link".into(), Any::from(large))]);
            text.insert_with_attributes(&mut txn, 0, "linked", link);
        }
        4 => {
            let array = txn.get_or_insert_array("array");
            array.push_back(&mut txn, large.into_bytes());
        }
        _ => {
            let xml = txn.get_or_insert_xml_fragment("xml");
            let image = xml.push_back(&mut txn, XmlElementPrelim::empty("image"));
            image.insert_attribute(&mut txn, "src", large);
            xml.push_back(&mut txn, XmlElementPrelim::empty("paragraph"));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// The randomly generated editors paste oversized values and miss some updates. Their documents have content from
    /// many Yjs clients.
    #[test]
    fn editor_copy_equals_the_rooms_once_the_editor_deletes_the_elements_the_room_left_out(
        seed in any::<u64>(), gc_mode in gc_mode(), known in 0_usize..40, lost in 0_u32..4, max in 200_usize..4_000,
    ) {
        let (server, _) = session(seed, gc_mode, 40);
        let mut random = Random::new(seed ^ 0xacc);
        let mut editor = Editor::new(gc_mode);
        let known = known.min(server.log.len());
        server.log[..known].iter().for_each(|update| editor.hear(update));
        // Deliver the remaining updates to the editor, dropping each with a probability of `lost` in 8.
        for update in &server.log[known..] {
            if lost == 0 || random.below(8) >= lost {
                editor.hear(update);
            }
        }
        for _ in 0..random.below(4) {
            paste(&editor.author, &mut random, max as u32 * 2);
            editor.author.edit(&mut random);
        }
        let clocks = clocks_of(&server, known);
        let mut room = Server { log: server.log[..known].to_vec(), clocks: clocks.clone() };
        let accepted = accept(&editor.answer(&clocks), Some(&clocks), max).expect("can be read");
        push(&mut room, &accepted.parts, max);
        assert_editor_matches_room_after_repair(&editor.author, &accepted, &room);
        prop_assert_eq!(accepted.repair.is_some(), !accepted.left_out.is_empty());
        prop_assert_eq!(accepted.missing.is_empty(), editor.pending.is_empty(), "{:?}", accepted.missing);

        // Deliver the other clients' updates that were missing so far, both to the editor and to the room. The editor
        // then resends the Yjs blocks that `accept` held back because they depend on those updates.
        for update in &server.log[known..] {
            editor.hear(update);
            let clocks = validate(update).expect("valid");
            if room.fit(&clocks) == Fit::New {
                room.keep(update.clone(), &clocks);
            }
        }
        let clocks = room.clocks.clone();
        let rest = accept(&editor.answer(&clocks), Some(&clocks), max).expect("can be read");
        prop_assert!(rest.missing.is_empty() && rest.left_out.is_empty(), "{:?}", rest);
        push(&mut room, &rest.parts, max);
        assert_editor_matches_room_after_repair(&editor.author, &rest, &room);
    }
}

/// Encodes an update with the given blocks of client 1, starting at clock 0, and the given delete set.
fn section(blocks: &[&[u8]], deleted: &[u8]) -> Bytes {
    let head = [1, blocks.len() as u8, 1, 0];
    Bytes::from([&head[..], &blocks.concat(), deleted].concat())
}

/// Encodes a block that sets an attribute of the root type `content` to a picture of `bytes` bytes.
fn picture(bytes: usize) -> Vec<u8> {
    let mut block = [&[0x28, 1, 7], &b"content"[..], &[3], b"src", &[1, 119]].concat();
    let value = [&b"data:image/png;base64,"[..], &vec![b'A'; bytes]].concat();
    number(value.len() as u64, &mut block);
    block.extend(value);
    block
}

#[test]
fn oversized_picture_is_reported_and_following_text_is_kept() {
    let text = [&[4, 1, 4][..], b"text", &[5], b"below"].concat();
    let update = section(&[&picture(9_500_000), &text], &[0]);
    let accepted = accept(&update, None, usize::MAX).expect("can be read");
    let said: Vec<String> = accepted.left_out.iter().map(ToString::to_string).collect();
    assert_eq!(said, ["a picture of 9.1 MB in `content`; at most 3 MB"]);
    assert_eq!(accepted.repair.as_deref(), Some(&[0, 1, 1, 1, 0, 1][..]), "the editor deletes it");
    assert_eq!(to_json(None, &accepted.parts).expect("shows")["text"], "below");
    assert_eq!(accepted.parts.iter().map(Bytes::len).sum::<usize>(), 37, "{:?}", accepted.parts);
}

#[test]
fn large_picture_stays_whole_in_one_part_while_long_text_is_split_into_small_parts() {
    let mut text = vec![4, 1, 1, b't'];
    number(2 << 20, &mut text);
    text.extend(vec![b'x'; 2 << 20]);
    let update = section(&[&text, &picture(2 << 20), &text], &[0]);
    let accepted = accept(&update, None, usize::MAX).expect("can be read");
    assert!(accepted.left_out.is_empty() && accepted.repair.is_none());
    let large: Vec<usize> = accepted.parts.iter().map(Bytes::len).filter(|bytes| *bytes > UPDATE_PART_BYTES).collect();
    assert!(matches!(large[..], [bytes] if bytes < MAX_UPDATE_BYTES), "{large:?}");
}

#[test]
fn unsupported_content_is_omitted_and_the_rest_of_the_update_is_accepted() {
    let deep = [&[8, 1, 1, b't', 1][..], &[117, 1].repeat(65), &[126]].concat();
    let cases: [(&str, &[u8]); 5] = [
        ("a value in `t`, nested deeper than 64 levels", &deep),
        ("a value in `t`: JSON content is not supported", &[2, 1, 1, b't', 1, 1, b'1']),
        ("a value in `t`: XML hook is not supported", &[7, 1, 1, b't', 5, 3, b'a', b'b', b'c']),
        ("a value in `t`: update has an embedded value that is not JSON", &[5, 1, 1, b't', 3, b'{', b'{', b'{']),
        ("a value in `t`: nested type is not supported", &[7, 1, 1, b't', 7, 0]),
    ];
    for (name, block) in &cases[..4] {
        let update = section(&[block, &[0x84, 1, 0, 1, b'b']], &[0]);
        let accepted = accept(&update, None, usize::MAX).expect(name);
        assert_eq!(accepted.left_out.iter().map(ToString::to_string).collect::<Vec<_>>(), [*name]);
        assert_eq!(to_json(None, &accepted.parts).expect("shows")["t"], "b", "{name}");
    }
    // The last case is an unknown kind of nested type. The parser cannot find the end of that block, so the whole
    // update is rejected.
    let (name, block) = cases[4];
    assert!(accept(&section(&[block], &[0]), None, usize::MAX).is_err(), "{name}");
}

/// `accept` describes each element that it omits from an update, and each description names the element's root type.
/// Without truncation, one client message could make the server repeat a name of a million bytes a million times.
#[test]
fn long_root_type_name_is_truncated_when_accept_reports_an_omitted_element() {
    let mut block = vec![2, 1];
    number(10_000, &mut block);
    block.extend([b'n'; 10_000]);
    block.extend([1, 1, b'1']);
    let accepted = accept(&section(&[&block], &[0]), None, usize::MAX).expect("can be read");
    let said = format!("a value in `{}…`: JSON content is not supported", "n".repeat(64));
    assert_eq!(accepted.left_out.iter().map(ToString::to_string).collect::<Vec<_>>(), [said]);
}

/// Yjs puts values that a client appends one after another into a single block. Only the invalid value may be omitted,
/// not the whole block.
#[test]
fn too_deeply_nested_value_is_omitted_and_the_rest_of_its_block_is_kept() {
    let deep = [&[117_u8, 1].repeat(65)[..], &[126]].concat();
    let block = [&[8, 1, 1, b't', 3][..], &[119, 1, b'a'], &deep[..], &[119, 1, b'c']].concat();
    let update = section(&[&block], &[0]);
    // Run the test twice: the server's document either lacks the block's first value, or already has it. An editor
    // resends a known value if the server received that value only after sending its state vector to the editor.
    for known in [0, 1] {
        let clocks = Clocks::from([(YjsClient(1), known)]);
        let accepted = accept(&update, Some(&clocks), usize::MAX).expect("can be read");
        assert_eq!(accepted.repair.as_deref(), Some(&[0, 1, 1, 1, 1, 1][..]), "only the second is deleted");
        assert_eq!(accepted.left_out.len(), 1);
        assert_eq!(to_json(None, &accepted.parts).expect("shows")["t"], serde_json::json!(["a", "c"]));
    }
}

#[test]
fn leading_or_trailing_skip_block_is_dropped_and_the_other_blocks_are_accepted() {
    let (behind, letter): (&[u8], &[u8]) = (&[0x84, 1, 3, 1, b'x'], &[4, 1, 1, b't', 1, b'a']);
    let before = section(&[&[10, 4], behind], &[0]);
    let accepted = accept(&before, Some(&Clocks::from([(YjsClient(1), 4)])), usize::MAX).expect("can be read");
    assert_eq!(accepted.parts, [&[1, 1, 1, 4, 0x84, 1, 3, 1, b'x', 0][..]]);
    let after = section(&[letter, &[10, 4]], &[0]);
    let accepted = accept(&after, Some(&Clocks::new()), usize::MAX).expect("can be read");
    assert_eq!(accepted.parts, [&[1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0][..]]);
}

/// Each character typed by client 2 depends on a different clock gap of client 1. An algorithm that compared every
/// character with every gap would take minutes.
#[test]
fn update_with_many_clock_gaps_is_not_processed_in_quadratic_time() {
    const HOLES: u64 = 200_000;
    let mut update = vec![2];
    number(HOLES, &mut update);
    update.extend([2, 0]);
    for clock in 0..HOLES {
        update.extend([0x84, 1]);
        number(2 * clock + 1, &mut update);
        update.extend([1, b'b']);
    }
    number(2 * HOLES, &mut update);
    update.extend([1, 0]);
    (0..HOLES).for_each(|_| update.extend([0, 1, 10, 1]));
    update.push(0);
    let accepted = accept(&Bytes::from(update), Some(&Clocks::new()), usize::MAX).expect("can be read");
    assert_eq!(accepted.missing, [RequiredClock { client: YjsClient(1), clock: 2 }]);
    assert_eq!(validate(&accepted.parts[0]).expect("valid").added.len(), 1);
}

#[test]
fn accept_holds_back_blocks_after_a_clock_gap_and_reports_the_missing_clock() {
    let [a, c, d] = [&[4, 1, 1, b't', 1, b'a'][..], &[0x84, 1, 2, 1, b'c'], &[0x84, 9, 0, 1, b'd']];
    // The blocks of Yjs client 1 skip some clock values. Client 9 depends on a block of client 1 after this gap, and
    // client 5 depends on client 9.
    let five = [&[2, 5, 0, 4, 1, 1, b't', 1, b'e'], d].concat();
    let nine = [&[1, 9, 0][..], &[0x84, 1, 3, 1, b'd']].concat();
    let one = [&[3, 1, 0][..], a, &[10, 2], c].concat();
    let update = Bytes::from([&[3][..], &nine, &five, &one, &[1, 1, 1, 0, 4]].concat());
    assert_eq!(validate(&update), Err(UpdateError::Hole { client: YjsClient(1) }));
    for known in [None, Some(&Clocks::new())] {
        let accepted = accept(&update, known, usize::MAX).expect("can be read");
        assert_eq!(accepted.missing, [RequiredClock { client: YjsClient(1), clock: 3 }], "{known:?}");
        assert!(accepted.left_out.is_empty(), "waiting is not being refused");
        let clocks = validate(&accepted.parts[0]).expect("valid");
        let added: Vec<_> = clocks.added.iter().map(|added| (added.client.0, added.from, added.to)).collect();
        assert_eq!((added, clocks.deletes), (vec![(1, 0, 1), (5, 0, 1)], true));
        assert!(accepted.parts[0].ends_with(&[1, 1, 1, 0, 1]), "of what is deleted only what is there");
    }
    let filled = accept(&update, Some(&Clocks::from([(YjsClient(1), 3)])), usize::MAX).expect("can be read");
    assert!(filled.missing.is_empty());
    let added = validate(&filled.parts[0]).expect("valid").added;
    assert_eq!(
        added.iter().map(|added| (added.client.0, added.from, added.to)).collect::<Vec<_>>(),
        [(1, 3, 4), (5, 0, 2), (9, 0, 1)]
    );
}

#[test]
fn accept_holds_back_an_update_that_starts_after_a_clock_gap() {
    let update = Bytes::from_static(&[1, 1, 1, 4, 0x84, 1, 3, 1, b'x', 0]);
    let accepted = accept(&update, Some(&Clocks::new()), usize::MAX).expect("can be read");
    assert_eq!(accepted.missing, [RequiredClock { client: YjsClient(1), clock: 4 }]);
    assert!(accepted.parts.is_empty());
    assert_eq!(accept(&update, None, usize::MAX).expect("can be read").parts, [update]);
}

#[test]
fn small_update_with_too_many_clients_is_split() {
    const CLIENTS: u64 = MAX_UPDATE_CLIENTS as u64 + 1;
    let mut all = Vec::new();
    number(CLIENTS, &mut all);
    (0..CLIENTS).rev().for_each(|client| crate::clients::section(client, &mut all));
    all.push(0);
    assert!(all.len() < UPDATE_PART_BYTES);
    let mut server = Server::default();
    let accepted = accept(&Bytes::from(all), Some(&Clocks::new()), usize::MAX).expect("can be read");
    push(&mut server, &accepted.parts, MAX_UPDATE_BYTES);
    assert!(accepted.parts.len() > 1);
    assert_eq!(server.clocks.len(), CLIENTS as usize);
}

#[test]
fn only_types_beyond_the_nesting_limit_are_omitted() {
    let deepest = MAX_NESTED_TYPES as u64 + 1;
    let accepted = accept(&nested(0, deepest + 100), None, usize::MAX).expect("can be read");
    let clocks: Vec<_> = accepted.left_out.iter().map(|part| (part.clocks.from, part.clocks.to)).collect();
    assert_eq!(clocks, [(deepest, deepest + 1)], "with all that is inside it");
    accepted.parts.iter().for_each(|part| drop(admit(part).expect("admitted")));
}
