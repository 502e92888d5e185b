"""Uses jobs, their steps, and streams."""

import asyncio
import unittest

import conclave
import conclave.blocking
from conclave import Job, Room, Transaction, errors, v1

raises = unittest.TestCase().assertRaises
JSON = "application/json"


async def results(room: Room) -> None:
    async def double(job: Job[int], tx: Transaction) -> int:
        if job.data < 0:
            raise conclave.Reject("negative")
        await job.progress("thinking")
        tx.state.add("answers")
        return job.data * 2

    queue = room.queue("numbers", int)
    handle = await queue.submit(21, message_id="once", keep_result=3600)
    assert handle.id == (await queue.submit(21, message_id="once")).id
    assert handle.id.startswith("numbers-")
    assert (await handle.status()).state == "waiting"
    rejected = await queue.submit(-1)
    await queue.work(double, limit=2, timeout=120)
    assert await room.job(handle.id).result() == 42
    [status] = [status async for status in handle.watch()]
    assert (status.state, status.progress, status.result) == ("complete", "thinking", 42)
    assert await room.state.get("answers") == 1
    with raises(conclave.JobFailed):
        await rejected.result()
    assert not await handle.cancel()
    await handle.delete()
    with raises(errors.JobNotFound):
        await handle.status()


async def cancellation(room: Room) -> None:
    started, stop = asyncio.Event(), asyncio.Event()

    async def linger(job: Job[str], tx: Transaction) -> None:
        tx.state.put("lingered", True)
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            stop.set()

    handle = await room.queue("slow").submit("forever")
    worker = asyncio.ensure_future(room.queue("slow").work(linger, stop=stop))
    await started.wait()
    assert await handle.cancel()
    await worker
    with raises(conclave.JobCancelled):
        await handle.result()
    assert await room.state.get("lingered") is None


async def steps(room: Room) -> None:
    calls = []

    async def answer(job: Job[str], tx: Transaction) -> int:
        async with job.room.stream(f"answers/{job.id}").writer(job) as out:

            async def greet() -> int:
                calls.append(job.attempt)
                await out.append("Hello, ")
                return 7

            kept = await job.step("greet", greet)
            if job.attempt == 1:
                raise conclave.Retry("busy", 0.01)
            await out.append(job.data)
        return kept

    async def read() -> str:
        text = ""
        async for piece in room.stream(f"answers/{handle.id}").follow(job=handle.id):
            text = piece.text if piece.restarted else text + piece.text
        return text

    handle = await room.queue("prompts").submit("Ada")
    text, _ = await asyncio.gather(read(), room.queue("prompts").work(answer, limit=2))
    assert (text, await handle.result(), calls) == ("Hello, Ada", 7, [1])


async def kept_steps(room: Room) -> None:
    """A worker gets back the steps that an earlier one has stored in the forms of the manual."""

    async def resume(job: Job[str], tx: Transaction) -> list[object]:
        return [await job.step(name, lambda: "run again") for name in ("plain", "with appends")]

    queue = room.queue("resumed")
    handle = await queue.submit("half done")
    [delivery] = (await room.raw.receive_items(v1.ReceiveItemsRequest(parent=queue.path))).deliveries
    result = v1.JobValue(data=b'{"rows": 3}', content_type=JSON)
    append = v1.AppendToStreamRequest(name="streams/draft", data=b"kept", content_type="text/plain", restart=True)
    commit = v1.CommitRequest(writes=[{"append_to_stream": append}, {"update_job": {"result": result}}])
    packed = v1.JobValue(data=commit.SerializeToString(), content_type="application/vnd.conclave.step+protobuf")
    for step, value in (("plain", result), ("with appends", packed)):
        name = f"{room.path}/jobs/{handle.id}"
        await room.raw.update_job(v1.UpdateJobRequest(name=name, attempt=1, step=step, result=value))
    await room.raw.nack_deliveries(v1.NackDeliveriesRequest(parent=queue.path, deliveries=[delivery.id]))
    await queue.work(resume, limit=1)
    assert await handle.result() == [{"rows": 3}, {"rows": 3}]
    assert (await room.stream("draft").read()).text == "kept"


async def streams(room: Room) -> None:
    tools = room.stream("tools", JSON)
    async with tools.writer(ttl=3600) as out:
        await out.append({"tool": "search"})
        await out.flush()
    assert [value async for piece in tools.follow() for value in piece.values] == [{"tool": "search"}]
    with raises(errors.StreamClosed):
        await tools.append(1)

    log = room.stream("log")
    offset = await log.append("one ")
    async with room.transaction() as tx:
        tx.stream("log").append("two")
    await log.close("no more")
    pieces = log.follow(offset=offset)
    assert (await anext(pieces)).text == "two"
    with raises(conclave.StreamFailed):
        await anext(pieces)
    await log.delete()
    with raises(errors.StreamNotFound):
        await log.read()


def blocking_jobs(room: conclave.blocking.Room) -> None:
    def shout(job: Job[str], tx: Transaction) -> str:
        assert not job.is_cancelled
        job.progress("shouting")
        with job.room.stream("shouts").writer(job) as out:
            out.append(job.data)
        return job.step("upper", job.data.upper)

    handle = room.queue("calls", str).submit("tea")
    room.queue("calls", str).work(shout, limit=1)
    assert room.job(handle.id).result() == "TEA"
    assert "".join(piece.text for piece in room.stream("shouts").follow()) == "tea"


PROGRAMS = (results, cancellation, steps, kept_steps, streams)
BLOCKING_PROGRAMS = (blocking_jobs,)
