"""Writes files that the hosts embed. Their volume makes the hosts recycle their logs, flush and compact."""

from feature import Stored
from project import Project

import conclave


class Files(Stored):
    random_bytes = 48 << 10

    async def write(self, number: int, value: str) -> None:
        await self.room.files.write(f"{self.name}/{number}", value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [(await room.files.read(file.path)).decode() async for file in room.files.list(f"{self.name}/")]

    async def delete(self, number: int, value: str) -> None:
        await self.room.files.delete(f"{self.name}/{number}")
