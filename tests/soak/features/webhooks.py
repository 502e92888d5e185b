"""Writes files, whose events an outgoing webhook must deliver."""

import json

from ledger import Period
from project import Project

from conclave import v1

from .files import Files


class Webhooks(Files):
    interval = 6.0
    fewest, most = 8, 12
    random_bytes = 16
    room_name = "watched"

    async def prepare(self) -> None:
        await super().prepare()
        outside, path = self.deployment.outside, f"/events/{self.project.name}"
        self._bodies = outside.bodies.setdefault(path, [])
        self._delivered: set[str] = set()
        self._name = f"{self.room.path}/webhooks/out"
        settings = v1.WebhookSettings(url=outside.url + path, events=["file.written"])
        await self.raw.create_webhook(v1.CreateWebhookRequest(name=self._name, settings=settings))

    async def has_taken_effect(self, number: int, value: str) -> bool:
        while self._bodies:
            event = json.loads(self._bodies.pop())["data"]
            assert (event["project"], event["room"]) == (self.project.name, self.room_name), f"{event} is foreign"
            self._delivered.add(event["path"])
        return f"{self.name}/{number}" in self._delivered

    async def verify(self, project: Project, period: Period) -> int:
        await project.raw.get_webhook(v1.GetWebhookRequest(name=self._name))
        return await super().verify(project, period)
