//! Checks which deletions reach the trash, and the rules for a return.

use conclave_proto::methods::Call;
use conclave_proto::v1::{self, ErrorReason};

use super::*;
use crate::testing::TestRoom;

const DATABASE: &str = "rooms/r/databases/d";

/// Returns a room whose database `d` is the first entry of its trash.
fn room_with_deleted_database() -> TestRoom {
    let mut room = TestRoom::new();
    room.call(v1::CreateDatabaseRequest { name: DATABASE.into(), ..Default::default() }).unwrap();
    room.call(v1::DeleteDatabaseRequest { name: DATABASE.into(), ..Default::default() }).unwrap();
    room
}

fn request(room: &TestRoom, revision: u64, new_path: &str) -> RestoreDatabase {
    let (discard, (head, _)) = room.trash[revision as usize - 1].clone();
    let entry = v1::TrashEntry { kind: discard.kind, path: discard.path, branch: discard.branch, ..Default::default() };
    RestoreDatabase { entry: Some(entry), revision, head: Some(head), new_path: new_path.into() }
}

fn send(room: &mut TestRoom, request: &RestoreDatabase) -> Result<(), ErrorReason> {
    let (_, changes) = room.run(v1::RestoreTrashRequest::METHOD.path, request).map_err(|error| error.0.reason)?;
    room.commit(changes);
    Ok(())
}

fn bring_back(room: &mut TestRoom, revision: u64, new_path: &str) -> Result<(), ErrorReason> {
    send(room, &request(room, revision, new_path))
}

fn query(room: &mut TestRoom, branch: &str, sql: &str) -> String {
    let (parent, format) = ("rooms/r".into(), "csv".into());
    let request =
        v1::QueryTablesRequest { parent, branch: branch.into(), sql: sql.into(), format, ..Default::default() };
    String::from_utf8_lossy(&room.call(request).unwrap().rows.unwrap_or_default().data).into()
}

#[test]
fn etag_changes_with_each_write_and_life_but_not_with_a_snapshot() {
    let mut room = room_with_deleted_database();
    let create = v1::CreateDatabaseRequest { name: DATABASE.into(), ..Default::default() };
    let get = v1::GetDatabaseRequest { name: DATABASE.into() };
    let etag_of = |room: &mut TestRoom| room.call(get.clone()).unwrap().database.unwrap().etag;
    let delete = |room: &mut TestRoom, etag: &str| {
        let request = v1::DeleteDatabaseRequest { name: DATABASE.into(), etag: etag.into(), ..Default::default() };
        room.call(request).err().map(|error| error.0.reason)
    };
    room.call(create.clone()).unwrap();
    let empty = etag_of(&mut room);
    let statements = vec![v1::SqlStatement { sql: "CREATE TABLE t (n)".into(), ..Default::default() }];
    room.call(v1::ExecuteSqlRequest { name: DATABASE.into(), statements, ..Default::default() }).unwrap();
    assert_eq!(delete(&mut room, &empty), Some(ErrorReason::EtagMismatch));

    let written = etag_of(&mut room);
    let (_, changes) = room.store.snapshot("databases/d").unwrap();
    room.commit(changes);
    assert_eq!(delete(&mut room, &written), None);
    room.call(create).unwrap();
    assert_eq!(delete(&mut room, &empty), Some(ErrorReason::EtagMismatch));
}

#[test]
fn return_loads_nothing_and_needs_a_free_valid_name_and_happens_once() {
    let mut room = room_with_deleted_database();
    room.call(v1::CreateDatabaseRequest { name: DATABASE.into(), ..Default::default() }).unwrap();
    assert_eq!(bring_back(&mut room, 1, ""), Err(ErrorReason::RecordExists));
    for bad in ["a/../b", "a*", "/", &"n".repeat(513)] {
        assert_eq!(bring_back(&mut room, 1, bad), Err(ErrorReason::NameInvalid), "{bad}");
    }
    assert_eq!(bring_back(&mut room, 1, "old"), Ok(()));
    assert_eq!(bring_back(&mut room, 1, "older"), Err(ErrorReason::TrashEntryNotFound));
    assert_eq!(Vec::from_iter(room.store.list("").map(|head| &head.key)), ["databases/d", "databases/old"]);
    assert_eq!(room.loaded_bytes(), 0);
}

#[test]
fn return_needs_the_right_to_write_both_names() {
    let mut room = room_with_deleted_database();
    for (scope, new_path) in [("sql.read=d", ""), ("tables", ""), ("sql=mine", "mine"), ("sql=d", "other")] {
        room.scopes = vec![scope.into()];
        assert_eq!(bring_back(&mut room, 1, new_path), Err(ErrorReason::ScopeMissing), "{scope}");
    }
    assert_eq!(bring_back(&mut room, 1, ""), Ok(()));
}

#[test]
fn return_beyond_the_size_of_a_room_changes_nothing() {
    let mut room = room_with_deleted_database();
    let mut large = request(&room, 1, "");
    large.head.as_mut().unwrap().size_bytes = 5 << 30;
    assert_eq!(send(&mut room, &large), Err(ErrorReason::SqlLimit));
    assert_eq!(room.store.list("").count(), 0);
}

#[test]
fn replaced_database_and_memory_go_to_the_trash() {
    let mut room = TestRoom::new();
    let execute = |room: &mut TestRoom, name: &str, sql: &str| {
        let statements = vec![v1::SqlStatement { sql: sql.into(), ..Default::default() }];
        room.call(v1::ExecuteSqlRequest { name: name.into(), statements, ..Default::default() }).is_ok()
    };
    let memory = v1::CreateMemoryRequest { name: "rooms/r/memories/m".into(), replace: true, ..Default::default() };
    for table in ["CREATE TABLE first (n)", "CREATE TABLE second (n)"] {
        room.call(v1::CreateDatabaseRequest { name: DATABASE.into(), replace: true, ..Default::default() }).unwrap();
        assert!(execute(&mut room, DATABASE, table));
        room.call(memory.clone()).unwrap();
    }
    let entries = Vec::from_iter(room.trash.iter().map(|(discard, _)| (discard.kind(), &*discard.path, discard.purge)));
    assert_eq!(entries, [(TrashKind::Database, "d", false), (TrashKind::Memory, "m", false)]);
    bring_back(&mut room, 1, "old").unwrap();
    let have_first = ["rooms/r/databases/old", DATABASE].map(|name| execute(&mut room, name, "SELECT * FROM first"));
    assert_eq!(have_first, [true, false]);
}

#[test]
fn older_cluster_skips_the_trash() {
    let mut room = TestRoom::new();
    room.call(v1::CreateDatabaseRequest { name: DATABASE.into(), ..Default::default() }).unwrap();
    room.feature_level = 4;
    room.call(v1::DeleteDatabaseRequest { name: DATABASE.into(), ..Default::default() }).unwrap();
    assert!(room.trash.is_empty());
}

#[test]
fn table_of_a_deleted_branch_returns_with_that_branch() {
    let mut room = TestRoom::new();
    query(&mut room, "", "CREATE TABLE t AS SELECT 'first' AS a");
    room.call(v1::CreateTableBranchRequest { branch: "try".into(), ..Default::default() }).unwrap();
    query(&mut room, "try", "UPDATE t SET a = 'second'");
    room.call(v1::DeleteTableBranchRequest { branch: "try".into(), ..Default::default() }).unwrap();
    query(&mut room, "", "DROP TABLE t");
    assert_eq!(Vec::from_iter(room.trash.iter().map(|(discard, _)| &discard.branch)), ["try", ""]);

    room.scopes = vec!["tables=t".into()];
    assert_eq!(bring_back(&mut room, 1, ""), Err(ErrorReason::ScopeMissing));
    room.scopes = vec!["tables".into()];
    for (revision, branch, value) in [(1, "try", "second"), (2, "", "first")] {
        bring_back(&mut room, revision, "").unwrap();
        room.reopen();
        assert!(query(&mut room, branch, "SELECT a FROM t").contains(value));
    }
}
