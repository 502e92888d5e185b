"""Tables, SQLite and memory."""

from kit import check, equal, scenario


async def people(stage, room):
    """A table with four rows."""
    import pyarrow as pa

    table = stage.name("people").replace("-", "_")
    schema = {"id": pa.int64(), "name": pa.string(), "age": pa.int64(), "at": pa.list_(pa.float32(), 2)}
    await room.datasets.create_table_with_schema(name=table, schema=schema)
    rows = [("Ada", 36, [0, 0]), ("Alan", 41, [1, 0]), ("Grace", 85, [0, 5]), ("Edsger", 72, [9, 9])]
    await room.datasets.insert(table=table, records=[{"id": i, "name": n, "age": a, "at": v} for i, (n, a, v) in enumerate(rows)])
    return table


def column(table, name="name"):
    return table.column(name).to_pylist()


@scenario("datasets", "a table takes rows and finds them again")
async def _(stage):
    room = await stage.join()
    table = await people(stage, room)
    check(table in await room.datasets.list_tables(), "the table is listed")
    schema = await room.datasets.inspect(table=table)
    equal(schema.names, ["id", "name", "age", "at"], "columns")
    equal(await room.datasets.count(table=table), 4, "count")
    found = await room.datasets.search(table=table, where="age > 40", select=["name"])
    equal((sorted(column(found)), found.column_names), (["Alan", "Edsger", "Grace"], ["name"]), "search")
    equal(column(await room.datasets.search(table=table, where={"name": "Ada"}), "age"), [36], "search by value")
    equal((await room.datasets.search(table=table, offset=1, limit=2)).num_rows, 2, "a page")
    await room.datasets.drop_table(name=table)
    check(table not in await room.datasets.list_tables(), "a dropped table is gone")
    await stage.refused(room.datasets.count(table=table), "counting a dropped table")


@scenario("datasets", "rows change, merge and go")
async def _(stage):
    room = await stage.join()
    table = await people(stage, room)
    await room.datasets.update(table=table, where="name = 'Ada'", values={"age": 37})
    await room.datasets.merge(
        table=table,
        on="id",
        records=[{"id": 1, "name": "Turing", "age": 41, "at": [1, 0]}, {"id": 9, "name": "Barbara", "age": 80, "at": [2, 2]}],
    )
    await room.datasets.delete(table=table, where="age > 80")
    rows = (await room.datasets.search(table=table, select=["id", "name", "age"])).to_pylist()
    equal(
        sorted((r["id"], r["name"], r["age"]) for r in rows),
        [(0, "Ada", 37), (1, "Turing", 41), (3, "Edsger", 72), (9, "Barbara", 80)],
        "rows",
    )


@scenario("datasets", "SQL reads tables")
async def _(stage):
    room = await stage.join()
    table = await people(stage, room)
    got = await room.datasets.sql(query=f"SELECT count(*) AS n, max(age) AS oldest FROM {table} WHERE age < 80", tables=[table])
    equal(got.to_pylist(), [{"n": 3, "oldest": 72}], "result")
    await stage.refused(room.datasets.sql(query="SELECT nonsense FROM nowhere"), "broken SQL")


@scenario("datasets", "the nearest vectors and matching words come first")
async def _(stage):
    from meshagent.api import DatasetIndexConfig

    room = await stage.join()
    table = await people(stage, room)
    equal(column(await room.datasets.search(table=table, vector=[0.0, 4.0], limit=2)), ["Grace", "Ada"], "vector search")
    await room.datasets.create_index(table=table, config=DatasetIndexConfig(column="name", index_type="INVERTED"))
    check(any("name" in i.columns for i in await room.datasets.list_indexes(table=table)), "the index is listed")
    equal(column(await room.datasets.search(table=table, text="Alan")), ["Alan"], "text search")


@scenario("datasets", "earlier versions are kept and come back")
async def _(stage):
    room = await stage.join()
    table = await people(stage, room)
    before = max(v.version for v in await room.datasets.list_versions(table=table))
    await room.datasets.delete(table=table, where="id >= 0")
    equal(await room.datasets.count(table=table), 0, "rows after deletion")
    equal((await room.datasets.search(table=table, version=before)).num_rows, 4, "rows of the earlier version")
    await room.datasets.restore(table=table, version=before)
    equal(await room.datasets.count(table=table), 4, "rows after restore")


@scenario("sqlite", "a database runs statements and queries")
async def _(stage):
    room = await stage.join()
    db = room.sqlite.database(stage.name("shop"))
    await db.create_database()
    await db.execute_sql_statement(query="CREATE TABLE item (id INTEGER PRIMARY KEY, name TEXT, price REAL)")
    equal(
        await db.execute_sql_statement(
            query="INSERT INTO item (name, price) VALUES (?, ?), (?, ?)", params=["tea", 3.5, "milk", 1.0]
        ),
        2,
        "rows inserted",
    )
    got = await db.sql(query="SELECT name, price FROM item WHERE price > ?", params=[2])
    equal(got.to_pylist(), [{"name": "tea", "price": 3.5}], "query")
    check("item" in await db.list_tables() and db.database in await room.sqlite.list_databases(), "table and database are listed")
    await db.drop_database()
    await stage.refused(db.sql(query="SELECT 1"), "a query to a dropped database")


@scenario("sqlite", "a batch counts whole or not at all")
async def _(stage):
    from meshagent.api import SqliteSqlCommand as Sql

    room = await stage.join()
    db = room.sqlite.database(stage.name("bank"))
    await db.create_database()
    await db.execute_sql_batch(
        commands=[
            Sql("CREATE TABLE account (id INTEGER PRIMARY KEY, cents INTEGER CHECK (cents >= 0))"),
            Sql("INSERT INTO account VALUES (1, 100), (2, 0)"),
        ]
    )
    move = lambda cents: [
        Sql("UPDATE account SET cents = cents + ? WHERE id = 2", [cents]),
        Sql("UPDATE account SET cents = cents - ? WHERE id = 1", [cents]),
    ]
    await db.execute_sql_batch(commands=move(30))
    await stage.refused(db.execute_sql_batch(commands=move(500)), "a batch that breaks a rule")
    equal((await db.sql(query="SELECT cents FROM account ORDER BY id")).to_pylist(), [{"cents": 70}, {"cents": 30}], "balances")


@scenario("memory", "what was put in is recalled with its relations")
async def _(stage):
    from meshagent.api.room_server_client import MemoryEntityRecord as Entity
    from meshagent.api.room_server_client import MemoryRelationshipRecord as Relation

    room = await stage.join()
    name = stage.name("facts")
    await room.memory.create(name=name)
    await stage.refused(room.memory.create(name=name), "a second memory of that name", 2002, 1004)
    await room.memory.create(name=name, ignore_exists=True)
    check(name in await room.memory.list(), "the memory is listed")
    await room.memory.upsert_nodes(
        name=name,
        records=[
            Entity(entity_id="p1", name="Marie Curie", entity_type="person", context="found radium"),
            Entity(entity_id="c1", name="Warsaw", entity_type="city"),
        ],
    )
    await room.memory.upsert_relationships(
        name=name, records=[Relation(source_entity_id="p1", target_entity_id="c1", relationship_type="BORN_IN")]
    )
    items = (await room.memory.recall(name=name, query="radium")).items
    check(items and items[0].entity_id == "p1", f"recall finds the entity first: {items}")
    equal([(r.target_entity_id, r.relationship_type) for r in items[0].relationships], [("c1", "BORN_IN")], "relations")
    gone = await room.memory.delete_entities(name=name, entity_ids=["p1"])
    equal((gone.deleted_entities, gone.deleted_relationships), (1, 1), "deleted")
    await room.memory.drop(name=name)
    await stage.refused(room.memory.recall(name=name, query="radium"), "recall from a dropped memory", 2001, 1003)


@scenario("memory", "plain text is taken in and recalled")
async def _(stage):
    room = await stage.join()
    name = stage.name("text")
    await room.memory.create(name=name)
    taken = await room.memory.ingest_text(name=name, text="Katherine Johnson computed the orbit for Friendship 7.")
    check(taken.stats.entities >= 1 and taken.entity_ids, f"entities are found: {taken}")
    items = (await room.memory.recall(name=name, query="Katherine orbit", limit=3)).items
    check(any("Katherine" in f"{i.name} {i.context}" for i in items), f"the text is recalled: {items}")
