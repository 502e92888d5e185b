import asyncio
import re
from datetime import UTC, date, datetime
from pathlib import Path
from uuid import uuid4

import numpy as np
import pandas as pd
import pytest
from relay import relayed

from conclave import Statement, errors, v1

# Forty rows of this text exceed a message.
LONG = "x" * 120_000
FORTY = "WITH RECURSIVE n(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM n WHERE id < 39) SELECT id FROM n"


def test_transaction_applies_all_statements_or_none(blocking_room):
    db = blocking_room.database("team/shop", create=True)
    db.execute("CREATE TABLE t (v)")
    values = [None, 0, 2**63 - 1, 1.5, "", "'; --é", b"\0\xff"]
    results = db.transaction(Statement("INSERT INTO t VALUES (:v)", {"v": value}) for value in values)
    assert (results[-1].changes, results[-1].last_insert_rowid) == (1, 7)
    with pytest.raises(errors.SqlConstraint) as refused:
        db.transaction([Statement("UPDATE t SET v = ?", [1]), Statement("DELETE FROM t", expected_changes=0)])
    assert refused.value.metadata["index"] == "1"
    with pytest.raises(errors.SqlInvalid, match="read-only"):
        next(db.query("DELETE FROM t"))
    for wrong in ["a", [{}]]:
        with pytest.raises(TypeError, match="parameter"):
            db.execute("SELECT ?", wrong)
    assert [row["v"] for row in blocking_room.database("team/shop", create=True).query("SELECT v FROM t")] == values
    assert [listed.name for listed in blocking_room.databases("team/")] == [db.describe().name]
    db.delete()
    with pytest.raises(errors.RecordNotFound):
        blocking_room.database("team/shop")


def test_insert_joins_rows_into_few_statements_of_one_transaction(blocking_room, room, monkeypatch):
    db = blocking_room.database("d", create=True)
    db.execute("""CREATE TABLE "a""b" (id INTEGER PRIMARY KEY, "order" DEFAULT 'none')""")
    execute, sent = room.raw.execute_sql, []
    monkeypatch.setattr(room.raw, "execute_sql", lambda request: sent.append(request) or execute(request))
    rows = [{"id": n, "order": f"'{n}"} for n in range(3000)] + [{"order": None, "id": 3000}]
    with pytest.raises(errors.SqlConstraint):
        db.insert('a"b', [*rows, {"id": 0}])
    assert (db.insert('a"b', [*rows, {"id": 3001}]), db.insert('a"b', [])) == (3002, 0)
    assert [len(request.statements) for request in sent] == [5, 5]
    assert list(db.query('SELECT * FROM "a""b"')) == [*rows, {"id": 3001, "order": "none"}]


async def test_lost_connection_neither_repeats_a_write_nor_cuts_a_large_result(room):
    direct = await room.database("a", create=True)
    await direct.execute("CREATE TABLE t (id)")
    async with relayed(room) as (remote, relay):
        db = await remote.database("a")
        relay.drops_replies = True
        inserting = asyncio.create_task(db.execute(f"INSERT INTO t {FORTY}"))
        while not (await direct.execute("SELECT id FROM t")).rows:
            assert not inserting.done()
        relay.cut()
        assert (await inserting).changes == 40

        rows = db.query("SELECT id, ? AS text FROM t", [LONG])
        found = [await anext(rows)]
        assert len((await direct.execute("DELETE FROM t RETURNING ?", [LONG])).rows) == 40
        relay.cut()
        found += [row async for row in rows]
        assert [row["id"] for row in found if row["text"] == LONG] == list(range(40))


async def test_rows_that_are_lost_after_the_commit_do_not_invite_a_repetition(room, monkeypatch):
    read = room.raw.read_sql_rows

    async def delete_and_read(request):
        await room.raw.delete_spool(v1.DeleteSpoolRequest(parent=room.path, spool=request.spool))
        return await read(request)

    monkeypatch.setattr(room.raw, "read_sql_rows", delete_and_read)
    db = await room.database("a", create=True)
    with pytest.raises(errors.ResultNotKept, match="committed"):
        await db.execute(f"SELECT zeroblob(30000) FROM ({FORTY})")


def test_tables_keep_types_and_return_large_results(blocking_room):
    tables = blocking_room.tables
    row = {"big": 2**63 - 1, "yes": True, "none": None, "data": b"\0", "tags": [1.5], "inner": {"a": "é"}}
    row |= {"at": datetime(2026, 1, 31, 12, tzinfo=UTC), "day": date(2026, 1, 31), "key": uuid4()}
    assert tables.insert("kinds", [row]) == 1
    assert list(tables.query("SELECT * FROM kinds WHERE big > $1", [0])) == [row]
    with pytest.raises(errors.SqlInvalid, match="read-only"):
        next(tables.query("DELETE FROM kinds"))
    assert tables.execute("DELETE FROM kinds WHERE yes = $yes", {"yes": True}) == 1
    assert list(tables.query("SELECT * FROM kinds")) == []

    tables.insert("numbers", ({"id": number} for number in range(40)))
    found = tables.query(f"SELECT id, repeat('x', {len(LONG)}) AS body FROM numbers ORDER BY id")
    assert [row["id"] for row in found if row["body"] == LONG] == list(range(40))
    assert [table.name for table in tables.list("n")] == [f"{blocking_room.path}/tables/numbers"]


def test_query_in_the_manual_of_tables_joins_across_namespaces(blocking_room):
    [sql] = re.findall(r"(?s)```sql\n(.*?)```", (Path(__file__).parent.parent / "docs/tables.md").read_text("utf-8"))
    blocking_room.tables.insert("people", [{"id": 1, "name": "Ada"}])
    blocking_room.tables.insert("shop/orders", [{"id": 1, "amount": amount} for amount in [1, 2, 3]])
    assert [list(row.values()) for row in blocking_room.tables.query(sql, {"least": 1})] == [["Ada", 5]]


def test_tables_are_merged_indexed_and_searched(blocking_room):
    tables = blocking_room.tables
    tables.create("t", {"a": "Int64", "b": "Utf8", "v": "FixedSizeList(2 x Float32)"})
    tables.insert("t", [{"a": np.int64(1), "b": "tea", "v": np.array([9, 0])}, {"a": 1, "b": "rice", "v": [1, 1]}])
    tables.merge("t", [{"a": 1, "b": "tea", "new": 5}], on=["a", "b"], evolve=True)
    tables.create_index("t", "v", "vector", metric="cosine")
    index = tables.create_index("t", "b", "text")
    tables.optimize("t")
    assert [row["new"] for row in tables.search("t", vector=np.array([1.0, 0.0]))] == [5, None]
    assert list(tables.search_frame("t", text="rice", filter="a = 1").b) == ["rice"]
    tables.drop_index("t", index)
    assert len(tables.describe("t").indexes) == 1
    tables.drop("t")
    assert list(tables.list()) == []


def test_large_frame_comes_back_with_its_index_and_its_long_integers(blocking_room):
    frame = pd.DataFrame({"id": range(40), "big": pd.array([2**62 + 1, None] * 20, "int64[pyarrow]"), "body": LONG})
    blocking_room.tables.insert("t", frame.set_index("id"))
    blocking_room.tables.merge("t", frame.iloc[[3, 1, 2]], on="id")
    assert blocking_room.tables.query_frame("SELECT * FROM t").to_dict() == frame.to_dict()


def test_frame_whose_values_would_change_their_meaning_is_refused(blocking_room):
    tables = blocking_room.tables
    row = {"id": ["1"], "n": [np.nan], "month": [pd.Period("2024-01")], "bin": pd.cut([1], [0, 2])}
    tables.insert("t", pd.DataFrame(row | {"level": pd.Categorical(["high"], ["low", "high"], ordered=True)}))
    assert not tables.query_frame("SELECT level FROM t").level.cat.ordered
    for change in [{"id": [1.0]}, {"n": ["01067"]}, {"month": [pd.Period("2024-01-01")]}]:
        with pytest.raises(errors.FieldInvalid, match="would change"):
            tables.merge("t", pd.DataFrame(row | change), on="id")


def test_memory_recalls_with_filters_and_forgets_a_source(blocking_room):
    memory = blocking_room.memory("m", create=True)
    memory.ingest("green tea", source="a", metadata={"user": "ada"}, at=datetime(2020, 1, 1, tzinfo=UTC))
    memory.ingest("black tea", source="b")
    for only in [{"source": "a"}, {"metadata": {"user": "ada"}}, {"before": datetime(2021, 1, 1, tzinfo=UTC)}]:
        assert [found.text for found in memory.recall("tea", **only)] == ["green tea"]
    assert memory.recall("tea", source=[]) == memory.recall("tea", source="") == []
    assert (memory.forget_source("a"), list(memory.sources())) == (1, ["b"])
    memory.upsert([{"entity_id": "x", "name": "Ada"}])
    assert memory.query("MATCH (e {name: $n}) RETURN e.entity_id AS id", {"n": "Ada"}) == [{"id": "x"}]
    assert (memory.forget("x"), len(list(memory.records()))) == (1, 1)
    memory.delete()
    assert list(blocking_room.memories()) == []


def test_columns_of_the_same_name_both_arrive(blocking_room):
    rows = blocking_room.database("d", create=True).query("SELECT 41 AS id, 77 AS id")
    assert list(rows) == [{"id": 41, "id:2": 77}]
