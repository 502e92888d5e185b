"""Joins a room in a new session, sends an ephemeral message to a listener, and leaves."""

from feature import Feature, eventually
from ledger import Period
from project import Project


class Presence(Feature):
    interval = 10.0
    room_name = "hall"

    async def prepare(self) -> None:
        await super().prepare()
        self._heard = ""
        self.run_in_background(self._listen())

    async def step(self) -> None:
        _, value = self.new_value()
        visitor = await self.project.client.room(self.room_name)

        async def is_seen_and_heard() -> bool:
            await visitor.messages.send(value)
            people = await self.room.presence.list()
            return [person.attributes["value"] for person in people.values()] == [value] and self._heard == value

        try:
            await visitor.presence.join({"value": value}, replace=True)
            await eventually("the visitor", is_seen_and_heard)
            await visitor.presence.leave()
        finally:
            await visitor.close()

    async def verify(self, project: Project, period: Period) -> int:
        """Nothing but the room is stored."""
        await project.client.room(self.room_name)
        return 1

    async def _listen(self) -> None:
        async for message in self.room.messages.listen():
            assert message.data.startswith(self.project.name), f"{message.data!r} is foreign"
            self._heard = message.data
