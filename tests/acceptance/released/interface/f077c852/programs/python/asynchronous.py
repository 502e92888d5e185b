"""Uses each part of the asynchronous client."""

import asyncio
import io
import json
import unittest
import urllib.request
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, date, datetime

from pycrdt import Text

import conclave
from conclave import Job, Room, Statement, Transaction, errors, v1

raises = unittest.TestCase().assertRaises


@dataclass
class Order:
    id: int
    cents: int


async def state(room: Room) -> None:
    for value in [{"a": [1, None]}, "12", "", 2**63 - 1, b"\xff", False]:
        await room.state.put("value", value)
        assert await room.state.get("value") == value
    with raises(errors.WrongType):
        await room.state.get("value", Order)
    with raises(conclave.ConditionFailed):
        await room.state.put("value", 1, if_revision=0)
    assert await room.state.delete("value")
    assert await room.state.get("value") is None
    assert await room.state.add("count/a", 5) == 5
    assert await room.state.update("count/b", lambda count: count + 1, default=0) == 1
    assert [entry.key async for entry in room.state.list("count/", reverse=True, limit=1)] == ["count/b"]
    watch = room.state.watch("count/")
    assert await anext(watch) == {"count/a": 5, "count/b": 1}
    await room.state.add("count/a")
    assert await anext(watch) == {"count/a": 6, "count/b": 1}
    await watch.aclose()
    assert await room.state.delete_prefix("count/") == 2


async def transactions(room: Room) -> None:
    await room.state.put("seats", 10)
    seats = await room.state.entry("seats", int)
    async with room.transaction() as tx:
        tx.state.require("seats", seats.revision)
        tx.state.put("seats", seats.value - 1, ttl=3600)
        tx.messages.post("booked")
        tx.files.write("ticket.txt", b"row 1")
    with raises(conclave.ConditionFailed):
        async with room.transaction() as tx:
            tx.state.require("seats", seats.revision)
            tx.state.delete("seats")
    assert await room.state.get("seats") == 9
    assert await room.files.read("ticket.txt") == b"row 1"


async def locks(room: Room) -> None:
    async with room.lock("report", ttl=120) as first:
        token = first.token
        await room.state.put("report", "draft", fence=first)
        with raises(TimeoutError):
            async with room.lock("report", wait=0):
                pass
    with raises(conclave.LockLost):
        async with room.lock("report") as second:
            assert second.token > token
            await room.state.delete("locks/report")
            await room.state.put("report", "late", fence=second)
    assert await room.state.get("report") == "draft"


async def queues(room: Room) -> None:
    queue = room.queue("letters", str)
    await queue.configure(v1.QueueSettings(max_attempts=3))
    assert await queue.send("a", message_id="once", priority=3, ttl=3600) == 1
    assert await queue.send("a", message_id="once") is None
    assert await queue.send_many(["b", "c"], delay=3600) == [2, 3]
    assert len([item async for item in queue.items()]) == 1
    assert (await queue.describe()).settings.max_attempts == 3
    assert await queue.cancel(2)
    assert await queue.purge() == 2
    await queue.delete()
    with raises(errors.QueueNotFound) as refusal:
        await room.raw.get_queue_stats(v1.GetQueueStatsRequest(name=queue.path))
    assert refusal.exception.reason == "QUEUE_NOT_FOUND"


async def workers(room: Room) -> None:
    async def bill(job: Job[Order], tx: Transaction) -> None:
        tx.state.add("revenue", job.data.cents)
        if job.data.cents < 0:
            raise conclave.Reject("negative")
        if job.attempt == 1:
            raise conclave.Retry("busy", 0.01)
        tx.queue("emails").send({"order": job.data.id}, headers={"shop": job.headers["shop"]})

    def mail(job: Job[object], tx: Transaction) -> None:
        tx.state.put("mailed", [job.data, job.headers["shop"]])
        stop.set()

    stop = asyncio.Event()
    orders = room.queue("orders", Order)
    await orders.send_many([Order(1, 250), Order(2, -1)], headers={"shop": "north"})
    await orders.work(bill, concurrency=2, lease=120, limit=3, consumer="biller")
    await room.queue("emails").work(mail, stop=stop)
    assert await room.state.get("revenue") == 250
    assert await room.state.get("mailed") == [{"order": 1}, "north"]
    assert [json.loads(item.content.body)["id"] async for item in room.queue("orders.dead").items()] == [2]


async def messages(room: Room) -> None:
    cursor = await room.messages.post("first", type="chat")
    await room.messages.post({"text": "second"}, type="chat")
    message = await anext(room.messages.follow(after=cursor))
    assert (message.data, message.type) == ({"text": "second"}, "chat")
    assert await room.messages.last(1) == [message]


async def presence(room: Room) -> None:
    await room.presence.join({"status": "typing"})
    [(name, person)] = (await anext(room.presence.watch())).items()
    assert person.attributes["status"] == "typing"
    heard = asyncio.ensure_future(anext(room.messages.listen()))
    # An ephemeral message is lost until the listener has started.
    async with conclave.connect() as client:
        sender = await client.room(room.name)
        while not heard.done():
            await sender.messages.send("psst", to=name)
            await asyncio.wait([heard], timeout=0.1)
    assert heard.result().data == "psst"
    await room.presence.leave()
    assert not await room.presence.list()


async def documents(room: Room) -> None:
    async with await room.document("notes") as notes:
        notes.doc.get("text", type=Text).insert(0, "Hello")
        await notes.saved()
    await room.documents.insert("notes", ", world")
    await room.documents.patch("notes", [{"op": "add", "path": "/meta", "value": {"done": True}}])
    await room.documents.rename("notes", "minutes")
    assert await room.documents.read("minutes") == {"text": "Hello, world", "meta": {"done": True}}
    await room.documents.delete("minutes")
    assert [document async for document in room.documents.list()] == []


async def files(room: Room) -> None:
    content = bytes(range(256)) * 1100
    written = await room.files.write("data.bin", io.BytesIO(content))
    await room.files.move("data.bin", "reports/data.bin")
    assert b"".join([chunk async for chunk in room.files.stream("reports/data.bin")]) == content
    assert await room.files.read("reports/data.bin", 2, 5) == content[2:5]
    assert [file.size_bytes async for file in room.files.list("reports/")] == [len(content)]
    assert (await anext(room.files.watch(after=written.revision))).file_change.new_path == "reports/data.bin"
    upload = room.files.upload("staged.txt")
    await upload.write(b"staged")
    async with room.transaction() as tx:
        await upload.finish_in(tx)
    with await asyncio.to_thread(urllib.request.urlopen, await room.files.url("staged.txt"), timeout=60) as response:
        assert response.read() == b"staged"
    assert await room.files.delete("staged.txt")
    assert await room.files.stat("staged.txt") is None


async def databases(room: Room) -> None:
    bank = await room.database("bank", create=True)
    await bank.execute("CREATE TABLE account (name TEXT, cents INTEGER CHECK (cents >= 0))")
    result = await bank.execute("INSERT INTO account VALUES (?, 500)", ["ada"])
    assert (result.changes, result.last_insert_rowid) == (1, 1)
    withdrawal = Statement("UPDATE account SET cents = cents - :cents", {"cents": 200}, expected_changes=1)
    await bank.transaction([withdrawal])
    with raises(errors.SqlConstraint):
        await bank.transaction([withdrawal, withdrawal])
    assert [row async for row in bank.query("SELECT * FROM account")] == [{"name": "ada", "cents": 300}]
    assert [database.name async for database in room.databases()] == [(await bank.describe()).name]
    await bank.delete()


async def tables(room: Room) -> None:
    sale = {"cents": 250, "tags": ["tea"], "at": datetime(2026, 1, 31, 12, tzinfo=UTC), "day": date(2026, 1, 31)}
    assert await room.tables.insert("sales", [sale]) == 1
    assert [row async for row in room.tables.query("SELECT * FROM sales WHERE cents > $least", {"least": 1})] == [sale]
    assert await room.tables.execute("DELETE FROM sales WHERE cents = $1", [250]) == 1
    assert [table.name async for table in room.tables.list()] == [f"{room.path}/tables/sales"]


async def tools(room: Room) -> None:
    def invert(number: int) -> float:
        """Divides one by a number."""
        return 1 / number

    async def double(numbers: AsyncIterator[int]) -> AsyncIterator[int]:
        async for number in numbers:
            yield 2 * number

    async with await room.tools.offer("math", [invert, double]):
        assert await room.tools.call("math", "invert", 4) == 0.25
        assert [number async for number in room.tools.stream("math", "double", iter([1, 2]))] == [2, 4]
        assert invert.__doc__ in [tool.description for tool in (await anext(room.tools.list())).tools]
        with raises(errors.ToolFailed):
            await room.tools.call("math", "invert", 0)
        with raises(errors.ToolNotFound):
            await room.tools.call("math", "absent", 0)


PROGRAMS = (state, transactions, locks, queues, workers, messages, presence, documents, files, databases, tables, tools)
