"""Puts entries, and reads each from the history."""

import json

from feature import Stored
from project import Project

import conclave
from conclave import v1

#: The default of 10,000 would take too long to fill.
KEPT_CHANGES = 1_000


class State(Stored):
    random_bytes = 512

    async def prepare(self) -> None:
        await super().prepare()
        limits = v1.StateLimits(max_changes=KEPT_CHANGES)
        await self.raw.update_state_limits(v1.UpdateStateLimitsRequest(parent=self.room.path, limits=limits))

    async def write(self, number: int, value: str) -> None:
        key = f"values/{number}"
        revision = await self.room.state.put(key, value, if_revision=0)
        request = v1.ListPastEntriesRequest(parent=self.room.path, at_revision=revision, key=key)
        past = await self.raw.list_past_entries(request)
        assert [json.loads(entry.value) for entry in past.entries] == [value], f"the history lacks {key}"

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [entry.value async for entry in room.state.list("values/", str)]

    async def delete(self, number: int, value: str) -> None:
        await self.room.state.delete(f"values/{number}")
