"""Invokes actions that write a parc room's shared state."""

from feature import Stored
from project import Project

import conclave


class Parc(Stored):
    interval = 4.0
    fewest, most = 12, 18

    async def prepare(self) -> None:
        await super().prepare()
        await self.project.json("POST /parc/rooms", {"id": "board"})

    async def write(self, number: int, value: str) -> None:
        await self._invoke("_set_state", key=f"v{number}", value=value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        shared = (await project.json("GET /parc/rooms/board/context?only=state._shared"))["state"]["_shared"]
        return [value for key, value in shared.items() if key != "_dashboard"]

    async def delete(self, number: int, value: str) -> None:
        await self._invoke("_delete_state", key=f"v{number}")

    async def _invoke(self, action: str, **params: str) -> None:
        body = {"params": {"scope": "_shared", **params}}
        await self.project.json(f"POST /parc/rooms/board/actions/{action}/invoke", body)
