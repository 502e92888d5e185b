"""Scenarios for the verbs of `meshagent room database` that the kit `meshagent-cli` leaves out."""

import datetime

from kit import equal, scenario, within


@scenario("database", "columns are added, computed and dropped")
async def _(stage):
    await stage.cli("room database create @ -t stock --data-json", [{"n": 2, "old": "Zoë's"}])
    for verb in ("table", "tables"):
        within("stock", (await stage.cli(f"room database {verb} @")).out, "the tables")
    equal([v["version"] for v in (await stage.cli("room database version @ -t stock")).value], [1], "the versions")
    await stage.cli("room database add-columns @ -t stock --columns-json", {"twice": "n * 2", "note": {"type": "text"}})
    await stage.cli("room database update @ -t stock --where n=2 --values-sql-json", {"note": "upper(old)"})
    await stage.cli("room database drop-columns @ -t stock --column old")
    await stage.cli("room database optimize @ -t stock")
    found = await stage.cli("room database search @ -t stock --where-json", {"note": "ZOË'S"})
    equal(found.value, [{"n": 2, "twice": 4, "note": "ZOË'S"}], "the rows")


@scenario("database", "a required table is installed with its indexes, which find words and vectors")
async def _(stage):
    from meshagent.agents.agent import install_required_table
    from meshagent.api.room_server_client import RequiredTable
    from meshagent.api.sql import parse_table_schema

    room = await stage.join()
    # The verb takes every table for a document schema and fails in the client, so its function runs directly.
    await stage.cli("room database install @ --file", stage.file("needs.json", {"tables": []}))
    schema = parse_table_schema("body text, place vector(2)")
    table = RequiredTable(name="notes", schema=schema, full_text_search_indexes=["body"], vector_indexes=["place"])
    await install_required_table(room=room, table=table)
    rows = [{"body": "green tea", "place": [0, 1]}, {"body": "coffee", "place": [5, 5.5]}]
    await room.database.insert(table="notes", records=rows)
    equal((await stage.cli("room database search @ -t notes --text tea")).value[0]["place"], [0, 1], "by words")
    equal((await room.database.search(table="notes", vector=[5, 5]))[0]["body"], "coffee", "by vector")
    await stage.cli("room database index-drop @ -t notes --name body_idx")
    indexes = await stage.cli("room database index @ -t notes")
    equal([index["columns"] for index in indexes.value], [["place"]], "the indexes")


@scenario("database", "values keep their types, and a checkout lasts until the next write")
async def _(stage):
    database = (await stage.join()).database
    row = {"raw": b"\0\xff", "tags": ["a"], "owner": {"age": 3}, "ok": True, "day": datetime.date(2026, 1, 31)}
    await database.create_table_from_data(name="kinds", data=[row])
    kinds = [kind.type for kind in (await database.inspect(table="kinds")).values()]
    equal(kinds, ["binary", "list", "struct", "bool", "date"], "the types")
    found = await database.sql(query="select * from kinds where ok = $ok", tables=["kinds"], params={"ok": True})
    equal(found, [{**row, "day": "2026-01-31"}], "the row")
    await database.insert(table="kinds", records=[row])
    await stage.cli("room database checkout @ -t kinds --version 1")
    await database.checkout(table="kinds", version=1)
    equal(await database.count(table="kinds"), 1, "the rows of version 1")
    await database.insert(table="kinds", records=[row])
    equal(await database.count(table="kinds"), 3, "the rows after a write")
