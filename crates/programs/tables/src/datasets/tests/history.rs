//! Tests watches, branches, and the life of versions.

use conclave_proto::v1::{
    CreateTableBranchRequest, CreateTableRequest, DeleteTableBranchRequest, ErrorReason, ListTableBranchesRequest,
    ListTablesRequest, TableColumn,
};

use super::*;
use crate::datasets::branches::TABLES_AT_ONCE;
use crate::datasets::versions::KEEP_MS;

#[test]
fn watch_tells_updates_from_deletions_and_notices_a_new_table() {
    let mut room = people();
    let start = call!(room, WatchTableRequest { format: format() }).unwrap();
    assert_eq!(lines(start.inserted).len(), 3);
    run(&mut room, "INSERT INTO t VALUES (4, 'Edsger'), (5, 'Barbara')");
    run(&mut room, "UPDATE t SET name = lower(name) WHERE id > 1");
    run(&mut room, "DELETE FROM t WHERE id IN (3, 5)");
    let next = call!(room, WatchTableRequest { after_version: start.version, format: format() }).unwrap();
    assert_eq!(
        [next.deleted, next.updated, next.inserted].map(|rows| lines(rows).concat()),
        ["3,Grace", "2,alan", "4,edsger"]
    );
    call!(room, DeleteTableRequest {}).unwrap();
    run(&mut room, "CREATE TABLE t (id INT)");
    refused(call!(room, WatchTableRequest { after_version: 1, uid: start.uid }), "created again");
}

#[test]
fn version_is_kept_for_a_week_after_it_was_replaced() {
    let mut room = people();
    room.now_ms += 2 * KEEP_MS;
    run(&mut room, "DELETE FROM t");
    let first = call!(room, ListTableVersionsRequest { page_size: 1 }).unwrap();
    assert_eq!((first.versions[0].version, first.versions[0].writer.as_str()), (2, "ada"));
    let rest = call!(room, ListTableVersionsRequest { page_token: first.next_page_token }).unwrap();
    assert_eq!((rest.versions[0].version, rest.next_page_token.as_str()), (3, ""));
    room.now_ms += KEEP_MS;
    run(&mut room, "INSERT INTO t VALUES (9, 'Ida')");
    refused(call!(room, RestoreTableRequest { version: 2 }), "version 2");
}

#[test]
fn restore_with_an_etag_fails_after_another_write() {
    let mut room = people();
    let read = |room: &mut TestRoom| call!(room, GetTableRequest {}).unwrap().table.unwrap();
    let stale = read(&mut room);
    run(&mut room, "INSERT INTO t VALUES (9, 'Ida')");
    let fresh = read(&mut room);
    let refusal = call!(room, RestoreTableRequest { version: stale.version, etag: stale.etag }).unwrap_err();
    assert_eq!((refusal.0.reason, &read(&mut room)), (ErrorReason::EtagMismatch, &fresh));
    call!(room, RestoreTableRequest { version: stale.version, etag: fresh.etag }).unwrap();
    assert_eq!(read(&mut room).row_count, stale.row_count);
}

#[test]
fn changed_columns_leave_old_versions_alone() {
    let mut room = people();
    index(&mut room, "name", Kind::Text);
    let real = TableColumn { name: "id".into(), data_type: "Float64".into(), ..Default::default() };
    call!(
        room,
        AlterTableRequest { change_columns: vec![real], rename_columns: [("name".into(), "Who".into())].into() }
    )
    .unwrap();
    assert_eq!(
        lines(call!(room, SearchTableRequest { filter: "Who = 'Ada'".into(), format: format() }).unwrap().rows),
        ["1.0,Ada"]
    );
    assert_eq!(call!(room, GetTableRequest {}).unwrap().table.unwrap().indexes[0].column, "Who");
    assert_eq!(
        ids(call!(room, SearchTableRequest { version: 2, filter: "name = 'Ada'".into(), format: format() })),
        [1]
    );
}

#[test]
fn branch_is_an_independent_copy_of_its_namespace() {
    let mut room = people();
    run(&mut room, "CREATE TABLE \"other/t\" (id INT)");
    let create = CreateTableBranchRequest { branch: "try".into(), ..Default::default() };
    room.call(create.clone()).unwrap();
    refused(room.call(create), "exists");
    call!(room, DeleteTableRowsRequest { branch: "try".into(), filter: "id = 1".into() }).unwrap();
    run(&mut room, "DELETE FROM t WHERE id = 2");
    room.reopen();
    assert_eq!(ids(call!(room, SearchTableRequest { branch: "try".into(), format: format() })), [2, 3]);
    assert_eq!(run(&mut room, "SELECT id FROM t"), ["1", "3"]);
    assert_eq!(room.call(ListTablesRequest { branch: "try".into(), ..Default::default() }).unwrap().tables.len(), 1);
    assert_eq!(room.call(ListTableBranchesRequest::default()).unwrap().branches[0].parent_branch, "main");
    room.call(DeleteTableBranchRequest { branch: "try".into(), ..Default::default() }).unwrap();
    refused(call!(room, GetTableRequest { branch: "try".into() }), "does not exist");
    refused(call!(room, CreateTableRequest { branch: "try".into() }), "the branch");
    refused(room.call(DeleteTableBranchRequest::default()), "main");
}

#[test]
fn interrupted_branch_shows_no_table_and_ends_as_a_copy_of_one_moment() {
    let mut room = people();
    let column = TableColumn { name: "id".into(), data_type: "Int64".into(), ..Default::default() };
    for number in 0..2 * TABLES_AT_ONCE {
        let name = format!("rooms/r/tables/u{number}");
        room.call(CreateTableRequest { name, columns: vec![column.clone()], ..Default::default() }).unwrap();
    }
    let shown = |room: &mut TestRoom| {
        room.reopen();
        let tables = room.call(ListTablesRequest { branch: "try".into(), ..Default::default() }).unwrap().tables;
        (tables.len(), room.call(ListTableBranchesRequest::default()).unwrap().branches[0].unfinished)
    };
    let create = CreateTableBranchRequest { branch: "try".into(), ..Default::default() };
    room.step(&create).unwrap();
    assert_eq!(shown(&mut room), (0, true));
    refused(call!(room, GetTableRequest { branch: "try".into() }), "does not exist");
    refused(call!(room, CreateTableRequest { branch: "try".into() }), "does not exist");
    run(&mut room, "DELETE FROM t WHERE id = 2");
    run(&mut room, "DROP TABLE u0");
    room.call(create.clone()).unwrap();
    assert_eq!(shown(&mut room), (2 * TABLES_AT_ONCE, false));
    assert_eq!(ids(call!(room, SearchTableRequest { branch: "try".into(), format: format() })), [1, 3]);

    let delete = DeleteTableBranchRequest { branch: "try".into(), ..Default::default() };
    room.step(&delete).unwrap();
    assert_eq!(shown(&mut room), (0, true));
    refused(room.call(create), "exists");
    room.call(delete).unwrap();
    assert_eq!(room.store.list("branch").count(), 0);
}
