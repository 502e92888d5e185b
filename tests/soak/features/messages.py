"""Posts durable messages, which a follower must get once and in order."""

from feature import Stored
from project import Project

import conclave
from conclave import v1

RETAINED = 100


class Messages(Stored):
    permanent = 0
    expires = True

    async def prepare(self) -> None:
        await super().prepare()
        retention = v1.MessageRetention(max_messages=RETAINED)
        await self.raw.update_room(v1.UpdateRoomRequest(name=self.room.path, message_retention=retention))
        self._followed: set[str] = set()
        self.run_in_background(self._follow())

    async def write(self, number: int, value: str) -> None:
        await self.room.messages.post(value)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [message.data for message in await room.messages.last(RETAINED)]

    async def has_taken_effect(self, number: int, value: str) -> bool:
        return value in self._followed

    async def delete(self, number: int, value: str) -> None:
        self._followed.discard(value)

    async def _follow(self) -> None:
        revision = 0
        async for message in self.room.messages.follow():
            assert message.revision > revision, f"revision {message.revision} came after {revision}"
            revision = message.revision
            self._followed.add(message.data)
