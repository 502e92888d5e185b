"""Ingests texts into a memory, recalls them, and forgets their sources."""

from feature import Stored
from project import Project

import conclave


class Memories(Stored):
    interval = 6.0
    fewest, most = 8, 12

    async def prepare(self) -> None:
        await super().prepare()
        self._memory = await self.room.memory("facts", create=True)

    async def write(self, number: int, value: str) -> None:
        await self._memory.ingest(value, source=f"chats/{number}")
        recalled = [match.text for match in await self._memory.recall(value.split()[1], limit=1)]
        assert recalled == [value], f"the recall of {value!r} found {recalled}"

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [record["context"] async for record in (await room.memory("facts")).records()]

    async def delete(self, number: int, value: str) -> None:
        await self._memory.forget_source(f"chats/{number}")
