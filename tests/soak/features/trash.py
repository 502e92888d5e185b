"""Deletes things of every kind into the trash. Later brings each back, compares it, and erases it."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from deletables import KINDS, PREFIX, Deletable
from feature import Stored
from ledger import Period
from project import Project

import conclave
from conclave.trash import TrashEntry


class Trash(Stored):
    """Works in a project of its own, whose trash has the default period, so only purging keeps it small."""

    interval = 5.0
    permanent = len(KINDS)
    fewest, most = 4, 7

    async def prepare(self) -> None:
        await super().prepare()
        self._project_name = f"{self.project.name}-trash"
        self._key = await asyncio.to_thread(self.deployment.create_project, self._project_name, "7d")
        self._values: dict[str, str] = {}
        #: The names whose deletion was acknowledged, and whose return has not begun.
        self._deleted: set[str] = set()
        async with self._connect(self.project) as client:
            await client.room(self.room_name, create=True)

    async def write(self, number: int, value: str) -> None:
        name = f"{PREFIX}{number}"
        self._values[name] = value
        async with self._connect(self.project) as client:
            things = await self._things(client, name)
            await things.create(name, value)
            await things.delete(name, purge=False)
        self._deleted.add(name)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        """Returns what is in the trash and what is outside it, so a thing in both places counts as doubled."""
        async with self._connect(project) as client:
            names = [_name_of(entry) async for entry in client.trash.list()]
            room = await client.room(self.room_name)
            for kind in KINDS:
                names += await kind(client, room).names()
        return [self._values.get(name, name) for name in names]

    async def delete(self, number: int, value: str) -> None:
        """Erases in turn by purging the trash, and by a final deletion."""
        name = f"{PREFIX}{number}"
        async with self._connect(self.project) as client:
            things, entry = await self._things(client, name), await self._find(client, name)
            assert entry or name not in self._deleted, f"{name} was deleted, but is not in the trash"
            self._deleted.discard(name)
            if entry:
                await self._restore(client, entry)
            if entry and number // len(KINDS) % 2:
                await things.delete(name, purge=False)
                entry = await self._find(client, name)
                assert entry, f"{name} was deleted again, but is not in the trash"
                await client.trash.purge(entry)
            else:
                await things.delete(name, purge=True)

    async def verify(self, project: Project, period: Period) -> int:
        """Also compares the content of all entries, and leaves them in the trash for the last backup."""
        count = await super().verify(project, period)
        async with self._connect(project) as client:
            for entry in [entry async for entry in client.trash.list()]:
                await self._restore(client, entry)
                await (await self._things(client, _name_of(entry))).delete(_name_of(entry), purge=False)
        return count

    async def _restore(self, client: conclave.Client, entry: TrashEntry) -> None:
        name = _name_of(entry)
        await client.trash.restore(entry)
        found = await (await self._things(client, name)).read(name)
        assert found == [self._values[name]], f"the {entry.kind} {name} has come back as {found}"

    async def _find(self, client: conclave.Client, name: str) -> TrashEntry | None:
        entries = {_name_of(entry): entry async for entry in client.trash.list()}
        return entries.get(name)

    async def _things(self, client: conclave.Client, name: str) -> Deletable:
        return KINDS[int(name.removeprefix(PREFIX)) % len(KINDS)](client, await client.room(self.room_name))

    @asynccontextmanager
    async def _connect(self, beside: Project) -> AsyncIterator[conclave.Client]:
        async with Project(self._project_name, self._key, beside.gateway).client as client:
            yield client


def _name_of(entry: TrashEntry) -> str:
    return entry.path or entry.room
