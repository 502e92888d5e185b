"""Puts secrets of a room."""

from feature import Stored
from project import Project

import conclave
from conclave import v1


class Secrets(Stored):
    interval = 8.0
    fewest, most = 6, 9

    async def write(self, number: int, value: str) -> None:
        await self.raw.put_secret(v1.PutSecretRequest(name=f"{self.room.path}/secrets/s{number}", value=value.encode()))

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        listed = await project.raw.list_secrets(v1.ListSecretsRequest(parent=room.path))
        names = [secret.name for secret in listed.secrets]
        return [(await project.raw.get_secret(v1.GetSecretRequest(name=name))).value.decode() for name in names]

    async def delete(self, number: int, value: str) -> None:
        await self.raw.delete_secret(v1.DeleteSecretRequest(name=f"{self.room.path}/secrets/s{number}"))
