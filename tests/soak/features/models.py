"""Calls a scripted model provider through the proxy. A killed gateway may forget tokens, but none may add any."""

from feature import Feature
from ledger import Period
from project import Project

from conclave import v1


class Models(Feature):
    interval = 4.0
    _calls = 0

    async def step(self) -> None:
        _, value = self.new_value()
        self._calls += 1
        prompt = {"model": "small", "max_tokens": 5, "messages": [{"role": "user", "content": value}]}
        answer = await self.project.json("POST /models/openai/v1/chat/completions", prompt)
        assert value in answer["echo"], f"the answer to {value!r} was {answer}"

    async def verify(self, project: Project, period: Period) -> int:
        request = v1.ListModelUsageRequest(parent=f"projects/{project.name}")
        billed = sum(usage.request_count for usage in (await project.raw.list_model_usage(request)).usages)
        assert 0 < billed <= self._calls, f"{billed} of {self._calls} calls are billed"
        return 1
