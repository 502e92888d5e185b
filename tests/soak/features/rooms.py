"""Creates rooms with an entry, a file and a database each, and deletes them."""

from feature import Stored
from project import Project

import conclave
from conclave import v1


class Rooms(Stored):
    interval = 10.0
    fewest, most = 5, 6

    async def write(self, number: int, value: str) -> None:
        await self.raw.create_room(v1.CreateRoomRequest(name=f"rooms/brief-{number}", metadata={"value": value}))
        room = await self.project.client.room(f"brief-{number}")
        async with room.transaction() as tx:
            tx.state.put("value", value)
            tx.files.write("value", value)
        await (await room.database("notes", create=True)).execute("CREATE TABLE note (text)")

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [listed.metadata["value"] async for listed in project.client.rooms("brief-")]

    async def delete(self, number: int, value: str) -> None:
        await self.raw.delete_room(v1.DeleteRoomRequest(name=f"rooms/brief-{number}"))
