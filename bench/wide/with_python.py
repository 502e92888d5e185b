"""The works in the Python library."""

import asyncio
from collections.abc import AsyncIterable, Awaitable, Callable, Iterable
from contextlib import aclosing
from itertools import batched

from pycrdt import Map

import conclave
from features import QUESTION, SQL, TABLE, Input, Record

type Work = Callable[[conclave.Room, Input], Awaitable[object]]

CALLERS = 64


async def count(items: AsyncIterable[object]) -> int:
    return len([item async for item in items])


async def length(items: Awaitable[list[object]]) -> int:
    return len(await items)


async def each[T](items: Iterable[T], call: Callable[[T], Awaitable[object]]) -> int:
    async def caller() -> int:
        return len([await call(item) for item in shared])

    shared = iter(items)
    return sum(await asyncio.gather(*(caller() for _ in range(CALLERS))))


async def load_state(room: conclave.Room, given: Input) -> None:
    for records in batched(given.records, 128):
        async with room.transaction() as tx:
            for record in records:
                tx.state.put(f"k/{record['id']}", record)


async def watch(room: conclave.Room, _: Input) -> int:
    async with aclosing(room.state.watch("k/")) as states:
        return len(await anext(states))


async def drain(room: conclave.Room, given: Input) -> int:
    queue = room.queue("q")
    await queue.work(lambda job, tx: "done", concurrency=CALLERS, prefetch=CALLERS, limit=given.size)
    return int((await queue.describe()).totals.acked)


async def load_stream(room: conclave.Room, given: Input) -> None:
    async with room.stream("s").writer() as out:
        for text in given.texts:
            await out.append(text)


async def read_stream(room: conclave.Room, _: Input) -> int:
    return int((await room.stream("s").read()).text.count("\n"))


async def open_document(room: conclave.Room, _: Input) -> int:
    async with await room.document("d") as document:
        return len(document.doc.get("m", type=Map))


async def call_tool(room: conclave.Room, given: Input) -> int:
    async def echo(records: list[Record]) -> list[Record]:
        return records

    async with await room.tools.offer("kit", [echo]):
        return len(await room.tools.call("kit", "echo", given.records))


async def read_blob(room: conclave.Room, _: Input) -> int:
    return len(await room.files.read("blob")) >> 10


async def load_database(room: conclave.Room, given: Input) -> None:
    database = await room.database("db", create=True)
    await database.execute(TABLE)
    await database.insert("t", given.records)


def on_database(statement: str) -> Work:
    async def run(room: conclave.Room, _: Input) -> object:
        database = await room.database("db")
        return await (count(database.query(statement)) if "SELECT" in statement else database.execute(statement))

    return run


def on_table(statement: str) -> Work:
    return lambda room, _: (
        count(room.tables.query(statement)) if "SELECT" in statement else room.tables.execute(statement)
    )


def on_memory(work: Callable[[conclave.Memory, Input], Awaitable[object]]) -> Work:
    async def run(room: conclave.Room, given: Input) -> object:
        return await work(await room.memory("m", create=True), given)

    return run


def works(client: conclave.Client) -> dict[str, Work]:
    return {
        "put": lambda room, _: room.state.put("yardstick", 1),
        "rooms: load": lambda room, given: each(
            range(given.size), lambda n: client.room(f"{room.name}-{n}", create=True)
        ),
        "rooms: read all": lambda room, _: count(client.rooms(f"{room.name}-")),
        "state: load": load_state,
        "state: read all": lambda room, _: count(room.state.list("k/")),
        "state: watch": watch,
        "state: read one": lambda room, _: room.state.get("k/1"),
        "state: write one": lambda room, _: room.state.put("k/1", "changed"),
        "state: delete all": lambda room, _: room.state.delete_prefix("k/"),
        "queue: load": lambda room, given: room.queue("q").send_many(given.records),
        "queue: read all": lambda room, _: count(room.queue("q").items()),
        "queue: drain": drain,
        "queue: write one": lambda room, _: room.queue("q").send("more"),
        "jobs: load": lambda room, given: each(given.records, room.queue("q").submit),
        "jobs: drain": drain,
        "jobs: read one": lambda room, _: room.job("q-1").result(),
        "messages: load": lambda room, given: each(given.records, room.messages.post),
        "messages: read all": lambda room, given: length(room.messages.last(given.size)),
        "messages: read one": lambda room, _: room.messages.last(1),
        "messages: write one": lambda room, _: room.messages.post("more"),
        "stream: load": load_stream,
        "stream: read all": read_stream,
        "document: load": lambda room, given: each(
            batched(given.records, 500),
            lambda records: room.documents.patch(
                "d", [{"op": "add", "path": f"/m/r{r['id']}", "value": r} for r in records]
            ),
        ),
        "document: read all": lambda room, _: length(room.documents.read("d", "/m")),
        "document: open": open_document,
        "document: read one": lambda room, _: room.documents.read("d", "/m/r1"),
        "document: write one": lambda room, _: room.documents.insert("d", "more"),
        "tool: load": call_tool,
        "files: load": lambda room, given: each(
            enumerate(given.texts), lambda f: room.files.write(f"in/{f[0]}.txt", f[1])
        ),
        "files: list": lambda room, _: count(room.files.list("in/")),
        "files: read all": lambda room, given: each(range(given.size), lambda n: room.files.read(f"in/{n}.txt")),
        "files: read one": lambda room, _: room.files.read("in/1.txt"),
        "files: write one": lambda room, _: room.files.write("in/1.txt", "changed"),
        "files: delete all": lambda room, given: each(range(given.size), lambda n: room.files.delete(f"in/{n}.txt")),
        "large file: load": lambda room, given: room.files.write("blob", given.blob),
        "large file: read all": read_blob,
        "large file: read one": lambda room, _: room.files.read("blob", 1_000, 1_100),
        "database: load": load_database,
        **{f"database: {name}": on_database(statement) for name, statement in SQL.items()},
        "table: load": lambda room, given: room.tables.insert("t", given.records),
        **{f"table: {name}": on_table(statement) for name, statement in SQL.items()},
        "memory: load": on_memory(lambda memory, given: memory.ingest("\n".join(given.texts))),
        "memory: recall": on_memory(lambda memory, _: memory.recall(QUESTION)),
        "memory: write one": on_memory(lambda memory, _: memory.ingest("one more fact")),
    }
