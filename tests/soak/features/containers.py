"""Runs containers that each write a file of the room."""

from feature import Stored, eventually
from project import Project

import conclave
from conclave import v1

IMAGE = "localhost/busybox:1"


class Containers(Stored):
    interval = 20.0
    permanent = 1
    fewest, most = 2, 3
    room_name = "yard"

    async def write(self, number: int, value: str) -> None:
        request = v1.RunContainerRequest(parent=self.room.path, id=f"c{number}", image=IMAGE)
        request.command.extend(
            ["sh", "-c", f"printf '{value}' >/data/.conclave-new; mv /data/.conclave-new /data/{number}"]
        )
        request.mounts.add(path="/data", room_folder="results")
        name = (await self.raw.run_container(request)).container.name

        async def has_ended() -> bool:
            found = (await self.raw.get_container(v1.GetContainerRequest(name=name, wait=True))).container
            assert found.exit_code == 0, f"{name} has failed: {found}"
            return found.state == found.STATE_EXITED

        await eventually(f"the end of {name}", has_ended)
        await self.raw.delete_container(v1.DeleteContainerRequest(name=name))

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        return [(await room.files.read(file.path)).decode() async for file in room.files.list("results/")]

    async def delete(self, number: int, value: str) -> None:
        await self.room.files.delete(f"results/{number}")
