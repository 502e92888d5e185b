"""Visits a service's container through a route."""

import json

from feature import Feature
from ledger import Period
from project import Project

from conclave import v1

from .containers import IMAGE


class Services(Feature):
    interval = 4.0
    room_name = "site"

    async def prepare(self) -> None:
        await super().prepare()
        _, self._page = self.new_value()
        self._domain = f"site-{self.project.name}.localhost"
        command = "sh -c 'trap exit TERM; httpd -f -p 8080 -h /site & wait'"
        storage = {"files": [{"path": "/site/index.html", "text": self._page}]}
        spec = {
            "metadata": {"name": "web"},
            "container": {"image": IMAGE, "command": command, "storage": storage},
            "ports": [{"num": 8080, "published": True, "public": True, "liveness": "/"}],
        }
        source = v1.ServiceSource(text=json.dumps(spec))
        await self.raw.create_service(v1.CreateServiceRequest(parent=self.room.path, source=source))
        rules = [v1.RouteRule(port=8080)]
        await self.raw.create_route(v1.CreateRouteRequest(parent=self.room.path, domain=self._domain, rules=rules))

    async def step(self) -> None:
        page = await self.project.fetch("GET /", None, "", Host=self._domain)
        assert page.decode() == self._page, f"the page is {page!r}"

    async def verify(self, project: Project, period: Period) -> int:
        """A restored cluster starts no container, so only the spec is compared."""
        service = await project.json(f"GET /v1/{self.room.path}/services/web")
        assert self._page in str(service), f"the service has changed: {service}"
        return 1
