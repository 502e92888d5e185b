"""Calls a tool that another session offers for the whole run. A call must run once."""

from collections import Counter

from feature import Feature
from ledger import Period
from project import Project


class Calls(Feature):
    room_name = "workshop"

    async def prepare(self) -> None:
        await super().prepare()
        self._runs: Counter[str] = Counter()

        async def echo(value: str) -> str:
            self._runs[value] += 1
            return f"{self.project.name} got {value}"

        provider = await self.project.client.room(self.room_name)
        self.run_in_background((await provider.tools.offer("tools", [echo])).wait())

    async def step(self) -> None:
        _, value = self.new_value()
        answer = await self.room.tools.call("tools", "echo", value, str)
        assert (answer, self._runs[value]) == (f"{self.project.name} got {value}", 1), f"the answer was {answer!r}"

    async def verify(self, project: Project, period: Period) -> int:
        """Nothing but the room is stored."""
        assert set(self._runs.values()) <= {1}, f"a call ran twice: {self._runs.most_common(1)}"
        await project.client.room(self.room_name)
        return 1
