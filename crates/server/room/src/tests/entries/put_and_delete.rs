//! Tests puts and deletes: the stored fields, versions, revisions, and the changes that watchers get.

use conclave_types::{Revision, RoomNumber, RoomUid, Timestamp};

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::tests::rooms::set_room;
use crate::{Change, ChangeKind, Entry, EntryChange, Outcome, StateHeader};

#[test]
fn new_room_has_no_state_entries_and_a_default_state_header() {
    let shard = Shard::with_room();
    assert_eq!(shard.get_entry("a"), None);
    assert_eq!(shard.entry_keys(""), [""; 0]);
    assert_eq!(shard.kept_changes(), [""; 0]);
    assert_eq!(shard.state_header(), StateHeader::default());
}

#[test]
fn first_put_creates_version_1_with_its_writer_and_time() {
    let mut shard = Shard::with_room();
    shard.wait(5);
    assert_eq!(shard.run(with_entry_header("type", "text", put_entry("phase", "lobby"))), outcome_of_entry_put(2));
    let expected = Entry {
        value: "lobby".into(),
        headers: [("type".to_owned(), "text".to_owned())].into(),
        revision: Revision(2),
        create_revision: Revision(2),
        version: 1,
        writer: "ann".parse().unwrap(),
        update_time: Timestamp(START + 5),
        expire_time: None,
    };
    assert_eq!(shard.get_entry("phase"), Some(expected));
    assert_eq!(shard.next_due(), None);
    audit(&shard.tables);
}

#[test]
fn second_put_replaces_value_headers_and_expiry_but_keeps_the_create_revision() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(MINUTE, with_entry_header("type", "text", put_entry("phase", "lobby"))));
    shard.wait(5);
    assert_eq!(shard.run(written_by("bob", put_entry("phase", "play"))), outcome_of_entry_put(3));
    let expected = Entry {
        value: "play".into(),
        headers: Default::default(),
        revision: Revision(3),
        create_revision: Revision(2),
        version: 2,
        writer: "bob".parse().unwrap(),
        update_time: Timestamp(START + 5),
        expire_time: None,
    };
    assert_eq!(shard.get_entry("phase"), Some(expected));
    audit(&shard.tables);
}

#[test]
fn empty_and_binary_values_are_read_back_unchanged() {
    let mut shard = Shard::with_room();
    for value in [&b""[..], b"\x00", b"\xff\x00\xfe"] {
        shard.run(put_entry("a", value));
        assert_eq!(shard.get_entry("a").unwrap().value, value);
    }
}

#[test]
fn put_of_the_same_value_is_a_new_change() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a", "x"));
    assert_eq!(shard.run(put_entry("a", "x")), outcome_of_entry_put(3));
    assert_eq!(shard.kept_changes(), ["2 written a", "3 written a"]);
}

#[test]
fn state_writes_posts_and_sends_in_one_log_entry_get_consecutive_revisions() {
    let mut shard = Shard::with_room();
    let operations = [put_entry("a", "1"), post("m"), add_to_entry("a", 1), send(&["x"]), delete_entry("a")];
    let outcomes = shard.entry(operations.map(Into::into).into()).outcomes;
    let posted = Outcome::Posted { revision: Revision(3) };
    assert_eq!(
        outcomes,
        [outcome_of_entry_put(2), posted, entry_added_outcome(4, 2), sent(1, 5), entry_deleted_outcome(6)]
    );
    assert_eq!(shard.kept_changes(), ["2 written a", "4 written a", "6 deleted a"]);
    audit(&shard.tables);
}

#[test]
fn entry_created_again_after_a_delete_has_version_1_and_a_higher_revision() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a", "x"));
    shard.run(put_entry("a", "y"));
    assert_eq!(shard.run(delete_entry("a")), entry_deleted_outcome(4));
    assert_eq!(shard.get_entry("a"), None);
    shard.run(put_entry("a", "z"));
    let entry = shard.get_entry("a").unwrap();
    assert_eq!((entry.version, entry.create_revision, entry.revision), (1, Revision(5), Revision(5)));
}

#[test]
fn delete_of_an_absent_entry_succeeds_and_changes_nothing() {
    let mut shard = Shard::with_room();
    shard.run(put_entry("a/b", "x"));
    let before = shard.tables.dump();
    let applied = shard.entry(vec![with_return_previous_flag(delete_entry("a")).into()]);
    assert_eq!(applied.outcomes, [nothing_deleted(2)]);
    assert_eq!(applied.effects, []);
    assert_eq!(shard.tables.dump(), before);
}

#[test]
fn write_that_asks_for_the_previous_entry_gets_it() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(with_return_previous_flag(put_entry("a", "1"))), outcome_of_entry_put(2));

    let previous = shard.get_entry("a").map(Box::new);
    let outcome = shard.run(with_return_previous_flag(put_entry("a", "2")));
    assert_eq!(outcome, Outcome::EntryPut { revision: Revision(3), previous });

    let previous = shard.get_entry("a").map(Box::new);
    let outcome = shard.run(with_return_previous_flag(add_to_entry("a", 1)));
    assert_eq!(outcome, Outcome::EntryAdded { revision: Revision(4), sum: 3, previous });

    let previous = shard.get_entry("a").map(Box::new);
    let outcome = shard.run(with_return_previous_flag(delete_entry("a")));
    assert_eq!(outcome, Outcome::EntryDeleted { revision: Revision(5), deleted: true, previous });
}

/// If a change event names a session as its origin, the host does not send the event to that session. A session must
/// receive its own changes of key-value entries, so the events for those changes name no session.
#[test]
fn change_event_of_a_write_in_a_session_names_the_participant_but_not_the_session() {
    let mut shard = Shard::with_room();
    let by_ann = |revision, change| Change {
        commit_revision: Revision(0),
        room: ROOM,
        revision: Revision(revision),
        time: Timestamp(START),
        participant: Some("ann".parse().unwrap()),
        session: None,
        kind: ChangeKind::EntryChanged { key: entry_key("a"), change },
    };
    let effects = shard.entry(vec![frame(1, 0, put_entry("a", "x"))]).effects;
    let written = EntryChange::Written(Box::new(shard.get_entry("a").unwrap()));
    assert_eq!(changes(effects), [by_ann(2, written)]);
    let effects = shard.entry(vec![frame(2, 1, delete_entry("a"))]).effects;
    assert_eq!(changes(effects), [by_ann(3, EntryChange::Deleted)]);
}

#[test]
fn write_in_another_room_does_not_change_the_entry_with_the_same_key() {
    let mut shard = Shard::with_room();
    shard.run(create_room("other"));
    shard.run(put_entry("a", "mine"));
    for (mut operation, outcome) in
        [(put_entry("a", "theirs"), outcome_of_entry_put(2)), (delete_entry("a"), entry_deleted_outcome(3))]
    {
        set_room(&mut operation, RoomUid { slot: SLOT, number: RoomNumber(2) });
        assert_eq!(shard.run(operation), outcome);
        assert_eq!(shard.entry_value("a").as_deref(), Some("mine"));
    }
    assert_eq!(shard.kept_changes(), ["2 written a"]);
}
