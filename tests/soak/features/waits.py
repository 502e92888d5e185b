"""Runs jobs through every kind of wait and every end of one. Each then stays parked until its approval."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import outcomes
from feature import Stored, eventually
from ledger import Period
from project import Project

import conclave
from conclave import errors

# The worker would warn of each child that fails or is cancelled as planned.
logging.getLogger("conclave").addFilter(lambda record: "/parts" not in record.getMessage())


class Waits(Stored):
    """A value is a signal. It races with the job's start, so it comes before or after its wait has begun."""

    interval = 10.0
    fewest, most = 3, 5
    room_name = "desk"

    async def prepare(self) -> None:
        await super().prepare()
        self._ids: dict[str, str] = {}
        self.run_in_background(_work(self.project, self.room))

    async def write(self, number: int, value: str) -> None:
        await (await self.room.queue("tickets").submit(None)).signal("value", value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        ids = [job.id async for job in room.queue("tickets").jobs()]
        found = [(value, id) for id in ids if (value := await _read_value(room, id))]
        self._ids = dict(found)
        return [value for value, _ in found]

    async def delete(self, number: int, value: str) -> None:
        id = self._ids[value]
        await _approve(self.room, id, value)
        children = [step.child for step in await self.room.job(id).steps() if step.child]
        await self.room.job(id).delete()
        for child in children:
            # The record of a failed child can end with its dead letter.
            with suppress(errors.JobNotFound):
                await self.room.job(child).delete()
        await self.room.state.delete_prefix(f"{id}/")
        await self.room.queue("parts.dead").purge()

    async def verify(self, project: Project, period: Period) -> int:
        """Also approves all jobs, so those that were parked for the whole run, or in a backup, must wake."""
        room = await project.client.room(self.room_name)
        async with _working(project, room):
            count = await super().verify(project, period)
            for value, id in self._ids.items():
                await _approve(room, id, value)
        return count


async def _read_value(room: conclave.Room, id: str) -> str | None:
    """Waits until the job needs a signal or has ended, and checks its past. Returns `None` if it has got no value."""
    handle = room.job(id)

    async def is_at_rest() -> bool:
        status = await handle.status()
        assert status.state not in ("failed", "cancelled"), f"the job {id} is {status.state}: {status.error}"
        return status.state == "complete" or any(wait.name in ("value", "approval") for wait in status.waits)

    await eventually(f"the waits of the job {id}", is_at_rest)
    steps = {step.name: step for step in await handle.steps()}
    if steps["value"].state == "open":
        return None
    outcomes.check_steps(steps)
    commits = await room.state.get(f"{id}/children", int)
    assert commits == 1, f"the children of the job {id} have committed {commits} times"
    return str(steps["value"].value)


async def _approve(room: conclave.Room, id: str, value: str) -> None:
    with suppress(errors.JobEnded):
        await room.job(id).signal("approval", f"yes to {id}")
    result: object = await room.job(id).result()
    assert result == [value, "JobFailed", "JobCancelled", "WaitTimedOut", f"yes to {id}"], f"{id} returned {result}"
    commits = await room.state.get(f"{id}/parent", int)
    assert commits == 1, f"the job {id} has committed {commits} times"


@asynccontextmanager
async def _working(project: Project, room: conclave.Room) -> AsyncIterator[None]:
    worker = asyncio.create_task(_work(project, room))
    try:
        yield
    finally:
        worker.cancel()
        await asyncio.wait([worker])


async def _work(project: Project, room: conclave.Room) -> None:
    async with asyncio.TaskGroup() as workers:
        workers.create_task(project.client.queue("tickets", rooms=room.name).work(_ticket, concurrency=4))
        workers.create_task(room.queue("parts").work(_part, concurrency=4))


async def _ticket(job: conclave.Job, tx: conclave.Transaction) -> list[str]:
    """Returns what each wait has given it."""
    value = await job.wait_for("value", type=str)
    children = [await job.spawn(name, "parts", [name, job.id, value]) for name in outcomes.CHILDREN]
    _: object = await job.step("cancel", job.room.job(children[-1].id).cancel)
    seen = [end if isinstance(end, str) else type(end).__name__ for end in await job.join(children, str)]
    await job.sleep("nap", outcomes.NAP_SECONDS)
    try:
        seen.append(await job.wait_for("never", outcomes.NAP_SECONDS, type=str))
    except errors.WaitTimedOut:
        seen.append("WaitTimedOut")
    seen.append(await job.wait_for("approval", type=str))
    tx.state.add(f"{job.id}/parent")
    return seen


async def _part(job: conclave.Job[list[str]], tx: conclave.Transaction) -> str:
    """Only the child that returns may commit."""
    name, parent, value = job.data
    tx.state.add(f"{parent}/children")
    if name == "fails":
        raise conclave.Reject("as planned")
    if name == "is-cancelled":
        await job.wait_for("never", type=str)
    return value
