"""Writes an entry and a file in one commit, under a lock."""

from feature import Stored
from project import Project

import conclave


class Commits(Stored):
    interval = 4.0
    fewest, most = 12, 18

    async def write(self, number: int, value: str) -> None:
        async with self.room.lock("books") as lock, self.room.transaction() as tx:
            tx.fence(lock)
            tx.state.put(f"commits/{number}", value)
            tx.files.write(f"commits/{number}", value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        entries = {entry.key: entry.value async for entry in room.state.list("commits/", str)}
        files = {file.path: (await room.files.read(file.path)).decode() async for file in room.files.list("commits/")}
        assert entries == files, f"only a part of a commit is there: {entries.items() ^ files.items()}"
        return list(entries.values())

    async def delete(self, number: int, value: str) -> None:
        async with self.room.transaction() as tx:
            tx.state.delete(f"commits/{number}")
            tx.files.delete(f"commits/{number}")
