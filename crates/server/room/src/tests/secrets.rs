//! Tests a room's secrets.

use conclave_types::limits::MAX_SECRETS;
use conclave_types::{Revision, Timestamp};

use super::harness::*;
use crate::operation::{DeleteSecret, PutSecret};
use crate::{EncryptedSecret, Operation, Outcome, Refusal, SecretDescription, read};

fn put_secret(name: &str, value: &'static str, if_version: Option<u64>) -> Operation {
    let (name, writer) = (name.parse().unwrap(), "ann".parse().unwrap());
    let (value, if_version) = (EncryptedSecret(value.into()), if_version.map(Revision));
    PutSecret { room: ROOM, name, writer, value, if_version }.into()
}

fn delete_secret(name: &str, if_version: Option<u64>) -> Operation {
    DeleteSecret { room: ROOM, name: name.parse().unwrap(), if_version: if_version.map(Revision) }.into()
}

fn stored(shard: &Shard, name: &str) -> Option<(SecretDescription, EncryptedSecret)> {
    read::secret(&shard.tables, SHARD, ROOM, &name.parse().unwrap()).unwrap()
}

fn outcome_of_put_secret(revision: u64) -> Outcome {
    Outcome::SecretPut { revision: Revision(revision) }
}

fn secret_deleted_outcome(revision: u64, existed: bool) -> Outcome {
    Outcome::SecretDeleted { revision: Revision(revision), existed }
}

#[test]
fn each_write_of_a_secret_gets_a_new_version_and_emits_no_event() {
    let mut shard = Shard::with_room();
    let operations =
        [put_secret("a", "1", None), delete_secret("a", None), delete_secret("a", None), put_secret("a", "2", None)];
    let applied = shard.entry(operations.map(Into::into).into());
    assert_eq!(
        applied.outcomes,
        [
            outcome_of_put_secret(2),
            secret_deleted_outcome(3, true),
            secret_deleted_outcome(3, false),
            outcome_of_put_secret(4)
        ]
    );
    assert_eq!(applied.effects, []);
    let description =
        SecretDescription { version: Revision(4), update_time: Timestamp(START), updated_by: "ann".parse().unwrap() };
    assert_eq!(stored(&shard, "a"), Some((description, EncryptedSecret("2".into()))));
}

#[test]
fn write_expecting_a_wrong_version_is_refused_and_reports_the_current_version() {
    let mut shard = Shard::with_room();
    let differs = |version| Outcome::Refused(Refusal::SecretDiffers { version: Revision(version) });
    for (operation, outcome) in [
        (put_secret("a", "1", Some(1)), differs(0)),
        (delete_secret("a", Some(1)), differs(0)),
        (delete_secret("a", Some(0)), secret_deleted_outcome(1, false)),
        (put_secret("a", "1", Some(0)), outcome_of_put_secret(2)),
        (put_secret("a", "2", Some(0)), differs(2)),
        (put_secret("a", "2", Some(2)), outcome_of_put_secret(3)),
        (delete_secret("a", Some(2)), differs(3)),
        (delete_secret("a", Some(3)), secret_deleted_outcome(4, true)),
    ] {
        assert_eq!(shard.run(operation.clone()), outcome, "{operation:?}");
    }
}

#[test]
fn retried_put_of_a_secret_returns_the_first_outcome_even_if_the_ciphertext_differs() {
    let mut shard = Shard::with_room();
    assert_eq!(shard.run(request("id", put_secret("a", "first nonce", Some(0)))), outcome_of_put_secret(2));
    assert_eq!(shard.run(request("id", put_secret("a", "second nonce", Some(0)))), outcome_of_put_secret(2));
    assert_eq!(stored(&shard, "a").unwrap().1, EncryptedSecret("first nonce".into()));
    assert_eq!(shard.run(request("id", put_secret("b", "1", None))), Outcome::Refused(Refusal::RequestIdReused));
}

#[test]
fn deleting_a_secret_removes_its_value_from_all_records() {
    let mut shard = Shard::with_room();
    let copies = |shard: &Shard| {
        shard.tables.dump().values().filter(|value| value.windows(7).any(|part| part == b"hunter2")).count()
    };
    shard.run(request("id", put_secret("a", "hunter2", None)));
    assert_eq!(copies(&shard), 1);
    shard.run(delete_secret("a", None));
    assert_eq!(copies(&shard), 0);
}

#[test]
fn full_room_refuses_new_secrets_but_allows_updates_and_listing_secrets_reads_no_values() {
    let mut shard = Shard::with_room();
    shard.entry((0..MAX_SECRETS).rev().map(|index| put_secret(&format!("{index:04}"), "1", None).into()).collect());
    assert_eq!(shard.run(put_secret("new", "1", None)), Outcome::Refused(Refusal::SecretLimit));
    assert!(matches!(shard.run(put_secret("0007", "2", None)), Outcome::SecretPut { .. }));
    shard.run(delete_secret("0007", None));
    assert!(matches!(shard.run(put_secret("new", "1", None)), Outcome::SecretPut { .. }));
    let records_read = shard.count_pairs_read(|tables| {
        let listed = read::secrets(tables, SHARD, ROOM).unwrap();
        assert!(listed.len() == MAX_SECRETS && listed.is_sorted_by_key(|(name, _)| name.clone()));
    });
    assert_eq!(records_read, MAX_SECRETS);
}

#[test]
fn deleted_room_refuses_writes_and_loses_its_secrets() {
    let mut shard = Shard::with_room();
    shard.run(put_secret("a", "1", None));
    shard.run(delete_room());
    for operation in [put_secret("a", "2", None), delete_secret("a", None)] {
        assert_eq!(shard.run(operation), Outcome::Refused(Refusal::RoomNotFound));
    }
    shard.advance();
    shard.assert_no_room_data_is_left();
}
