"""Tests waits, children and the settings of pools against a cluster. test_replay.py has the logic of the replay."""

import asyncio
import contextlib
import os
import subprocess
import urllib.request

import pytest
from test_jobs import text_of, working
from test_replay import several_losers

import conclave
from conclave import _deadlocks, _names, errors, v1


async def until_parked(handle, wait):
    async with contextlib.aclosing(handle.watch()) as statuses:
        async for status in statuses:
            if [each.name for each in status.waits] == [wait]:
                return status
    raise AssertionError(await handle.status())


async def test_one_slot_serves_a_parent_and_its_children_with_only_the_scopes_of_a_worker(room, caplog):
    calls = []

    async def handle(job, tx):
        if job.data is not None:
            return 6 / job.data
        async with job.room.stream("answer").writer(job) as out:
            await job.step("draft", lambda: calls.append("draft") or out.append("Draft. "))
            found = await job.join([await job.spawn(f"child-{number}", "q", number) for number in (1, 2)])
            await out.append(f"{found}. ")
            await out.append(await job.wait_for("approval", 3600, type=str))
            await job.sleep("cool-off", 0.05)
        return job.tries

    await room.queue("q").configure(v1.QueueSettings(max_attempts=1))
    job = await room.queue("q").submit(None)
    token = conclave.sign_token("worker", ["queues.receive=q", "queues.submit=q", "streams"], room=room.name)
    async with conclave.connect(token=token) as worker, working(worker.queue("q"), handle):
        pieces = room.stream("answer").follow(job=job.id)
        first = await anext(pieces)
        assert (await until_parked(job, "approval")).state == "parked"
        [wait] = [wait async for wait in room.waits()]
        assert (wait.job, wait.kind, (wait.deadline - wait.time).total_seconds()) == (job.id, "signal", 3600)
        await job.signal("approval", "Approved.")
        pieces = [first, *[piece async for piece in pieces]]
    assert "".join(piece.text for piece in pieces) == "Draft. [6.0, 3.0]. Approved."
    assert (await job.result(), calls, any(piece.restarted for piece in pieces)) == (1, ["draft"], False)
    assert [(step.name, step.kind, step.value) for step in await job.steps()] == [
        ("draft", "work", None),
        ("child-1", "child", 6),
        ("child-2", "child", 3),
        ("approval", "signal", "Approved."),
        ("cool-off", "sleep", None),
    ]
    assert "job " not in caplog.text and "has failed" not in caplog.text


@pytest.mark.parametrize("next_wait", ["older", "newer"])
async def test_cancelled_waits_pass_their_signals_on_in_order(room, next_wait):
    job = await room.queue("q").submit(next_wait)
    async with working(room.queue("q"), several_losers):
        assert await job.result() == [1, 2, 3]


async def test_parked_parents_leave_a_limited_pool_to_their_children(client, room):
    async def handle(job, tx):
        return job.data or sum(await job.join([await job.spawn(str(number), room.name, number) for number in (1, 2)]))

    pool = client.queue(room.name, rooms=room.name)
    await pool.configure(concurrency=1)
    parents = [await room.queue(room.name).submit(None) for _ in range(3)]
    async with working(pool, handle, concurrency=8):
        assert [await parent.result() for parent in parents] == [3, 3, 3]
    await pool.reset()


async def test_early_signal_is_kept_and_a_late_one_or_too_many_are_refused(room):
    job = await room.queue("q").submit(None)
    await asyncio.gather(*(job.signal(f"signal-{number}", number) for number in range(100)))
    with pytest.raises(errors.RecordLimit, match="100"):
        await job.signal("one more")
    await room.queue("q").work(lambda job, tx: job.wait_for("signal-7"), limit=1)
    assert await job.result() == 7
    with pytest.raises(errors.JobEnded):
        await job.signal("late")


async def test_signal_reaches_a_handler_whose_step_still_runs(room):
    began = asyncio.Event()

    async def handle(job, tx):
        thinking = asyncio.create_task(job.step("think", lambda: began.set() or asyncio.Event().wait()))
        reason = await job.wait_for("stop")
        thinking.cancel()
        return [reason, job.attempt]

    job = await room.queue("q").submit(None)
    async with working(room.queue("q"), handle):
        await began.wait()
        await job.signal("stop", "enough")
        assert await job.result() == ["enough", 1]


async def test_link_gives_its_signal(room):
    job = await room.queue("q").submit(None)
    url = await job.signal_url("approval", "yes", ttl=600)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    (await asyncio.to_thread(opener.open, url, b"")).close()
    await room.queue("q").work(lambda job, tx: job.wait_for("approval"), limit=1)
    assert await job.result() == "yes"


async def test_cancelling_a_parked_parent_cancels_its_child(room):
    async def handle(job, tx):
        await (await job.spawn("child", "unserved", None)).result()

    job = await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=1)
    [wait] = (await job.status()).waits
    assert await job.cancel()
    with pytest.raises(conclave.JobCancelled):
        await room.job(wait.child).result()


@pytest.mark.parametrize(("group", "cause"), [("", "16"), ("own", "group")])
async def test_children_without_end_or_behind_their_parent_fail_at_once(room, group, cause):
    tries = set()

    async def handle(job, tx):
        tries.add(job.tries)
        [ending] = await job.join([await job.spawn("child", "q", None, group=group)])
        return str(ending)

    job = await room.queue("q").submit(None, group=group)
    async with working(room.queue("q"), handle):
        with contextlib.suppress(conclave.JobFailed):
            await job.result()
    status = await job.status()
    assert cause in (status.result or status.error).rpartition("has failed")[2] and tries == {1}


async def test_redrive_keeps_key_steps_and_caught_failures_and_the_dead_letter_names_its_origin(room):
    calls, origins = [], []

    async def order(job, tx):
        with contextlib.suppress(ZeroDivisionError):
            await job.step("card", lambda: calls.append("card") or 1 / 0)
        key = await job.step("wallet", lambda: calls.append("wallet") or job.key)
        await job.step("mail", lambda: 1 / len(origins))
        return [key == job.key, job.tries]

    def inspect(job, tx):
        origins.append(job.dead_letter)
        raise conclave.Retry("only looking", 0)

    await room.queue("q").configure(v1.QueueSettings(max_attempts=1))
    job = await room.queue("q").submit(None)
    await room.queue("q").work(order, limit=1)
    await room.queue("q.dead").work(inspect, limit=1)
    [origin] = origins
    assert (origin.queue, origin.job, origin.reason, origin.attempts) == ("q", job.id, "too_many_attempts", 1)
    assert [failure.reason for failure in origin.failures] == ["division by zero"]
    await room.raw.redrive_items(v1.RedriveItemsRequest(parent=room.queue("q.dead").path))
    await room.queue("q").work(order, limit=1)
    assert (await job.result(), calls) == ([True, 1], ["card", "wallet"])


async def test_job_of_a_copied_room_has_the_key_of_the_original(client, room):
    await room.queue("q").submit(None)
    await asyncio.to_thread(
        subprocess.run, [os.environ["CONCLAVE_BIN"], "rooms", "fork", room.name, f"{room.name}-b"], check=True
    )
    keys = []
    await client.queue("q", rooms=f"{room.name}*").work(lambda job, tx: keys.append(job.key), limit=2)
    assert keys == [f"{await room.uid()}/q/1"] * 2


async def test_spared_retry_uses_no_attempt(room):
    def handle(job, tx):
        if job.attempt < 3:
            raise conclave.Retry("429", 0, spare=True)
        return job.tries

    await room.queue("q").configure(v1.QueueSettings(max_attempts=1))
    job = await room.queue("q").submit(None)
    await room.queue("q").work(handle, limit=3)
    assert await job.result() == 1


async def test_second_job_for_an_ended_stream_fails_at_once_and_its_reader_gets_no_other_text(room):
    async def answer(job, tx):
        async with job.room.stream("answer").writer(job) as out:
            await out.append(job.data)

    await room.queue("q").submit("first")
    second = await room.queue("q").submit("second")
    await room.queue("q").work(answer, limit=1)
    await room.queue("q").work(answer, limit=1)
    assert "path of its own" in (await second.status()).error
    with pytest.raises(conclave.StreamFailed):
        await text_of(room.stream("answer").follow(job=second.id))


async def test_handlers_that_await_their_own_queue_in_all_slots_let_the_children_run(room, monkeypatch, caplog):
    monkeypatch.setattr(_deadlocks, "STUCK_SECONDS", 0.05)

    async def handle(job, tx):
        async def start():
            return (await job.room.queue("q").submit("child")).id

        return "done" if job.data == "child" else await job.room.job(await job.step("start", start)).result()

    parents = [await room.queue("q").submit("parent") for _ in range(2)]
    async with working(room.queue("q"), handle, concurrency=2):
        assert [await parent.result() for parent in parents] == ["done", "done"]
    assert "job.spawn" in caplog.text


@pytest.mark.parametrize(
    "use",
    [
        lambda client, start: client.queue("q", rooms=f"{start}*"),
        lambda client, start: list(client.rooms(start)),
        lambda client, start: conclave.sign_token("ada", ["state"], rooms=f"{start}*"),
    ],
)
def test_pattern_that_is_longer_than_a_grouped_name_keeps_warns_once(blocking_client, monkeypatch, caplog, use):
    monkeypatch.setattr(_names, "_warned", set())
    use(blocking_client, "organisation")
    assert not caplog.records
    use(blocking_client, "organisation-")
    use(blocking_client, "organisation-")
    assert caplog.text.count("`organisation-*` misses ids with a slash") == 1


def test_settings_of_a_pool_change_one_by_one_and_a_limit_of_zero_is_refused(blocking_client, blocking_room):
    pool = blocking_client.queue(blocking_room.name)
    pool.configure(max_attempts=3, backoff=0.5, per_group=5)
    expected = v1.PoolSettings(name=pool.path, max_attempts=3, backoff={"nanos": 500_000_000}, concurrency=200)
    assert pool.configure(concurrency=200, per_group=None) == pool.settings() == expected
    assert expected in blocking_client.pools()
    for limit in (0, -1, 1.5):
        with pytest.raises(errors.FieldInvalid, match="per_second"):
            pool.configure(per_second=limit)
    pool.reset()
    assert pool.settings() == v1.PoolSettings(name=pool.path)


def test_parked_blocking_handler_frees_its_thread(blocking_room):
    def handle(job, tx):
        return job.data or job.spawn("child", "q", "from the child").result()

    job = blocking_room.queue("q").submit(None)
    blocking_room.queue("q").work(handle, limit=3)
    assert job.result() == "from the child"


async def test_delivery_that_a_resumed_stream_repeats_after_its_commit_does_not_run_again(room, monkeypatch):
    queue, seen = room.queue("q"), []
    first, consume = await queue.submit("first"), queue._consume

    async def repeating(*arguments):
        async with contextlib.aclosing(consume(*arguments)) as batches:
            async for batch in batches:
                yield batch
                if batch and "second" not in seen:
                    await first.result()
                    yield batch
                    await queue.send("second")

    monkeypatch.setattr(queue, "_consume", repeating)
    await queue.work(lambda job, tx: seen.append(job.data), limit=2)
    assert seen == ["first", "second"]
