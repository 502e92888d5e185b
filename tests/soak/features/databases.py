"""Inserts rows into an SQLite database."""

from feature import Stored
from project import Project

import conclave


class Databases(Stored):
    random_bytes = 512

    async def prepare(self) -> None:
        await super().prepare()
        self._database = await self.room.database("shop", create=True)
        # Without a key, an insert that ran twice leaves two rows.
        await self._database.execute("CREATE TABLE item (number INTEGER, value TEXT)")

    async def write(self, number: int, value: str) -> None:
        await self._database.execute("INSERT INTO item VALUES (?, ?)", [number, value])

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [row["value"] async for row in (await room.database("shop")).query("SELECT value FROM item")]

    async def delete(self, number: int, value: str) -> None:
        await self._database.execute("DELETE FROM item WHERE number = ?", [number], expected_changes=1)
