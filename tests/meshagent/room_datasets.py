"""Scenarios for the toolkit `dataset`, beyond those of the acceptance kit."""

import asyncio
import datetime
import uuid

import pyarrow as pa
from meshagent.api import ApiScope
from meshagent.api.room_server_client import DatasetExpression, DatasetJson, DatasetOptimizeConfig

import kit
from kit import equal, scenario

DENIED = 1001


async def table_of(stage, name, **options):
    datasets = (await stage.join()).datasets
    await datasets.create_table_from_json_data(name=name, data=[{"n": 1}, {"n": 2}], **options)
    return datasets


async def numbers(datasets, table, **options):
    return sorted((await datasets.search(table=table, **options)).column("n").to_pylist())


@scenario("datasets", "a chat thread keeps its schema, its JSON and a large attachment")
async def _(stage):
    datasets, key = (await stage.join()).datasets, uuid.uuid4()
    columns = {"id": pa.uuid(), "data": pa.json_(), "time": pa.timestamp("us", tz="UTC"), "file": pa.large_binary()}
    schema = pa.schema(columns, metadata={"kind": "thread"})
    await datasets.create_table_with_schema(name="thread", schema=schema)
    equal(await datasets.inspect(table="thread"), schema, "the schema")
    row = {"id": key, "time": datetime.datetime.now(datetime.UTC), "file": bytes(1_500_000)}
    await datasets.insert(table="thread", records=[row])
    await datasets.update(table="thread", where=f"id = X'{key.hex}'", values={"data": DatasetJson({"a": 7})})
    found = await datasets.search(table="thread", where="json_get_int(data, 'a') = 7")
    kit.check(found.to_pylist() == [{**row, "data": '{"a":7}'}], "the row comes back")
    equal((await datasets.stats(table="thread")).dataset["num_fragments"], 1, "the fragments")
    cleanup = DatasetOptimizeConfig(cleanup_old_versions=True, older_than_seconds=0)
    equal((await datasets.optimize(table="thread", config=cleanup)).cleanup, {"old_versions": 2}, "the cleanup")


@scenario("datasets", "a watch sends the rows, and then each change")
async def _(stage):
    datasets = await table_of(stage, "watched")
    events = datasets.watch_table(table="watched")
    equal(((await anext(events)).table.num_rows, (await anext(events)).kind), (2, "ready"), "the start")
    tenfold = {"n": DatasetExpression("n * 10")}
    for write, change, n in (
        (datasets.insert(table="watched", records=[{"n": 3}]), "inserted", 3),
        (datasets.update(table="watched", where="n = 1", values=tenfold), "updated", 10),
        (datasets.delete(table="watched", where="n = 2"), "deleted", 2),
    ):
        event, _ = await asyncio.gather(anext(events), write)
        equal((event.change_type, event.table.to_pylist()), (change, [{"n": n}]), "the change")
    await datasets.drop_table(name="watched")
    await stage.refused(anext(events), "watching a dropped table")


@scenario("datasets", "SQL and changes of columns stay on their branch")
async def _(stage):
    shop = {"namespace": ["shop", "eu"]}
    draft = {**shop, "branch": "draft"}
    datasets = await table_of(stage, "stock", **shop)
    # So many tables take several commits.
    for n in range(25):
        await datasets.create_table_from_json_data(name=f"t{n}", data=[{"n": n}], **shop)
    await datasets.create_branch(**draft)
    equal(len(await datasets.list_tables(**draft)), 26, "the copied tables")
    equal([branch.name for branch in await datasets.list_branches(**shop)], ["main", "draft"], "the branches")
    delete = {"query": "DELETE FROM stock WHERE n = $n", "params": pa.table({"n": [1]})}
    equal(await datasets.execute_sql_statement(**delete, **draft), 1, "the deleted rows")
    await datasets.add_columns(table="stock", new_columns={"note": pa.string()}, **draft)
    await datasets.rename_table(name="stock", new_name="goods", **draft)
    equal((await datasets.search(table="goods", **draft)).to_pylist(), [{"n": 2, "note": None}], "the branch")
    await datasets.delete_branch(**draft)
    equal(await numbers(datasets, "stock", **shop), [1, 2], "the main branch")
    equal(await datasets.list_tables(namespace=["shop"]), [], "the outer namespace")
    opened = await datasets.open_sql_query(query="SELECT n FROM stock", **shop)
    equal((await datasets.cancel_sql_query(query_id=opened.query_id)).status, "cancelled", "the status")


@scenario("datasets", "a grant limits tools and SQL alike")
async def _(stage):
    await table_of(stage, "shown")
    await table_of(stage, "hidden")
    room = await stage.join("bob", scope=ApiScope(dataset={"tables": [{"name": "shown"}]}))
    datasets = room.datasets
    equal((await datasets.list_tables(), await numbers(datasets, "shown")), (["shown"], [1, 2]), "the granted table")
    export = {"table": "shown", "path": "shown.csv"}
    for what, call in {
        "another table": datasets.count(table="hidden"),
        "a write": datasets.insert(table="shown", records=[{"n": 3}]),
        "a drop": datasets.drop_table(name="shown"),
        "a branch": datasets.create_branch(branch="mine"),
        "SQL on another table": datasets.sql(query="SELECT * FROM hidden", tables=["shown"]),
        "SQL that writes": datasets.execute_sql(query="DELETE FROM shown"),
        "a file without its grant": room.invoke(toolkit="dataset", tool="export_storage", input=export),
        "no grant": (await stage.join("eve", scope=ApiScope())).datasets.list_tables(),
    }.items():
        await stage.refused(call, what, DENIED)


@scenario("datasets", "rows go to a room's file and back")
async def _(stage):
    datasets = await table_of(stage, "source")
    for tool, table in (("export_storage", "source"), ("import_storage", "target")):
        await datasets.room.invoke(toolkit="dataset", tool=tool, input={"table": table, "path": "rows.parquet"})
    equal(await numbers(datasets, "target"), [1, 2], "the rows")


kit.main()
