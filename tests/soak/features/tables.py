"""Inserts rows into a table with indexes, searches them, and removes the old versions."""

from feature import Stored
from project import Project

import conclave
from conclave import v1


class Tables(Stored):
    interval = 6.0
    fewest, most = 8, 12

    async def prepare(self) -> None:
        await super().prepare()
        await self.room.tables.create("notes", {"id": "Int64", "body": "Utf8", "v": "FixedSizeList(2 x Float32)"})
        await self.room.tables.create_index("notes", "body", "text")
        await self.room.tables.create_index("notes", "v", "vector")

    async def write(self, number: int, value: str) -> None:
        await self.room.tables.insert("notes", [{"id": number, "body": value, "v": [float(number), 1.0]}])
        found = [row["body"] async for row in self.room.tables.search("notes", text=value.split()[1])]
        assert found == [value], f"the search for {value!r} found {found}"
        if number % self.most == 0:
            # Versions are otherwise kept for a week.
            await self.raw.optimize_table(v1.OptimizeTableRequest(name=f"{self.room.path}/tables/notes", keep_ms=0))

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [row["body"] async for row in room.tables.query("SELECT body FROM notes")]

    async def delete(self, number: int, value: str) -> None:
        await self.room.tables.execute("DELETE FROM notes WHERE id = $1", [number])
