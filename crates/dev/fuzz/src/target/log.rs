//! Fuzzes log entry decoding. Any bytes must either fail to decode, or give commands that survive a round trip.

use bytes::Bytes;
use conclave_room::operation::{
    AddToEntry, Commit, DeleteEntry, DeleteRoom, PushUpdate, PutEntry, SendItems, UpdateRoom,
};
use conclave_room::{
    Command, CommitCondition, EntryCondition, EntryWrite, ItemOptions, Operation, Origin, SessionFrame,
};
use conclave_room_wire::log::{decode_batch, encode_batch};
use conclave_types::limits::SLOTS;
use conclave_types::{
    AddedClocks, AttachmentNumber, DeliveryId, RequiredClock, Revision, RoomNumber, RoomUid, Sequence, SessionId, Slot,
    Timestamp, UpdateClocks, YjsClient,
};

use super::{Outcome, Target};
use crate::input::Input;
use crate::random::Random;

pub struct Entries;

impl Target for Entries {
    fn seeds(&self) -> Vec<Input> {
        let mut random = Random::new(0);
        (0..40).map(|_| self.make(&mut random)).collect()
    }

    fn make(&self, random: &mut Random) -> Input {
        let mut commands: Vec<Command> = Vec::new();
        for _ in 0..random.below(5) {
            // Sometimes repeat the previous command. A log entry has a shorter encoding for fields that repeat, and
            // this exercises it.
            let command = match commands.last() {
                Some(last) if random.true_once_in_n_times(3) => last.clone(),
                _ => Command { origin: origin(random), operation: operation(random) },
            };
            commands.push(command);
        }
        Input::of(encode_batch(Timestamp(random.number() >> 20), &commands))
    }

    fn run(&self, input: &Input) -> Outcome {
        let entry = Bytes::copy_from_slice(input.first());
        let Ok((stamp, commands)) = decode_batch(entry) else { return Outcome::Refused };
        let again = encode_batch(stamp, &commands);
        assert_eq!(decode_batch(again), Ok((stamp, commands)), "written again it is another entry");
        Outcome::Passed
    }
}

fn room(random: &mut Random) -> RoomUid {
    let slot = Slot(random.below(usize::from(SLOTS)) as u16);
    RoomUid { slot, number: RoomNumber(random.below(300) as u64) }
}

fn origin(random: &mut Random) -> Origin {
    let participant = "ada".parse().expect("a name");
    match random.below(4) {
        0 => Origin::Host,
        1 => Origin::Call { participant },
        2 => Origin::Request {
            project: "p".parse().expect("a name"),
            participant,
            request_id: Bytes::from_static(b"once"),
        },
        _ => Origin::Session(SessionFrame {
            room: room(random),
            session: SessionId([random.byte(); 16]),
            attachment: AttachmentNumber(random.below(3) as u64),
            owner: participant,
            sequence: Sequence(random.below(1_000) as u64),
            acknowledged: Sequence(random.below(1_000) as u64),
        }),
    }
}

fn operation(random: &mut Random) -> Operation {
    let room = room(random);
    if random.true_once_in_n_times(6) { commit(random, room) } else { single_operation(random, room) }
}

fn commit(random: &mut Random, room: RoomUid) -> Operation {
    let digest = Bytes::from(vec![random.byte(); random.below(2) * 16]);
    let conditions = (0..random.below(4)).map(|_| commit_condition(random)).collect();
    let writes = (0..random.below(6)).map(|_| single_operation(random, room)).filter(Commit::allows).collect();
    Commit { room, digest, conditions, writes }.into()
}

fn commit_condition(random: &mut Random) -> CommitCondition {
    let number = random.below(1_000) as u64;
    let revision = Revision(number);
    match random.below(5) {
        0 => CommitCondition::Entry { key: "game/phase".parse().expect("a key"), revision },
        1 => CommitCondition::Unchanged { prefix: "game/".parse().expect("a prefix"), since: revision },
        2 => CommitCondition::Delivery {
            queue: "q".parse().expect("a name"),
            delivery: DeliveryId { item: number, attempt: 1 },
        },
        3 => CommitCondition::Document { path: "notes/day".parse().expect("a path"), revision },
        _ => CommitCondition::Etag(number),
    }
}

fn single_operation(random: &mut Random, room: RoomUid) -> Operation {
    match random.below(5) {
        0 => Operation::PushUpdate(PushUpdate {
            room,
            path: "notes/day".parse().expect("a path"),
            create: random.true_once_in_n_times(2),
            author: "ada".parse().expect("a name"),
            clocks: UpdateClocks {
                added: vec![AddedClocks { client: YjsClient(7), from: 3, to: 300 }],
                required: vec![RequiredClock { client: YjsClient(9), clock: 1 }],
                deletes: random.true_once_in_n_times(2),
            },
            update: Bytes::from_static(&[1, 1, 7, 3, 0, 1, 0]),
        }),
        1 => Operation::SendItems(SendItems {
            room,
            queue: "q".parse().expect("a name"),
            create: random.true_once_in_n_times(2),
            sender: "ada".parse().expect("a name"),
            items: (0..random.below(4)).map(|at| Bytes::from(vec![at as u8; at])).collect(),
            options: vec![(1, ItemOptions::default())],
        }),
        2 => Operation::UpdateRoom(UpdateRoom {
            room,
            metadata: Some([("key".to_owned(), "value".to_owned())].into()),
            annotations: None,
            retention: None,
            expected_etag: random.true_once_in_n_times(2).then_some(300),
        }),
        3 => random_state_entry_operation(random, room),
        _ => Operation::DeleteRoom(DeleteRoom::erasing(room)),
    }
}

fn random_state_entry_operation(random: &mut Random, room: RoomUid) -> Operation {
    let revision = Revision(random.below(1_000) as u64);
    let condition = match random.below(5) {
        0 => None,
        1 => Some(EntryCondition::Absent),
        2 => Some(EntryCondition::Present),
        3 => Some(EntryCondition::Revision(revision)),
        _ => Some(EntryCondition::Unchanged { prefix: "game/".parse().expect("a prefix"), since: revision }),
    };
    let write = EntryWrite {
        room,
        key: "game/phase".parse().expect("a key"),
        writer: "ada".parse().expect("a name"),
        condition,
        return_previous: random.true_once_in_n_times(2),
    };
    let ttl_ms = random.true_once_in_n_times(2).then_some(30_000);
    let headers = [("key".to_owned(), "value".to_owned())].into();
    match random.below(3) {
        0 => PutEntry { write, value: Bytes::from_static(b"lobby"), headers, ttl_ms, keeps_expiry: false }.into(),
        1 => AddToEntry { write, delta: random.number().cast_signed(), ttl_ms }.into(),
        _ => DeleteEntry { write }.into(),
    }
}
