"""Tests pools, the control of jobs, and streams."""

import asyncio
import contextlib
import threading

import pytest

import conclave
from conclave import errors, v1


@contextlib.asynccontextmanager
async def working(queue, handler, **options):
    stop = asyncio.Event()
    task = asyncio.create_task(queue.work(handler, stop=stop, drain=5, **options))
    try:
        yield
    finally:
        stop.set()
        await task


async def text_of(pieces):
    text = ""
    async for piece in pieces:
        text = ("" if piece.restarted else text) + piece.text
    return text


async def test_pool_commits_in_each_room_of_its_pattern_and_in_no_other(client, room):
    rooms = [await client.room(f"{room.name}/Chat {number}", create=True) for number in range(12)]
    await room.queue("q").send(0)
    handles = [await each.queue("q").submit(number) for number, each in enumerate(rooms[:6])]
    pool = client.queue("q", int, rooms=f"{room.name}/*")
    backlog = await pool.describe()
    assert (backlog.total.ready_count, backlog.room_count, backlog.rooms[0].room) == (6, 6, rooms[0].name)

    def handle(job, tx):
        tx.state.add("sum", job.data)
        return [job.room.id, job.id]

    async with working(pool, handle, concurrency=2):
        handles += [await each.queue("q").submit(number) for number, each in enumerate(rooms[6:], 6)]
        for number, (each, job) in enumerate(zip(rooms, handles, strict=True)):
            assert await job.result() == [each.id, job.id]
            assert await each.state.get("sum") == number
    assert (await room.queue("q").describe()).ready_count == 1


async def test_backlog_delays_no_other_room_and_a_stopped_worker_holds_nothing(client, room):
    await room.queue("q").send_many(range(1000))
    other = await client.room(f"{room.name}-b", create=True)
    await other.queue("q").send("other")
    seen = []
    await client.queue("q", rooms=f"{room.name}*").work(lambda job, tx: seen.append(job.data), limit=2, prefetch=1)
    assert set(seen) == {0, "other"}
    queue = await room.queue("q").describe()
    assert (queue.ready_count, queue.leased_count) == (999, 0)


@pytest.mark.parametrize(("resume", "whole"), [(False, "2"), (True, "12")])
async def test_retry_keeps_its_steps_and_restarts_or_continues_its_stream(room, resume, whole):
    calls, was_read = [], asyncio.Event()

    async def handle(job, tx):
        plan = await job.step("plan", lambda: calls.append(1) or ("a", 1))
        async with job.room.stream("answer").writer(job, resume=resume) as out:
            await out.append(str(job.attempt))
            await job.progress(0.5)
            await was_read.wait()
            if job.attempt == 1:
                raise conclave.Retry("again", 0)
        return [plan, out.length]

    job = await room.queue("q").submit(None)
    async with working(room.queue("q"), handle):
        pieces = room.stream("answer").follow(job=job.id)
        first = await anext(pieces)
        was_read.set()
        rest = [piece async for piece in pieces]
    assert (first.text, rest[0].restarted, rest[-1].text, rest[-1].attempt) == ("1", not resume, "2", 2)
    assert (await anext(room.stream("answer").follow(offset=first.offset))).restarted is not resume
    assert (await room.stream("answer").read()).text == whole
    assert await job.status() == conclave.JobStatus("complete", 0, 0.5, [["a", 1], len(whole)], "")
    assert calls == [1]


@pytest.mark.parametrize("is_writer_inside", [False, True])
async def test_retry_repeats_the_appends_of_its_finished_steps_and_no_others(room, is_writer_inside):
    calls = []

    async def handle(job, tx):
        stream = job.room.stream("answer")

        async def write(out, word):
            calls.append(word)
            async with stream.writer(job) if is_writer_inside else contextlib.nullcontext(out) as writer:
                await writer.append(word)
                if word == "c" and job.attempt == 1:
                    raise conclave.Retry("again", 0)
            return word

        async with contextlib.nullcontext() if is_writer_inside else stream.writer(job) as out:
            first = await job.step("a", lambda: write(out, "a"))
            written = asyncio.Event()
            beside = asyncio.create_task(job.step("beside", written.wait))
            await write(out, "b")
            written.set()
            await beside
            await job.step("c", lambda: write(out, "c"))
        return first

    job = await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=2)
    assert (await job.result(), await text_of(room.stream("answer").follow())) == ("a", "abc")
    assert "".join(calls) == "abcbc"


async def test_step_that_cannot_keep_its_appends_runs_once_and_fails_the_restarted_stream(room, caplog):
    async def handle(job, tx):
        tokens = asyncio.Queue()

        async def pump():
            await out.append(await tokens.get())

        async with job.room.stream("a").writer(job) as out:
            pumping = asyncio.create_task(pump())
            await job.step("pump", lambda: tokens.put_nowait("a") or pumping)
            await job.step("large", lambda: out.append("b" * 300_000))
        if job.attempt == 1:
            raise conclave.Retry("again", 0)

    await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=2)
    with pytest.raises(conclave.StreamFailed, match="could not repeat"):
        await text_of(room.stream("a").follow())
    assert (await room.stream("a").read()).text == ""
    assert "callbacks of the step 'pump'" in caplog.text and "large output of the step 'large'" in caplog.text


async def test_step_that_swallows_its_cancellation_is_not_kept(room):
    async def handle(job, tx):
        async def ask():
            with contextlib.suppress(asyncio.CancelledError):
                await (asyncio.Event().wait() if job.attempt == 1 else asyncio.sleep(0))
                return "whole"
            return "half"

        return await job.step("ask", ask)

    handle_of_job = await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=2, timeout=1)
    assert await handle_of_job.result() == "whole"


async def test_certain_failure_ends_the_job_in_its_first_attempt_with_its_cause(room):
    async def reject():
        raise conclave.Reject("no such order")

    async def handle(job, tx):
        if job.data == "step":
            await job.step("fetch", lambda: "x" * 300_000)
        if job.data == "writes":
            for number in range(200):
                tx.state.put(f"key-{number}", number)
        if job.data == "group":
            async with asyncio.TaskGroup() as group:
                group.create_task(reject())
        return {"large": "x" * 300_000, "opaque": object()}.get(job.data)

    causes = {"step": "fetch", "writes": "128", "group": "no such order", "large": "262144", "opaque": "JSON"}
    handles = {kind: await room.queue("q").submit(kind) for kind in causes}
    await room.queue("q").work(handle, limit=len(causes))
    for kind, cause in causes.items():
        status = await handles[kind].status()
        assert status.state == "failed" and cause in status.error, kind


async def test_misused_steps_are_refused_and_the_last_progress_counts(room):
    async def handle(job, tx):
        with pytest.raises(ZeroDivisionError):
            await job.step("page", lambda: 1 / 0)
        await job.step("page", lambda: 1)
        with pytest.raises(errors.FieldInvalid, match="two steps"):
            await job.step("page", lambda: 2)
        with pytest.raises(conclave.Reject, match="after the step"):
            await job.step("put", lambda: tx.state.put("lost", 1))
        tx.files.write("report", "é")
        reports.extend(asyncio.create_task(job.progress(number)) for number in range(50))
        await asyncio.sleep(0)

    reports = []
    job = await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=1)
    await asyncio.gather(*reports)
    assert await job.status() == conclave.JobStatus("complete", 0, 49, None, "")
    assert await room.files.read("report") == "é".encode()


async def test_reader_at_an_offset_of_a_deleted_stream_learns_of_the_restart(room):
    stream = room.stream("a")
    offset = await stream.append("old")
    await stream.delete()
    await stream.append("new content")
    piece = await anext(stream.follow(offset=offset))
    assert (piece.restarted, piece.text) == (True, "new content")


async def test_cancellation_reaches_the_handler_and_its_readers_and_fences_the_commit(client, room):
    was_cancelled = asyncio.Event()

    async def handle(job, tx):
        async with job.room.stream("answer").writer(job) as out:
            await out.append("half")
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        was_cancelled.set()
        tx.state.put("done", True)

    job = await room.queue("q").submit(None)
    async with working(client.queue("q", rooms=room.name), handle, lease=3600):
        pieces = room.stream("answer").follow(job=job.id)
        assert (await anext(pieces)).text == "half"
        assert (await job.status()).state == "running"
        with pytest.raises(errors.ConditionFailed, match="belongs to a job"):
            await room.stream("answer").append("unfenced")
        assert [await job.cancel(), await job.cancel()] == [True, False]
        await was_cancelled.wait()
    for waiting in (anext(pieces), job.result()):
        with pytest.raises(conclave.JobCancelled):
            await waiting
    assert await room.state.get("done") is None
    assert [listed.id async for listed in room.queue("q").jobs()] == [job.id]
    await job.delete()
    with pytest.raises(errors.JobNotFound):
        await job.status()


async def test_job_that_runs_out_of_time_fails_a_reader_of_its_missing_stream(room):
    await room.queue("q").configure(v1.QueueSettings(max_attempts=1))
    job = await room.queue("q").submit(None)
    async with working(room.queue("q"), lambda job, tx: asyncio.Event().wait(), timeout=0.1):
        with pytest.raises(conclave.StreamFailed):
            await text_of(room.stream("answer").follow(job=job.id))
    with pytest.raises(conclave.JobFailed, match="more than 0.1 seconds"):
        await job.result()


async def test_stream_of_a_failed_writer_is_not_complete_with_its_job(room):
    async def handle(job, tx):
        with contextlib.suppress(KeyError):
            async with job.room.stream("answer").writer(job):
                raise KeyError

    await room.queue("q").send(None)
    await room.queue("q").work(handle, limit=1)
    with pytest.raises(conclave.StreamFailed):
        await text_of(room.stream("answer").follow())


async def test_split_character_arrives_whole_also_after_a_resume(room):
    stream, data = room.stream("a"), "a🙂".encode()
    await stream.append(data[:3])
    request = v1.FollowStreamRequest(name=f"{room.path}/streams/a")
    first = await anext(room.raw.follow_stream(request))
    async with room.transaction() as tx:
        tx.stream("a").append(data[3:])
        tx.stream("a").close()
    request.after_revision = first.revision
    responses = [first, *[response async for response in room.raw.follow_stream(request)]]
    assert [response.event_batch.events[0].stream_piece.data.decode() for response in responses] == ["a", "🙂"]
    with pytest.raises(errors.StreamClosed):
        await stream.append("late")
    with pytest.raises(errors.FieldInvalid, match="end at 5"):
        await text_of(stream.follow(offset=6))
    await stream.delete()
    with pytest.raises(errors.StreamNotFound):
        await stream.read()


async def test_writer_joins_small_values_and_splits_large_texts(room):
    before = (await room.describe()).revision
    async with room.stream("values", "application/json").writer() as out:
        for number in range(2000):
            await out.append({"n": number})
    assert (await room.describe()).revision - before < 1000
    assert (await room.stream("values").read()).values == [{"n": number} for number in range(2000)]
    async with room.stream("text").writer() as out:
        await out.append("€" * 300_000)
    assert await text_of(room.stream("text").follow()) == (await room.stream("text").read()).text == "€" * 300_000
    assert [stream.path async for stream in room.streams()] == ["text", "values"]


def test_blocking_handler_has_its_room_steps_and_streams(blocking_client, blocking_room):
    def handle(job, tx):
        with job.room.stream(job.id).writer(job) as out:
            job.step("greet", lambda: out.append(f"hello {job.attempt}"))
        if job.attempt == 1:
            raise conclave.Retry("again", 0)
        return job.step("thread", threading.get_ident) == threading.get_ident()

    job = blocking_room.queue("q").submit(None)
    blocking_client.queue("q", rooms=blocking_room.name).work(handle, limit=2)
    assert (job.result(), blocking_room.stream(job.id).read().text) == (True, "hello 1")


def test_blocking_handler_that_is_out_of_time_fails_no_other_job(blocking_room):
    queue, released = blocking_room.queue("q"), threading.Event()
    queue.configure(v1.QueueSettings(max_attempts=1))
    stuck, other = queue.submit(True), queue.submit(False)
    try:
        queue.work(lambda job, tx: job.data and released.wait(), limit=2, timeout=2)
    finally:
        released.set()
    assert [stuck.status().state, other.status().state] == ["failed", "complete"]
