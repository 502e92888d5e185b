"""Checked by mypy, and never run: types reach the program through both APIs."""

from typing import Any, assert_type

from conclave import Job, JobCancelled, JobFailed, Room, Transaction, blocking


async def asynchronous(room: Room) -> None:
    async def handle(job: Job[int], tx: Transaction) -> None:
        child = await job.spawn("a", "b", 1, delay=1)
        assert_type(await child.result(str), str)
        assert_type(await job.join([child], str), list[str | JobFailed | JobCancelled])
        assert_type(await job.wait_for("a", type=bool), bool)
        await job.spawn("a", "b", 1, message_id="a")  # type: ignore[call-arg]

    assert_type(await room.state.get("a", int), int | None)
    assert_type(await room.state.get("a"), Any | None)
    assert_type(await room.state.update("a", lambda count: count + 1, int), int)
    await room.state.update("a", lambda count: count - 1)
    await room.queue("a", int).work(handle, concurrency=2)
    await room.queue("a", str).work(handle)  # type: ignore[arg-type]


def without_await(room: blocking.Room) -> None:
    assert_type(room.state.get("a", int), int | None)
    assert_type(room.state.get("a"), Any | None)
    assert_type(next(room.state.watch("a", str)), dict[str, str])
    with room.lock("a") as lock:
        assert_type(room.state.put("a", 1, fence=lock), int)
    room.queue("a", int).send("one")  # type: ignore[arg-type]
