import asyncio
import threading
import time
from dataclasses import dataclass

import pytest
from opentelemetry import trace
from relay import first, relayed

from conclave import Reject, Retry, errors, v1


@dataclass
class Order:
    id: int


async def count(job, tx):
    tx.state.add("count")


async def dead_reasons(room):
    return [item.dead_letter.failures[-1].reason async for item in room.queue("jobs.dead").items()]


async def test_concurrent_sends_keep_their_order_and_fail_one_by_one(room):
    values = [*range(200), bytes(300_000), 200]
    numbers = await asyncio.gather(*(room.queue("jobs").send(value) for value in values), return_exceptions=True)
    assert isinstance(numbers.pop(200), errors.TooLarge)
    assert [(item.item, int(item.content.body)) async for item in room.queue("jobs").items()] == [
        *zip(numbers, range(201))
    ]
    assert await room.queue("jobs").send_many("ab", message_id="same") == [numbers[-1] + 1, None]
    assert await room.queue("jobs").cancel(numbers[0])
    assert await room.queue("jobs").purge() == 201
    await room.queue("jobs").delete()
    assert [queue async for queue in room.queues()] == []


async def test_plain_function_serves_as_a_handler(room):
    await room.queue("jobs").send(1)
    await room.queue("jobs").work(lambda job, tx: tx.state.put("seen", job.data), limit=1)
    assert await room.state.get("seen") == 1


async def test_item_that_does_not_fit_is_dead_lettered_and_the_worker_goes_on(room):
    await room.queue("jobs").send_many([{"id": "1"}, b"\xff", Order(1)])
    await room.queue("jobs", Order).work(count, limit=3)
    wrong_field, not_json = await dead_reasons(room)
    assert "id: Input should be a valid integer" in wrong_field and "Invalid JSON" in not_json
    assert await room.state.get("count") == 1


async def test_failed_attempts_write_nothing_and_share_a_key(room):
    failures, keys = [ValueError("é" * 999), Retry("later", 0.001), Reject("never")], set()

    async def fail(job, tx):
        keys.add(job.key)
        tx.state.add("count")
        raise failures[job.attempt - 1]

    number = await room.queue("jobs").send(1)
    await room.queue("jobs").work(fail, limit=3)
    dead = await anext(room.queue("jobs.dead").items())
    assert [failure.reason for failure in dead.dead_letter.failures] == ["é" * 128, "later", "never"]
    assert keys == {f"{await room.uid()}/jobs/{number}"}
    assert await room.state.get("count") is None


@pytest.mark.parametrize(
    "claim", [lambda tx: tx.state.require("count", 0), lambda tx: tx.state.put("a", 1, if_revision=0)]
)
async def test_jobs_that_finish_together_see_each_others_writes(room, claim):
    together = asyncio.Barrier(4)

    async def compete(job, tx):
        await together.wait()
        claim(tx)
        tx.state.add("count")

    await room.queue("jobs").configure(v1.QueueSettings(max_attempts=1))
    await room.queue("jobs").send_many(range(4))
    await room.queue("jobs").work(compete, concurrency=4, limit=4)
    assert (await room.state.get("count"), len(await dead_reasons(room))) == (1, 3)


async def test_lost_lease_cancels_the_handler(room):
    queue, jobs = room.queue("jobs"), []

    async def lose_lease(job, tx):
        jobs.append(job)
        await room.raw.ack_deliveries(v1.AckDeliveriesRequest(parent=queue.path, deliveries=[job.delivery.id]))
        await asyncio.Event().wait()

    await queue.send(1)
    await queue.work(lose_lease, lease=1, limit=1)
    assert jobs[0].is_cancelled


async def test_cancelled_worker_finishes_its_job_and_releases_the_others(room):
    queue = room.queue("jobs")

    async def cancel_worker(job, tx):
        worker.cancel()
        await room.state.get("count")
        tx.state.add("count")

    await queue.configure(v1.QueueSettings(max_attempts=1))
    await queue.send_many(range(5))
    worker = asyncio.create_task(queue.work(cancel_worker, prefetch=4))
    await asyncio.wait([worker])
    left = await queue.describe()
    assert (await room.state.get("count"), left.ready_count, left.totals.dead) == (1, 4, 0)


async def test_jobs_have_one_effect_each_while_the_connection_breaks(room):
    await room.queue("jobs").send_many(range(100))
    async with relayed(room) as (remote, relay):
        stop = asyncio.Event()

        async def cut(job, tx):
            if job.data in (30, 60) and job.attempt == 1:
                relay.cut()
            tx.state.add(str(job.data))

        worker = asyncio.create_task(remote.queue("jobs").work(cut, concurrency=8, stop=stop))
        await first(room.state.watch(), lambda effects: len(effects) == 100)
        stop.set()
        await worker
    assert [entry.value async for entry in room.state.list()] == [1] * 100


def test_trace_reaches_a_blocking_handler_and_its_items(blocking_room):
    stop = threading.Event()

    def forward(job, tx):
        tx.queue("next").send(trace.get_current_span().get_span_context().trace_id)
        stop.set()

    with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(7, 9, is_remote=False))):
        blocking_room.queue("jobs").send(1)
    blocking_room.queue("jobs").work(forward, stop=stop)
    [item] = blocking_room.queue("next").items()
    assert (item.content.body, item.content.headers["traceparent"]) == (b"7", f"00-{7:032}-{9:016}-00")


@pytest.mark.parametrize("settings", [{}, {"backoff": {"seconds": 600}}])
async def test_failed_job_waits_by_default_or_as_its_queue_says(room, settings):
    async def await_cancelled_task(job, tx):
        cancelled = asyncio.Future()
        cancelled.cancel()
        await cancelled

    queue = room.queue("jobs")
    await queue.configure(v1.QueueSettings(**settings))
    await queue.send(1)
    start = time.monotonic()
    await queue.work(await_cancelled_task, limit=1)
    if settings:
        [item] = [item async for item in queue.items(v1.ItemState.ITEM_STATE_DELAYED)]
        assert item.ready_time.seconds - item.send_time.seconds >= 599
    else:
        await queue.work(count, limit=1)
        assert time.monotonic() - start > 0.7


async def test_stopped_worker_hands_over_a_job_that_outlasts_its_drain(room):
    queue, stop = room.queue("jobs"), asyncio.Event()

    async def hang(job, tx):
        stop.set()
        await asyncio.Event().wait()

    await queue.configure(v1.QueueSettings(max_attempts=1))
    await queue.send(1)
    await queue.work(hang, stop=stop, drain=0)
    left = await queue.describe()
    assert (left.ready_count, left.totals.dead) == (1, 0)
