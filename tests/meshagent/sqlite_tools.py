"""Scenarios for the tools and grants of the toolkit `sqlite` that the acceptance kit leaves out."""

from datetime import UTC, date, datetime

import pyarrow as pa
from meshagent.api import ApiScope

import kit
from kit import equal, scenario


async def database(stage, schema="CREATE TABLE t (a INTEGER)"):
    room = await stage.join()
    db = room.sqlite.database(stage.name("db"), namespace=["team"])
    await db.create_database()
    await db.execute_sql_statement(query=schema)
    return room, db


@scenario("sqlite", "the tools for tables keep types and texts")
async def _(stage):
    room, db = await database(stage)
    row = {"id": 1, "note": "007", "ok": True, "raw": b"\xff", "day": date(2030, 1, 2)}
    row["at"] = datetime(2030, 1, 2, 3, tzinfo=UTC)
    await db.create_table_from_data(name="t", data=pa.Table.from_pylist([row]), mode="overwrite")
    await stage.refused(db.create_table_with_schema(name="t", schema={"a": pa.int64()}), "a second table", 1004)
    await db.insert(table="t", records=[row | {"id": 2}])
    equal(await db.update(table="t", where="id = ?1", params=[2], values={"note": "'; --"}), 1, "updated rows")
    equal((await db.search(table="t", offset=1)).to_pylist(), [row | {"id": 2, "note": "'; --"}], "the row")
    await stage.refused(db.search(table="t", select=["typo"]), "an unknown column", 1002)
    await db.add_columns(table="t", new_columns={"price": pa.float64()})
    await db.drop_columns(table="t", columns=["ok", "raw", "day", "at"])
    await db.rename_table(name="t", new_name="u")
    equal((await db.inspect(table="u")).types, [pa.int64(), pa.string(), pa.float64()], "the types")
    equal(await db.delete(table="u", where="id = :id", params={"id": 2}), 1, "deleted rows")
    equal(await db.count(table="u", where={"note": "007"}), 1, "the count")
    await db.drop_table(name="u")
    names = {"name": db.database, "namespace": ["team"]}
    equal((await room.sqlite.inspect_database(**names)).tables, 0, "the tables")
    settings = await room.sqlite.update_database_settings(**names, replication_mode="asynchronous")
    equal(settings.replication_mode, "synchronous", "the mode that applies")
    await room.sqlite.flush_database(**names)
    kit.check(db.database not in await room.sqlite.list_databases(), "a namespace has its own list")


@scenario("sqlite", "a large table survives backup and restore")
async def _(stage):
    room, db = await database(stage, "CREATE TABLE t (a TEXT)")
    rows = pa.table({"a": [f"{number:05}" * 2000 for number in range(250)]})
    await db.insert(table="t", records=rows)
    copy = room.sqlite.database(stage.name("copy"))

    def restore():
        source = room.sqlite.backup(database=db.database, namespace=["team"])
        return room.sqlite.restore(database=copy.database, source=source)

    await restore()
    await stage.refused(restore(), "restoring over a database", 1004)
    kit.check((await copy.sql(query="SELECT a FROM t")).equals(rows), "the copy has the rows")
    query = await room.sqlite.open_sql_query(database=copy.database, query="SELECT a FROM t")
    equal((await room.sqlite.cancel_sql_query(query_id=query.query_id)).status, "cancelled", "the status")


@scenario("sqlite", "a grant for one table reaches no other")
async def _(stage):
    _, db = await database(stage, "CREATE TABLE t (a); CREATE TABLE secret (a)")
    entry = {"name": db.database, "tables": [{"database": db.database, "table": "t"}]}
    guest = await stage.join("guest", scope=ApiScope.model_validate({"sqlite": {"databases": [entry]}}))
    seen = guest.sqlite.database(db.database, namespace=["team"])
    equal((await seen.list_tables(), await seen.count(table="t")), (["t"], 0), "the guest's view")
    await stage.refused(seen.count(table="t", where="a IN (SELECT a FROM secret)"), "a subquery", 1001)
    await stage.refused(seen.execute_sql(query="DELETE FROM t"), "a write", 1001)
    await stage.refused(seen.drop_database(), "dropping", 1001)
    await stage.refused(anext(guest.sqlite.backup(database=db.database, namespace=["team"])), "a backup", 1001)


if __name__ == "__main__":
    kit.main()
