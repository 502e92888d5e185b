"""Writes and closes streams."""

from feature import Stored
from project import Project

import conclave


class Streams(Stored):
    interval = 4.0
    fewest, most = 12, 18
    random_bytes = 512

    async def write(self, number: int, value: str) -> None:
        await self.room.stream(f"answers/{number}").append(value)
        await self.room.stream(f"answers/{number}").close()

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [(await room.stream(stream.path).read()).text async for stream in room.streams("answers/")]

    async def delete(self, number: int, value: str) -> None:
        await self.room.stream(f"answers/{number}").delete()
