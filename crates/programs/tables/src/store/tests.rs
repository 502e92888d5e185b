//! Checks that committed records rebuild exactly the files of the engine that wrote them.

use std::io::Read;

use crate::testing::TestRoom;
use crate::{Error, Result, Store};

fn transact(room: &mut TestRoom, work: impl Fn(&mut Store) -> Result<()>) -> Result<()> {
    let (_, changes) = room.store.transact(&|store| work(store).map(|()| Vec::new()))?;
    room.commit(changes);
    Ok(())
}

fn content(room: &mut TestRoom, key: &str) -> Vec<u8> {
    let read = room.store.transact(&|store| {
        let mut bytes = Vec::new();
        store.open(key)?.file()?.read_to_end(&mut bytes)?;
        Ok(bytes)
    });
    let (bytes, changes) = read.unwrap();
    assert!(changes.databases.is_empty(), "reading has changed the database");
    bytes
}

#[test]
fn records_rebuild_the_file_after_rollbacks_shrinking_and_snapshots() {
    // With the small cache, pages reach the WAL before their transaction ends.
    let steps = [
        "PRAGMA cache_size = 5; INSERT INTO t VALUES (randomblob(150000)), (randomblob(50))",
        "SAVEPOINT s; INSERT INTO t VALUES (randomblob(90000)); ROLLBACK TO s; INSERT INTO t VALUES (1)",
        "INSERT INTO t VALUES (randomblob(90000)); INSERT INTO missing VALUES (1)",
        "SAVEPOINT s; INSERT INTO t VALUES (randomblob(90000)); ROLLBACK TO s",
        "CREATE TABLE u AS SELECT * FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t",
        "DELETE FROM t WHERE length(a) > 100",
    ];
    let mut room = TestRoom::new();
    transact(&mut room, |store| Ok(store.create("a")?.lock().execute_batch("CREATE TABLE t (a)")?)).unwrap();
    for (count, sql) in steps.into_iter().cycle().take(42).enumerate() {
        let result = transact(&mut room, |store| Ok(store.open("a")?.lock().execute_batch(sql)?));
        assert_eq!(result.is_err(), sql.contains("missing"), "{sql}: {result:?}");
        if count % 7 == 6 {
            let original = content(&mut room, "a");
            room.reopen();
            assert!(content(&mut room, "a") == original, "after {sql}");
        }
    }
    let head = room.store.head("a").unwrap();
    assert!(head.generation > 1 && head.size_bytes < 50_000, "{head:?}");
}

#[test]
fn changes_of_several_databases_count_together_or_not_at_all() {
    let mut room = TestRoom::new();
    transact(&mut room, |store| Ok(store.create("a")?.lock().execute_batch("CREATE TABLE t (a)")?)).unwrap();
    let original = content(&mut room, "a");
    let change = |store: &mut Store| {
        let database = store.open("a")?;
        assert_eq!(std::mem::replace(&mut *database.cache::<u8>().lock(), 1), 0, "a cache has survived a rollback");
        database.lock().execute_batch("INSERT INTO t VALUES (1)")?;
        store.copy("a", "b")?;
        store.rename("a", "c")?;
        store.create("a")?;
        store.delete("a")
    };
    let keys = |room: &TestRoom| room.store.list("").map(|head| head.key.as_str()).collect::<String>();
    transact(&mut room, |store| change(store).and(Err(Error::sql("no")))).unwrap_err();
    assert!(keys(&room) == "a" && content(&mut room, "a") == original);
    transact(&mut room, change).unwrap();
    room.reopen();
    assert!(keys(&room) == "bc" && content(&mut room, "b") == original && content(&mut room, "c") != original);
}

#[test]
fn next_engine_loads_only_databases_without_a_current_parked_file() {
    let insert = |room: &mut TestRoom| {
        transact(room, |store| Ok(store.open("a")?.lock().execute_batch("INSERT INTO t VALUES (randomblob(9000))")?))
            .unwrap();
    };
    let mut room = TestRoom::new();
    transact(&mut room, |store| Ok(store.create("a")?.lock().execute_batch("CREATE TABLE t (a)")?)).unwrap();
    for _ in 0..2 {
        insert(&mut room);
        let original = content(&mut room, "a");
        room.store.park_databases();
        room.restart();
        // An engine that has not used the file passes it on.
        room.store.park_databases();
        room.restart();
        assert!(content(&mut room, "a") == original);
    }
    assert_eq!(room.loaded_bytes(), 0);

    // An engine that is killed parks nothing, and its file may have changes that were never committed.
    let original = content(&mut room, "a");
    let uncommitted = |store: &mut Store| {
        store.open("a")?.lock().execute_batch("UPDATE t SET a = randomblob(9000)")?;
        Ok(Vec::new())
    };
    room.store.transact(&uncommitted).unwrap();
    room.restart();
    assert!(content(&mut room, "a") == original && room.loaded_bytes() > 0);

    // A file that is ahead of the storage, as after a restore, is not used even when the storage has as many records.
    room.store.transact(&uncommitted).unwrap();
    room.store.park_databases();
    room.restart();
    assert!(content(&mut room, "a") == original);
    let (_, changes) = room.store.transact(&uncommitted).unwrap();
    room.commit(changes);
    let diverged = content(&mut room, "a");
    room.restart();
    assert!(content(&mut room, "a") == diverged);

    room.store.park_databases();
    room.restart();
    transact(&mut room, |store| store.delete("a")).unwrap();
    assert_eq!(room.store.folder.read_dir().unwrap().count(), 0);
}
