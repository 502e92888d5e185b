"""Posts to a route that leads to a queue."""

import json

from feature import Queued

from conclave import v1


class Routes(Queued):
    async def prepare(self) -> None:
        await super().prepare()
        self._domain = f"{self.project.name}.localhost"
        rule = v1.RouteRule(queue=self.name, public=True)
        await self.raw.create_route(v1.CreateRouteRequest(parent=self.room.path, domain=self._domain, rules=[rule]))

    async def write(self, number: int, value: str) -> None:
        await self.project.fetch("POST /", {"value": value}, "", Host=self._domain)

    def value_of(self, body: bytes) -> str:
        return str(json.loads(body)["value"])
