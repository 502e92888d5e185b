"""Copies a room, in turn as a fork and through an archive, and deletes the copies."""

from feature import Stored, eventually
from project import Project

import conclave
from conclave import v1


class Archives(Stored):
    interval = 16.0
    fewest, most = 4, 6
    room_name = "original"

    async def write(self, number: int, value: str) -> None:
        async with self.room.transaction() as tx:
            tx.state.put("value", value)
            tx.files.write("value", value)
        frames = await self._export() if number % 2 else []
        request = v1.CreateRoomImportRequest(parent=f"rooms/copy-{number}", source="" if frames else self.room.path)
        name = (await self.raw.create_room_import(request)).room_import.name
        for frame in frames:
            await self.raw.write_room_import(v1.WriteRoomImportRequest(name=name, data=frame))

        async def is_done() -> bool:
            found = (await self.raw.get_room_import(v1.GetRoomImportRequest(name=name))).room_import
            assert found.state != found.STATE_FAILED, f"{name} has failed: {found.error}"
            return found.state == found.STATE_DONE

        await eventually(name, is_done)
        await self.raw.delete_room_import(v1.DeleteRoomImportRequest(name=name))

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        values = []
        async for listed in project.client.rooms("copy-"):
            copy = await project.client.room(listed.name)
            values.append((await copy.files.read("value")).decode())
            assert await copy.state.get("value", str) == values[-1], f"{listed.name} is incomplete"
        return values

    async def delete(self, number: int, value: str) -> None:
        await self.raw.delete_room(v1.DeleteRoomRequest(name=f"rooms/copy-{number}"))

    async def _export(self) -> list[bytes]:
        frames, request = [], v1.ExportRoomRequest(name=self.room.path)
        while True:
            page = await self.raw.export_room(request)
            frames.append(page.data)
            if not page.next_page_token:
                return frames
            request.page_token = page.next_page_token
