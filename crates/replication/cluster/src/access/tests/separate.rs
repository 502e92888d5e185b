//! Tests access from feature level 5 on, where each project has its own space, and a change costs only its own size.

use conclave_proto::internal::v1::{AccessChange, RoomRevocationRecord};
use conclave_storage::{Engine, EngineView, Family, KeyRange, MemoryEngine, WriteBatch};
use conclave_types::limits::MAX_REVOCATION_BYTES;
use proptest::prelude::*;
use prost::Message;

use super::*;

fn table() -> ClusterTable {
    ClusterTable { feature_level: SEPARATE_ACCESS_LEVEL, ..founded() }
}

fn with_leavers(count: usize, name_bytes: usize) -> ClusterTable {
    let name = |number: usize| format!("{number:08}{}", "x".repeat(name_bytes - 8));
    let names = (0..count).map(|number| (Revocation::Participant(name(number)), Timestamp(0)));
    let mut table = table();
    table.access.projects.insert(demo(), with_revocations(names));
    table
}

fn in_room(participant: &str, room: &str) -> RoomRevocationRecord {
    RoomRevocationRecord { participant: participant.into(), room: room.into(), revoked_ms: NOW }
}

#[test]
fn revocation_beside_100_000_others_sends_and_writes_what_the_first_did() {
    let cost = |earlier| {
        let before = with_leavers(earlier, 8);
        let table = after(&before, NOW, Change::RevokeParticipant("eve".into()));
        let mut writes = WriteBatch::new();
        table.store(Some(&before), &mut writes);
        (table.change_since(&before).encoded_len(), writes.len())
    };
    assert_eq!(cost(100_000), cost(1));
    assert!(cost(1).0 < 50, "{:?}", cost(1));
}

#[test]
fn participant_is_revoked_in_any_number_of_rooms() {
    let revoke = |table, room: usize| after(&table, NOW, Change::RevokeInRoom(in_room("eve", &format!("r{room}"))));
    assert_eq!((0..300).fold(table(), revoke).access.of(&demo()).revocations.rooms_of("eve", "r1").count(), 111);
}

#[test]
fn full_project_can_still_revoke_keys_and_takes_no_space_from_another() {
    let other: ProjectId = "other".parse().unwrap();
    let mut table = after(&table(), NOW, Change::CreateKey(key("a")));
    let revocations = with_leavers(32, MAX_REVOCATION_BYTES / 32).access.of(&demo()).revocations.clone();
    table.access.set(&demo(), ProjectAccess { revocations, ..table.access.of(&demo()).clone() });
    let full = AccessRefusal::Full { what: "bytes of revocations in the project", limit: MAX_REVOCATION_BYTES };
    assert_eq!(refusal(&table, token(NOW + 1)), full.into());
    table = after(&table, NOW, end("a", NOW, None));
    table.projects.insert(other.clone());
    let large_key = ApiKeyRecord { display_name: "x".repeat(MAX_ACCESS_BYTES), ..key("b") };
    for change in [token(NOW + 1), Change::CreateKey(large_key)] {
        let change = ChangeAccess { project: other.clone(), now: Timestamp(NOW), change };
        table = changed(Some(&table), &MetaCommand::ChangeAccess(Box::new(change)));
    }
}

fn any_command() -> impl Strategy<Value = MetaCommand> {
    let change = (0..14, 0..3_u8, 0..3_u64).prop_map(|(kind, number, days)| {
        let (name, id) = (format!("n{number}"), Bytes::from(vec![number; 16]));
        let change = match kind {
            0 => Change::RevokeParticipant(name),
            1 => Change::RestoreParticipant(name),
            2 | 3 => Change::RevokeToken(RevokedTokenRecord { token_id: id, expires_ms: NOW + days * DAY_MS }),
            4 => Change::RestoreToken(id),
            5 => Change::RevokeInRoom(RoomRevocationRecord { revoked_ms: NOW + days, ..in_room(&name, "lab") }),
            6 => Change::RestoreInRoom(in_room(&name, "lab")),
            7 => Change::CreateKey(key(&name)),
            8 => end(&name, NOW, None),
            9 => provider(&name),
            10 => Change::BeginDeletion(true),
            11 => Change::FinishDeletion(true),
            12 => Change::CreateProject(true),
            // More than a set remembers of its changes.
            _ => {
                let makers = (0..300).map(|maker| Revocation::Maker(format!("{name}-{maker}")));
                let revocations = makers.map(|maker| maker.to_wire(Some(Timestamp(0)))).collect();
                Change::AddRevocations(AccessChange { revocations, ..Default::default() })
            }
        };
        (change, Timestamp(NOW + days * DAY_MS))
    });
    (change, prop::sample::select(&["demo", "demo-2"][..])).prop_map(|((change, now), project)| {
        MetaCommand::ChangeAccess(Box::new(ChangeAccess { project: project.parse().unwrap(), now, change }))
    })
}

fn keys_of(engine: &MemoryEngine) -> Vec<(Bytes, Bytes)> {
    engine.scan(Family::State, KeyRange { from: vec![0, 0], to: vec![0, 1] }).map(Result::unwrap).collect()
}

fn stored(engine: &MemoryEngine, table: &ClusterTable, before: Option<&ClusterTable>) {
    let mut writes = WriteBatch::new();
    table.store(before, &mut writes);
    engine.write(writes).unwrap();
}

proptest! {
    /// Compares encodings, because equal digests make two sets of revocations equal.
    #[test]
    fn changes_on_disk_and_on_the_wire_add_up_to_the_whole_table(
        batches in prop::collection::vec(prop::collection::vec(any_command(), 1..5), 1..12),
        upgraded_after in 0..4_usize,
    ) {
        let mut table = ClusterTable { feature_level: FeatureLevel(4), ..founded() };
        let (engine, mut watched) = (MemoryEngine::new(), table.clone());
        stored(&engine, &table, None);
        for (number, batch) in batches.iter().enumerate() {
            let before = table.clone();
            if number == upgraded_after {
                table.feature_level = SEPARATE_ACCESS_LEVEL;
            }
            for command in batch {
                if let Ok(Applied::Changed(changed)) = crate::apply::apply(Some(&table), command) {
                    table = changed;
                }
            }
            stored(&engine, &table, Some(&before));
            watched = watched.with_change(table.change_since(&before)).unwrap();
            let loaded = ClusterTable::load(&engine).unwrap().unwrap();
            for copy in [&watched, &loaded, &ClusterTable::decode(&table.encode()).unwrap()] {
                prop_assert_eq!(copy.encode(), table.encode());
                prop_assert_eq!(copy, &table);
            }
        }
        let fresh = MemoryEngine::new();
        stored(&fresh, &table, None);
        prop_assert_eq!(keys_of(&engine), keys_of(&fresh), "nothing is left behind");
    }
}
