"""Consumes the items of a schedule. Each run must send exactly one, also after an outage."""

from datetime import UTC, datetime, timedelta

from feature import Feature, eventually
from ledger import Period
from project import Project

from conclave import v1

PACE = timedelta(seconds=4)


class Schedules(Feature):
    interval = 4.0

    async def prepare(self) -> None:
        await super().prepare()
        await self.room.queue("ticks").configure(v1.QueueSettings())
        self._name = f"{self.room.path}/schedules/tick"
        self._body = self.new_value()[1].encode()
        #: The number and the due time of the last item.
        self._last: tuple[int, datetime] | None = None
        settings = v1.ScheduleSettings(queue="ticks", interval=PACE, body=self._body, missed_runs="MISSED_RUNS_ALL")
        await self.raw.create_schedule(v1.CreateScheduleRequest(name=self._name, settings=settings))

    async def step(self) -> None:
        queue = self.room.queue("ticks")
        for item in [item async for item in queue.items()]:
            due = datetime.fromisoformat(item.content.headers["schedule-time"])
            assert item.content.body == self._body, f"{item.content.body!r} is foreign"
            last, self._last = self._last, (item.item, due)
            if last and last != self._last:
                assert due - last[1] == PACE, f"the run of {due} follows that of {last[1]}"
            await queue.cancel(item.item)

    async def settle(self) -> None:
        end = datetime.now(UTC)

        async def has_caught_up() -> bool:
            await self.step()
            return self._last is not None and self._last[1] > end

        await eventually("the schedule's runs", has_caught_up)

    async def verify(self, project: Project, period: Period) -> int:
        found = await project.raw.get_schedule(v1.GetScheduleRequest(name=self._name))
        assert found.schedule.settings.body == self._body, f"the schedule has changed: {found}"
        return 1
