"""Creates room keys, uses each once, and revokes them."""

import json
import math
import time

from feature import Stored
from ledger import Period
from project import Project

import conclave
from conclave import v1


class RoomKeys(Stored):
    interval = 10.0
    fewest, most = 5, 7
    random_bytes = 8

    async def write(self, number: int, value: str) -> None:
        request = v1.CreateRoomKeyRequest(parent=self.room.path, participant=value.replace(" ", "."))
        request.scopes.append("rooms.read")
        key = (await self.raw.create_room_key(request)).key
        room = json.loads(await self.project.fetch(f"GET /v1/{self.room.path}", credential=key))["room"]
        assert room["uid"] == await self.room.uid(), "the key opens the room of another project"

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        keys = (await project.raw.list_room_keys(v1.ListRoomKeysRequest(parent=room.path))).room_keys
        self._names = {key.participant.replace(".", " "): key.name for key in keys}
        return [key.participant.replace(".", " ") for key in keys]

    async def delete(self, number: int, value: str) -> None:
        await self.raw.revoke_room_key(v1.RevokeRoomKeyRequest(name=self._names[value]))

    async def verify(self, project: Project, period: Period) -> int:
        """A restore keeps each revocation that the newest backup knows, and that backup follows all the load."""
        now = time.monotonic()
        # This period requires no key, and forbids each one that was ever revoked.
        await super().verify(project, Period(now, math.inf))
        return await super().verify(project, Period(period.start, now))
