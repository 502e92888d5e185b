"""Reads a project's usage, audit log and quota, and is refused those of another project."""

import asyncio

from feature import Feature, eventually
from ledger import Period
from project import Project

from conclave import v1


class Usage(Feature):
    interval = 20.0

    async def step(self) -> None:
        await self.raw.list_room_sizes(v1.ListRoomSizesRequest(parent=f"projects/{self.project.name}"))
        await self._check(self.project)

    async def verify(self, project: Project, period: Period) -> int:
        await self._check(project)
        return 1

    async def _check(self, project: Project) -> None:
        parent = f"projects/{project.name}"

        async def has_records() -> bool:
            days = (await project.raw.list_usage(v1.ListUsageRequest(parent=parent))).usages
            audit = await project.raw.list_audit_events(v1.ListAuditEventsRequest(parent=parent, page_size=1))
            return any(day.request_count for day in days) and len(audit.events) == 1

        await eventually("usage and audit records", has_records)
        quotas = (await project.raw.list_quotas(v1.ListQuotasRequest(parent=parent))).quotas
        assert len(quotas) == 1, f"the quotas are {quotas}"
        other = "green" if project.name == "red" else "red"
        path = f"/v1/projects/{other}/usage"
        status, answer = await asyncio.to_thread(project.gateway.fetch, path, project.key)
        assert status in (0, 403, 503), f"{path}: {status} {answer!r}"
