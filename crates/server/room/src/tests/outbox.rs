//! Tests of the outbox and of system rooms.

use conclave_types::system::{MAX_ROOM_OUTBOX_EVENTS, SUBMISSION_KEY};

use super::harness::*;
use crate::codec::Record;
use crate::keys::Keys;
use crate::operation::UpdateOutbox;
use crate::{Effect, EntryCondition, Operation, OutboxHeader, OutboxRoom, PresenceChange, read};

fn handled(handled: u64) -> Operation {
    UpdateOutbox { handled, presence: Vec::new() }.into()
}

fn followed_shard(room: &str) -> Shard {
    let mut shard = Shard::new();
    shard.run(handled(0));
    shard.run(create_room(room));
    shard
}

fn outbox(shard: &Shard) -> OutboxHeader {
    read::outbox_header(&shard.tables, SHARD).unwrap()
}

/// Returns the type and the values of each stored event.
fn events(shard: &Shard) -> Vec<String> {
    let events =
        (0..=outbox(shard).last).filter_map(|number| read::outbox_event(&shard.tables, SHARD, number).unwrap());
    events.map(|event| event.data.into_values().fold(event.kind, |text, value| format!("{text} {value}"))).collect()
}

#[test]
fn shard_that_no_worker_follows_stores_no_notification() {
    assert_eq!(outbox(&Shard::with_room()), OutboxHeader::default());
}

#[test]
fn events_outlive_their_room_and_leave_nothing_once_handled() {
    let mut shard = followed_shard("room");
    shard.run(delete_room());
    shard.advance();
    assert_eq!(events(&shard), ["room.created", "room.deleted"]);
    for number in [1, 1, 0] {
        shard.run(handled(number));
        assert_eq!(events(&shard), ["room.deleted"]);
        assert_eq!(read::outbox_room(&shard.tables, SHARD, ROOM).unwrap().name.as_str(), "room");
    }
    shard.run(handled(u64::MAX));
    let prefix = Keys::new(SHARD).outbox_header();
    assert_eq!(shard.tables.dump().keys().filter(|key| key.starts_with(&prefix)).count(), 1);
    assert_eq!(outbox(&shard).handled, 2);
}

#[test]
fn dead_letter_is_reported_in_the_same_entry_and_wakes_workers() {
    let mut shard = followed_shard("room");
    shard.run(handled(1));
    shard.run(send(&["a"]));
    shard.lease(1);
    assert!(shard.entry(vec![reject(&[(1, 1)]).into()]).effects.contains(&Effect::OutboxReady));
    let data = read::outbox_event(&shard.tables, SHARD, 2).unwrap().unwrap().data;
    assert_eq!([&data["queue"], &data["item"], &data["reason"]], [queue().as_str(), "1", "rejected"]);
}

#[test]
fn only_an_accepted_put_in_a_system_room_is_a_submission() {
    for (room, expected) in [("room", "room.created"), ("_system-runs", "submitted job")] {
        let mut shard = followed_shard(room);
        shard.run(put_entry("other", "record"));
        shard.run(put_entry(SUBMISSION_KEY, "job"));
        shard.run(with_entry_condition(EntryCondition::Absent, put_entry(SUBMISSION_KEY, "refused")));
        assert_eq!(events(&shard), [expected]);
    }
}

#[test]
fn room_at_its_limit_drops_notifications_and_other_rooms_do_not() {
    let mut shard = followed_shard("room");
    let full = OutboxRoom { events: MAX_ROOM_OUTBOX_EVENTS, ..read::outbox_room(&shard.tables, SHARD, ROOM).unwrap() };
    shard.tables.write(vec![(Keys::new(SHARD).outbox_room(ROOM), Some(full.encode()))]);
    shard.run(delete_room());
    shard.run(create_room("other"));
    assert_eq!(events(&shard), ["room.created", "room.created"]);
    assert_eq!(outbox(&shard).dropped, 1);
}

#[test]
fn presence_is_reported_only_while_the_room_exists() {
    let mut shard = followed_shard("room");
    let (participant, identity) = ("ada#1".parse().unwrap(), "ada".parse().unwrap());
    let change = PresenceChange { room: ROOM, participant, identity, role: "user".into(), joined: true };
    let update = Operation::from(UpdateOutbox { handled: 1, presence: vec![change] });
    shard.run(update.clone());
    shard.run(delete_room());
    shard.run(update);
    assert_eq!(events(&shard), ["participant.joined ada ada#1 user", "room.deleted"]);
}

#[test]
fn list_of_rooms_omits_system_rooms() {
    let mut shard = Shard::with_room();
    shard.run(create_room("_system-runs"));
    let room = read::room(&shard.tables, SHARD, ROOM).unwrap().unwrap();
    let slots: Vec<_> = (0..conclave_types::limits::SLOTS).map(conclave_types::Slot).collect();
    assert_eq!(read::list_rooms(&shard.tables, SHARD, &room.project, &slots, None, 10).unwrap(), [room]);
}
