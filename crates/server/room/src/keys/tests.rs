use conclave_types::{
    DocumentNumber, DocumentPath, EntryKey, KeySelector, QueueName, Revision, RoomNumber, Timestamp, YjsClient,
};
use proptest::prelude::*;

use super::*;

const KEYS: Keys = Keys { shard: ShardId(2) };

fn uid() -> impl Strategy<Value = RoomUid> {
    (0..16_384u16, any::<u64>()).prop_map(|(slot, number)| RoomUid { slot: Slot(slot), number: RoomNumber(number) })
}

fn due() -> impl Strategy<Value = Due> {
    prop_oneof![
        (prop::sample::select(QueueTimer::ALL.to_vec()), uid(), any::<u32>())
            .prop_map(|(timer, room, queue)| Due::Queue(timer, room, QueueNumber(queue))),
        (uid(), any::<[u8; 16]>()).prop_map(|(room, id)| Due::Session(room, SessionId(id))),
        uid().prop_map(Due::Purge),
        uid().prop_map(Due::Trim),
        uid().prop_map(Due::Entries),
        (uid(), any::<u64>()).prop_map(|(room, id)| Due::Content(room, conclave_types::ContentId(id))),
        (uid(), any::<u32>()).prop_map(|(room, number)| Due::Dropped(room, DocumentNumber(number))),
        any::<Vec<u8>>().prop_map(Due::Request),
        any::<Vec<u8>>().prop_map(Due::Former),
    ]
}

/// Generates short keys from few characters, so that one key is often a prefix of another. The characters include the
/// lowest and the highest that a key may contain.
fn entry_key() -> impl Strategy<Value = EntryKey> {
    "[ aä\u{10ffff}]{1,3}".prop_map(|key| key.parse().unwrap())
}

proptest! {
    #[test]
    fn escaping_round_trips_and_preserves_sort_order(a: Vec<u8>, b: Vec<u8>, tail: Vec<u8>) {
        let (mut left, mut right) = (Vec::new(), Vec::new());
        escape(&a, &mut left);
        escape(&b, &mut right);
        prop_assert_eq!(left.cmp(&right), a.cmp(&b));
        left.extend_from_slice(&tail);
        let mut rest = &left[..];
        prop_assert_eq!(unescape(&mut rest), Some(a));
        prop_assert_eq!(rest, &tail[..]);
    }

    #[test]
    fn timer_keys_round_trip_and_sort_by_deadline(a in (any::<u64>(), due()), b in (any::<u64>(), due())) {
        let key = |(deadline, due): &(u64, Due)| KEYS.due(Timestamp(*deadline), due);
        prop_assert_eq!(KEYS.parse_timer_key(&key(&a)).unwrap(), (Timestamp(a.0), a.1.clone()));
        if a.0 != b.0 {
            prop_assert_eq!(key(&a).cmp(&key(&b)), a.0.cmp(&b.0));
        }
        prop_assert!(KEYS.lowest_timer_key_for_deadline(Timestamp(0)) <= key(&a) && key(&a) < KEYS.timer_index_end_key());
    }

    #[test]
    fn keys_of_a_queues_items_sort_by_item_number_and_lie_in_the_queues_key_range(room in uid(), queue: u32, a: u64, b: u64) {
        let queue = QueueNumber(queue);
        type Make = fn(RoomUid, QueueNumber, u64) -> Vec<u8>;
        let kinds: [Make; 6] = [
            |room, queue, item| KEYS.item(room, queue, item),
            |room, queue, item| KEYS.ready(room, queue, 4, item),
            |room, queue, item| KEYS.in_flight(room, queue, item),
            |room, queue, item| KEYS.acked(room, queue, item),
            |room, queue, item| KEYS.item_delay_end_key(room, queue, item),
            |room, queue, item| KEYS.grouped(room, queue, b"g", item),
        ];
        for make in kinds {
            let (left, right) = (make(room, queue, a), make(room, queue, b));
            prop_assert_eq!(left.cmp(&right), a.cmp(&b));
            prop_assert_eq!(Keys::parse_trailing_number(&left).unwrap(), a);
            let range = Keys::key_range_from_item_onwards(make(room, queue, 0));
            prop_assert!(range.contains(&left));
            prop_assert!(!range.contains(&make(room, QueueNumber(queue.0.wrapping_add(1)), a)));
        }
    }

    #[test]
    fn ready_items_sort_by_priority_first(room in uid(), queue: u32, a in (0..10u8, any::<u64>()), b in (0..10u8, any::<u64>())) {
        let queue = QueueNumber(queue);
        let (left, right) = (KEYS.ready(room, queue, a.0, a.1), KEYS.ready(room, queue, b.0, b.1));
        prop_assert_eq!(left.cmp(&right), b.0.cmp(&a.0).then(a.1.cmp(&b.1)));
        let of_priority = Keys::key_range_from_item_onwards(KEYS.ready(room, queue, a.0, 0));
        prop_assert_eq!(of_priority.contains(&right), a.0 == b.0);
        prop_assert!(KEYS.ready_items_key_range(room, queue).contains(&left));
    }

    #[test]
    fn delay_and_expiry_keys_sort_by_time(room in uid(), queue: u32, a in (any::<u64>(), any::<u64>()), b in (any::<u64>(), any::<u64>())) {
        let queue = QueueNumber(queue);
        type Make = fn(RoomUid, QueueNumber, Timestamp, u64) -> (Vec<u8>, Range<Vec<u8>>);
        let kinds: [Make; 2] = [
            |room, queue, at, item| (KEYS.delayed(room, queue, at, item), KEYS.later_delayed_items_key_range(room, queue, at)),
            |room, queue, at, item| (KEYS.expiry(room, queue, at, item), KEYS.expiry_keys_from_time(room, queue, at)),
        ];
        for make in kinds {
            let ((left, from), (right, _)) =
                (make(room, queue, Timestamp(a.0), a.1), make(room, queue, Timestamp(b.0), b.1));
            prop_assert_eq!(left.cmp(&right), a.cmp(&b));
            prop_assert_eq!(Keys::parse_time_and_item(&left).unwrap(), (Timestamp(a.0), a.1));
            prop_assert_eq!(from.contains(&right), b.0 >= a.0);
        }
    }

    #[test]
    fn message_id_group_and_consumer_key_ranges_cover_only_their_queue(
        room in uid(), queue: u32, other: u32, at: u64, later: u64, text: Vec<u8>, name: String, item: u64,
    ) {
        let (queue, other) = (QueueNumber(queue), QueueNumber(other));
        let forget = KEYS.message_id_expiry_key(room, other, Timestamp(later), &text);
        prop_assert_eq!(KEYS.parse_message_id_expiry_key(&forget).unwrap(), (Timestamp(later), text.clone()));
        let range = KEYS.message_id_expiries_key_range(room, queue, Timestamp(at));
        prop_assert_eq!(range.contains(&forget), queue == other && later >= at);

        let consumer = KEYS.consumer(room, other, &name);
        prop_assert_eq!(KEYS.consumers(room, queue).contains(&consumer), queue == other);
        prop_assert_eq!(KEYS.parse_consumer_name_from_key(&consumer).unwrap(), name);
        let grouped = KEYS.grouped(room, other, &text, item);
        prop_assert_eq!(KEYS.grouped_items_key_range(room, queue).contains(&grouped), queue == other);
    }

    #[test]
    fn group_key_range_contains_only_items_of_that_group(room in uid(), queue: u32, a: Vec<u8>, b: Vec<u8>, item: u64) {
        let queue = QueueNumber(queue);
        let range = Keys::key_range_from_item_onwards(KEYS.grouped(room, queue, &a, 0));
        prop_assert_eq!(range.contains(&KEYS.grouped(room, queue, &b, item)), a == b);
        prop_assert_eq!(KEYS.item_group_key(room, queue, &a) == KEYS.item_group_key(room, queue, &b), a == b);
    }

    #[test]
    fn room_key_range_contains_only_keys_of_that_room(room in uid(), other in uid(), queue: u32, item: u64, id: [u8; 16]) {
        let (session, queue) = (SessionId(id), QueueNumber(queue));
        let range = KEYS.room_data_key_range(room);
        let name: QueueName = "jobs".parse().unwrap();
        let (document, client, revision) = (DocumentNumber(queue.0), YjsClient(item), Revision(item));
        let path: DocumentPath = "a/b".parse().unwrap();
        let entry: EntryKey = "a/b".parse().unwrap();
        let keys = |room| [
            KEYS.state_header(room), KEYS.entry(room, &entry), KEYS.entry_expiry_index_key(room, Timestamp(item), &entry),
            KEYS.entry_change(room, revision), KEYS.large_entry_of_change_key(room, revision),
            KEYS.document_path_index_key(room, &path), KEYS.document_header_key(room, document),
            KEYS.document_clock(room, document, client), KEYS.document_change(room, revision),
            KEYS.document_changes(room), KEYS.deleted_document_marker_key(room, document), KEYS.message_log(room),
            KEYS.document_version(room, document, revision),
            KEYS.message(room, revision), KEYS.commit_summary_key(room), KEYS.commit(room, revision),
            KEYS.room_labels_key(room), KEYS.session(room, session), KEYS.stored_outcomes_key(room, session, item),
            KEYS.queue_directory_key(room, &name), KEYS.queue_header(room, queue), KEYS.item(room, queue, item),
            KEYS.ready(room, queue, 9, item), KEYS.in_flight(room, queue, item), KEYS.acked(room, queue, item),
            KEYS.delayed(room, queue, Timestamp(item), item), KEYS.item_delay_end_key(room, queue, item),
            KEYS.expiry(room, queue, Timestamp(item), item), KEYS.message_id_key(room, queue, &id),
            KEYS.message_id_expiry_key(room, queue, Timestamp(item), &id), KEYS.item_group_key(room, queue, &id),
            KEYS.grouped(room, queue, &id, item), KEYS.consumer(room, queue, "worker"),
        ];
        for key in keys(room) {
            prop_assert!(range.contains(&key));
        }
        prop_assert!(!range.contains(&KEYS.room_header_key(room)));
        for key in keys(other) {
            prop_assert_eq!(range.contains(&key), room == other);
        }
        prop_assert_eq!(KEYS.queue_name_from_key(&KEYS.queue_directory_key(room, &name)).unwrap(), name.clone());
        prop_assert_eq!(KEYS.parse_document_path(&KEYS.document_path_index_key(room, &path)).unwrap(), path.clone());
        let header = KEYS.document_header_key(room, document);
        prop_assert!(KEYS.document_header_key_range(room).contains(&header));
        prop_assert_eq!(KEYS.parse_document_number(&header).unwrap(), document);
    }

    #[test]
    fn keys_of_commits_messages_changes_and_updates_sort_by_revision(room in uid(), number: u32, a: u64, b: u64) {
        let document = DocumentNumber(number);
        type Make = fn(RoomUid, DocumentNumber, Revision) -> (Vec<u8>, Range<Vec<u8>>);
        let kinds: [Make; 5] = [
            |room, _, at| (KEYS.commit(room, at), KEYS.key_range_of_later_commits(room, at)),
            |room, _, at| (KEYS.entry_change(room, at), KEYS.entry_changes_key_range(room, at)),
            |room, _, at| (KEYS.message(room, at), KEYS.message_key_range_after_revision(room, at)),
            |room, _, at| (KEYS.document_change(room, at), KEYS.later_path_changes_key_range(room, at)),
            |room, document, at| (KEYS.update(room, document, at), KEYS.key_range_of_later_updates(room, document, at)),
        ];
        for make in kinds {
            let ((left, after), (right, _)) = (make(room, document, Revision(a)), make(room, document, Revision(b)));
            prop_assert_eq!(left.cmp(&right), a.cmp(&b));
            prop_assert_eq!(after.contains(&right), b > a);
            prop_assert_eq!(Keys::parse_trailing_revision(&left).unwrap(), Revision(a));
        }
    }

    #[test]
    fn entries_round_trip_and_sort_by_key(room in uid(), a in entry_key(), b in entry_key()) {
        prop_assert_eq!(KEYS.entry(room, &a).cmp(&KEYS.entry(room, &b)), a.cmp(&b));
        prop_assert_eq!(KEYS.parse_entry_key_from_storage_key(&KEYS.entry(room, &a)), Ok(a));
    }

    #[test]
    fn entry_range_contains_exactly_the_selected_keys_after_the_given_key(
        room in uid(), key in entry_key(), selected in entry_key(), after in prop::option::of(entry_key()),
    ) {
        let prefixes = ["", selected.as_str()].map(|prefix| KeySelector::Prefix(prefix.parse().unwrap()));
        for selector in prefixes.into_iter().chain([KeySelector::Key(selected)]) {
            let range = KEYS.entries(room, &selector, after.as_ref());
            let is_expected = selector.matches(&key) && after.as_ref() < Some(&key);
            prop_assert_eq!(range.contains(&KEYS.entry(room, &key)), is_expected);
            prop_assert!(KEYS.state_header(room) < range.start && range.start <= range.end);
            prop_assert!(range.end <= KEYS.later_entry_expiries_key_range(room, Timestamp(0)).start);
        }
    }

    #[test]
    fn entry_expiries_round_trip_and_sort_by_time_and_then_key(
        room in uid(), times: [u64; 2], a in entry_key(), b in entry_key(),
    ) {
        let [time, other_time] = times.map(Timestamp);
        let left = KEYS.entry_expiry_index_key(room, time, &a);
        for other_time in [time, other_time] {
            let right = KEYS.entry_expiry_index_key(room, other_time, &b);
            prop_assert_eq!(left.cmp(&right), (time, &a).cmp(&(other_time, &b)));
            prop_assert_eq!(KEYS.later_entry_expiries_key_range(room, time).contains(&right), other_time >= time);
        }
        prop_assert_eq!(KEYS.parse_entry_expiry_key(&left), Ok((time, a)));
    }

    #[test]
    fn local_key_range_contains_only_keys_of_that_document(room in uid(), number: u32, other: u32, index: u32, at: u64) {
        let (document, other) = (DocumentNumber(number), DocumentNumber(other));
        let range = KEYS.local_document_key_prefix(room, document)..KEYS.end_of_local_document_keys(room, document);
        let keys = |document| [
            KEYS.local_header(room, document), KEYS.compacted_document_chunk_key(room, document, index),
            KEYS.update(room, document, Revision(at)), KEYS.archive_chunk_key(room, document, Revision(at), index),
        ];
        for key in keys(other) {
            prop_assert_eq!(range.contains(&key), document == other);
            prop_assert!(KEYS.all_replica_local_keys().contains(&key));
            prop_assert!(!KEYS.room_data_key_range(room).contains(&key));
            prop_assert_eq!(KEYS.parse_replica_local_key(&key).unwrap(), (room, other));
        }
        let [header, chunk, update, past] = keys(document);
        let chunks = KEYS.compacted_document_chunk_key_range(room, document, 0);
        prop_assert!(chunks.contains(&chunk) && !chunks.contains(&header) && !chunks.contains(&update));
        prop_assert!(!KEYS.key_range_of_later_updates(room, document, Revision(0)).contains(&past));
        let versions = KEYS.document_versions(room, document);
        prop_assert_eq!(versions.contains(&KEYS.document_version(room, other, Revision(at))), document == other);
        prop_assert_eq!(KEYS.compacted_document_chunk_key_range(room, document, 1).contains(&chunk), index > 0);
        let clocks = KEYS.document_clocks(room, document);
        let clock = KEYS.document_clock(room, other, YjsClient(at));
        prop_assert_eq!(clocks.contains(&clock), document == other);
        prop_assert_eq!(Keys::parse_yjs_client_id_from_clock_key(&clock).unwrap(), YjsClient(at));
    }

    #[test]
    fn key_range_for_removed_documents_excludes_keys_of_other_rooms_and_paths(rooms: [bool; 2], paths: [bool; 2], a: u64, b: u64) {
        let name = |is_longer: bool| if is_longer { "aa" } else { "a" };
        let names = |is_longer| Keys::removed_documents_key_prefix(Slot(1), &"p".parse().unwrap(), &name(is_longer).parse().unwrap());
        let range = KEYS.removed_documents_key_range(&names(rooms[0]), &name(paths[0]).parse().unwrap(), a);
        let former = KEYS.removed_document_client_ids_key(&names(rooms[1]), &name(paths[1]).parse().unwrap(), b);
        prop_assert_eq!(range.contains(&former), rooms[0] == rooms[1] && paths[0] == paths[1] && b >= a);
        let range = KEYS.document_removal_key_range(&names(rooms[0]), a);
        let departure = KEYS.departure(&names(rooms[1]), b);
        prop_assert_eq!(range.contains(&departure), rooms[0] == rooms[1] && b >= a);
        prop_assert!(!range.contains(&KEYS.departures(&names(rooms[1]))));
        prop_assert_eq!((Keys::parse_trailing_number(&former), Keys::parse_trailing_number(&departure)), (Ok(b), Ok(b)));
    }

    #[test]
    fn scan_range_after_a_revision_contains_exactly_the_archive_keys_of_later_versions(room in uid(), number: u32, a: u64, b: u64, index: u32) {
        let (document, a, b) = (DocumentNumber(number), Revision(a), Revision(b));
        let chunk = KEYS.archive_chunk_key(room, document, a, index);
        prop_assert_eq!(Keys::parse_archive_revision(&chunk).unwrap(), a);
        prop_assert_eq!(KEYS.past(room, document, b).contains(&chunk), a == b);
        prop_assert_eq!(KEYS.archive_key_range_after_revision(room, document, b).contains(&chunk), a > b);
        prop_assert_eq!(chunk.cmp(&KEYS.archive_chunk_key(room, document, b, index)), a.cmp(&b));
    }

    #[test]
    fn parsing_arbitrary_keys_never_panics(key: Vec<u8>) {
        for class in 1..7 {
            let key = [&[0, 3, class][..], &key].concat();
            let _ = (KEYS.parse_timer_key(&key), KEYS.parse_room_directory_key(&key), KEYS.split_room_data_key(&key));
            let _ = (KEYS.parse_replica_local_key(&key), KEYS.parse_document_path(&key), KEYS.parse_document_number(&key));
            let _ = (KEYS.parse_message_id_expiry_key(&key), KEYS.parse_consumer_name_from_key(&key), Keys::parse_time_and_item(&key));
            let _ = (KEYS.parse_entry_key_from_storage_key(&key), KEYS.parse_entry_expiry_key(&key));
        }
        let _ = (KEYS.parse_timer_key(&key), KEYS.parse_replica_local_key(&key), Keys::parse_yjs_client_id_from_clock_key(&key), Keys::parse_trailing_revision(&key));
    }
}

#[test]
fn key_encoding_is_stable() {
    let room = RoomUid { slot: Slot(0x0102), number: RoomNumber(7) };
    let (project, name) = ("p".parse().unwrap(), "r".parse().unwrap());
    assert_eq!(KEYS.shard(), [0, 3, 4]);
    assert_eq!(KEYS.directory(room.slot, &project, &name), [0, 3, 1, 1, 2, b'p', 0, 0, b'r', 0, 0]);
    assert_eq!(
        KEYS.parse_room_directory_key(&KEYS.directory(room.slot, &project, &name)),
        Ok((room.slot, project, name))
    );
    assert_eq!(KEYS.room_header_key(room), [0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 0]);
    assert_eq!(
        KEYS.ready(room, QueueNumber(5), 2, 6),
        [0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 0x32, 0, 0, 0, 5, 7, 0, 0, 0, 0, 0, 0, 0, 6]
    );
    assert_eq!(
        KEYS.due(Timestamp(8), &Due::Queue(QueueTimer::Leases, room, QueueNumber(5))),
        [0, 3, 3, 0, 0, 0, 0, 0, 0, 0, 8, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 1, 0, 0, 0, 5]
    );
    assert_eq!(KEYS.request(b"x"), [0, 3, 5, b'x']);
    let names = Keys::removed_documents_key_prefix(room.slot, &"p".parse().unwrap(), &"r".parse().unwrap());
    let former = KEYS.removed_document_client_ids_key(&names, &"d".parse().unwrap(), 6);
    assert_eq!(former, b"\x00\x03\x07\x01\x02p\x00\x00r\x00\x00d\x00\x00\x00\x00\x00\x00\x00\x00\x00\x06");
    assert_eq!(KEYS.departures(&names), b"\x00\x03\x08\x01\x02p\x00\x00r\x00\x00");
    assert_eq!(KEYS.departure(&names, 6), [&KEYS.departures(&names)[..], &[0, 0, 0, 0, 0, 0, 0, 6]].concat());

    let of_queue = |tag, rest: &[u8]| [&[0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, tag, 0, 0, 0, 5][..], rest].concat();
    let (queue, time) = (QueueNumber(5), Timestamp(8));
    let (of_item, of_time) = ([0, 0, 0, 0, 0, 0, 0, 6], [0, 0, 0, 0, 0, 0, 0, 8]);
    assert_eq!(KEYS.queue_header(room, queue), of_queue(0x30, &[]));
    assert_eq!(KEYS.item(room, queue, 6), of_queue(0x31, &of_item));
    assert_eq!(KEYS.item_delay_end_key(room, queue, 6), of_queue(0x33, &of_item));
    assert_eq!(KEYS.in_flight(room, queue, 6), of_queue(0x34, &of_item));
    assert_eq!(KEYS.delayed(room, queue, time, 6), of_queue(0x35, &[of_time, of_item].concat()));
    assert_eq!(KEYS.message_id_key(room, queue, b"m"), of_queue(0x36, b"m\x00\x00"));
    assert_eq!(
        KEYS.message_id_expiry_key(room, queue, time, b"m"),
        of_queue(0x37, &[&of_time[..], b"m\x00\x00"].concat())
    );
    assert_eq!(KEYS.expiry(room, queue, time, 6), of_queue(0x38, &[of_time, of_item].concat()));
    assert_eq!(KEYS.grouped(room, queue, b"g", 6), of_queue(0x39, &[&b"g\x00\x00"[..], &of_item].concat()));
    assert_eq!(KEYS.item_group_key(room, queue, b"g"), of_queue(0x3a, b"g\x00\x00"));
    assert_eq!(KEYS.acked(room, queue, 6), of_queue(0x3b, &of_item));
    assert_eq!(KEYS.consumer(room, queue, "c"), of_queue(0x3d, b"c\x00\x00"));

    let document = DocumentNumber(5);
    let of_room = |rest: &[u8]| [&[0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7][..], rest].concat();
    let path = "a/b".parse().unwrap();
    assert_eq!(KEYS.document_header_key(room, document), of_room(&[0x20, 0, 0, 0, 5]));
    let clock = KEYS.document_clock(room, document, YjsClient(6));
    assert_eq!(clock, of_room(&[0x23, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6]));
    let version = KEYS.document_version(room, document, Revision(6));
    assert_eq!(version, of_room(&[0x21, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6]));
    assert_eq!(KEYS.document_path_index_key(room, &path), of_room(b"\x25a/b\x00\x00"));
    assert_eq!(KEYS.document_change(room, Revision(6)), of_room(&[0x26, 0, 0, 0, 0, 0, 0, 0, 6]));
    assert_eq!(KEYS.document_changes(room), of_room(&[0x27]));
    assert_eq!(KEYS.deleted_document_marker_key(room, document), of_room(&[0x28, 0, 0, 0, 5]));
    assert_eq!(KEYS.message_log(room), of_room(&[0x40]));
    assert_eq!(KEYS.message(room, Revision(6)), of_room(&[0x41, 0, 0, 0, 0, 0, 0, 0, 6]));
    let local = |rest: &[u8]| [&[0, 3, 6, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 5][..], rest].concat();
    assert_eq!(KEYS.local_header(room, document), local(&[0]));
    assert_eq!(KEYS.compacted_document_chunk_key(room, document, 6), local(&[1, 0, 0, 0, 6]));
    assert_eq!(KEYS.update(room, document, Revision(6)), local(&[2, 0, 0, 0, 0, 0, 0, 0, 6]));
    assert_eq!(KEYS.archive_chunk_key(room, document, Revision(6), 7), local(&[3, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0, 7]));
    let at =
        |kind, rest: &[u8]| [&[0, 3, 3, 0, 0, 0, 0, 0, 0, 0, 8, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, kind][..], rest].concat();
    for (timer, kind) in QueueTimer::ALL.into_iter().zip([1, 2, 8, 9, 10]) {
        assert_eq!(KEYS.due(Timestamp(8), &Due::Queue(timer, room, queue)), at(kind, &[0, 0, 0, 5]));
    }
    assert_eq!(KEYS.due(Timestamp(8), &Due::Trim(room)), at(6, &[]));
    assert_eq!(KEYS.due(Timestamp(8), &Due::Dropped(room, document)), at(7, &[0, 0, 0, 5]));
}

#[test]
fn encoding_of_state_keys_is_stable() {
    let room = RoomUid { slot: Slot(0x0102), number: RoomNumber(7) };
    let of_room = |rest: &[u8]| [&[0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7][..], rest].concat();
    let key = "a/b".parse().unwrap();
    assert_eq!(KEYS.state_header(room), of_room(&[0x50]));
    assert_eq!(KEYS.entry(room, &key), of_room(b"\x51a/b"));
    assert_eq!(
        KEYS.entry_expiry_index_key(room, Timestamp(8), &key),
        of_room(b"\x52\x00\x00\x00\x00\x00\x00\x00\x08a/b")
    );
    assert_eq!(KEYS.entry_change(room, Revision(6)), of_room(&[0x53, 0, 0, 0, 0, 0, 0, 0, 6]));
    assert_eq!(KEYS.large_entry_of_change_key(room, Revision(6)), of_room(&[0x54, 0, 0, 0, 0, 0, 0, 0, 6]));
    assert_eq!(
        KEYS.due(Timestamp(8), &Due::Entries(room)),
        [0, 3, 3, 0, 0, 0, 0, 0, 0, 0, 8, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7, 12]
    );
}

#[test]
fn encoding_of_commit_keys_is_stable() {
    let room = RoomUid { slot: Slot(0x0102), number: RoomNumber(7) };
    let of_room = |rest: &[u8]| [&[0, 3, 2, 1, 2, 0, 0, 0, 0, 0, 0, 0, 7][..], rest].concat();
    assert_eq!(KEYS.commit_summary_key(room), of_room(&[0x03]));
    assert_eq!(KEYS.commit(room, Revision(6)), of_room(&[0x04, 0, 0, 0, 0, 0, 0, 0, 6]));
}

#[test]
fn layout_of_the_keys_for_secrets_and_room_keys_is_stable() {
    let room = RoomUid { slot: Slot(5), number: RoomNumber(6) };
    let (name, number) = ("a/b".parse().unwrap(), conclave_types::RoomKeyNumber(258));
    let rows: [(Vec<u8>, &[u8]); 6] = [
        (KEYS.secret_count_key(room), b"\x70"),
        (KEYS.secret_description_key(room, &name), b"\x71a/b"),
        (KEYS.secret_value_key(room, &name), b"\x72a/b"),
        (KEYS.key_of_room_key_counts(room), b"\x80"),
        (KEYS.room_key(room, number), b"\x81\0\0\x01\x02"),
        (KEYS.room_key_scopes_storage_key(room, number), b"\x82\0\0\x01\x02"),
    ];
    for (key, end) in rows {
        assert_eq!(key, [&[0, 3, 2, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6], end].concat());
    }
}
