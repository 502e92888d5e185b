"""Submits jobs to a pool, whose worker streams, commits and returns a result. Each job must commit once."""

import asyncio

from feature import Stored
from project import Project

import conclave


class Jobs(Stored):
    interval = 6.0
    fewest, most = 8, 12
    room_name = "chat-1"

    async def prepare(self) -> None:
        await super().prepare()
        self._ids: dict[str, str] = {}
        self.run_in_background(_work(self.project))

    async def write(self, number: int, value: str) -> None:
        await self.room.queue("prompts", str).submit(value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        """Awaits the results. A restored cluster needs a worker of its own for the jobs that were unfinished."""
        worker = asyncio.create_task(asyncio.sleep(0) if project is self.project else _work(project))
        try:
            ids = [job.id async for job in room.queue("prompts").jobs()]
            values = [await room.job(id).result(str) for id in ids]
        finally:
            worker.cancel()
            await asyncio.wait([worker])
        self._ids = dict(zip(values, ids, strict=True))
        return values

    async def delete(self, number: int, value: str) -> None:
        id = self._ids[value]
        await self.room.job(id).delete()
        commits = await self.room.state.get(f"commits/{id}", int)
        assert commits == 1, f"the job {id} has committed {commits} times"
        assert (await self.room.stream(id).read()).text == value, f"the job {id} has a wrong stream"
        await self.room.state.delete(f"commits/{id}")
        await self.room.stream(id).delete()


async def _work(project: Project) -> None:
    await project.client.queue("prompts", str, rooms="chat-*").work(_answer, concurrency=4)


async def _answer(job: conclave.Job[str], tx: conclave.Transaction) -> str:
    await job.progress("thinking")
    answer = await job.step("think", lambda: job.data, str)
    async with job.room.stream(job.id).writer(job) as out:
        await out.append(answer)
    tx.state.add(f"commits/{job.id}")
    return answer
