"""The steps and waits of a job, as far as one attempt knows them. The caller makes one call at a time."""

from collections.abc import AsyncGenerator, Iterable

from conclave import v1
from conclave._generated.raw import Raw
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._values import duration

#: With more waits than this, a list is cheaper than a call for each.
MAX_SINGLE_READS = 4

_Step = v1.JobStep


class Journal:
    def __init__(self, raw: Raw, job: str, attempt: int) -> None:
        self.steps: dict[str, v1.JobStep] = {}
        #: The highest number when the job last parked, if it has.
        self.parked_after: int | None = None
        #: The highest number of which the attempt has heard.
        self.highest = 0
        self._raw = raw
        self._job = job
        self._attempt = attempt
        #: All steps up to this number are in `steps`.
        self._known = 0
        self._numbers: set[int] = set()
        #: By open wait: a number up to which it had not ended.
        self._open_until: dict[str, int] = {}

    def is_open(self, name: str) -> bool:
        return name in self.steps and self.steps[name].state == _Step.STATE_OPEN

    def has_ended(self, name: str) -> bool:
        """True if the step has a result for the handler."""
        return name in self.steps and not self.is_open(name) and not self.is_withdrawn(name)

    def is_complete(self, name: str) -> bool:
        return name in self.steps and self.steps[name].state == _Step.STATE_COMPLETE

    def is_withdrawn(self, name: str) -> bool:
        step = self.steps.get(name)
        return step is not None and (step.kind, step.state) == (_Step.KIND_SIGNAL, _Step.STATE_CANCELLED)

    def may_have_ended(self, wait: str) -> bool:
        return max(self._known, self._open_until.get(wait, 0)) < self.highest

    def precedes_parking(self, number: int) -> bool:
        return self.parked_after is not None and number <= self.parked_after

    async def load(self) -> None:
        while True:
            request = v1.ListJobStepsRequest(parent=self._job, page_size=MAX_PAGE_SIZE)
            first, *others = found = [page async for page in pages(self._raw.list_job_steps, request)]
            if all(page.last_step == first.last_step for page in others):
                break
        self.steps = {step.name: step for page in found for step in page.steps}
        self.parked_after = first.parked_after_step if first.HasField("parked_after_step") else None
        self._known = first.last_step
        self.highest = max(self.highest, first.last_step)

    async def read(self, waits: list[str]) -> None:
        if len(waits) > MAX_SINGLE_READS:
            return await self.load()
        for name in waits:
            self._open_until[name] = self.highest
            found = await self._raw.get_job_step(v1.GetJobStepRequest(name=self._job, step=name))
            if found.HasField("result"):
                found.step.value.CopyFrom(found.result)
            self._add(found.step)

    async def store(self, step: v1.JobStep) -> None:
        request = v1.UpdateJobRequest(name=self._job, attempt=self._attempt, step=step.name, result=step.value)
        request.failed, request.nested = step.state == _Step.STATE_FAILED, step.nested
        step.number = (await self._raw.update_job(request)).step_number
        self._add(step)

    async def forget(self, name: str) -> None:
        await self._forget(name)
        del self.steps[name]

    async def withdraw(self, wait: str) -> None:
        """Ends a wait for a signal, and gives back the signal that it has taken. A timed-out wait stays as it is."""
        if number := await self._forget(wait):
            self._add(_Step(name=wait, kind=_Step.KIND_SIGNAL, state=_Step.STATE_CANCELLED, number=number))
        else:
            await self.read([wait])

    async def begin_wait(self, name: str, signal: str, seconds: float | None) -> None:
        request = v1.BeginJobWaitRequest(
            name=self._job, attempt=self._attempt, step=name, signal=signal, timeout=duration(seconds)
        )
        self._open_until[name] = self.highest
        number = (await self._raw.begin_job_wait(request)).step_number
        self._add(_Step(name=name, kind=_Step.KIND_SIGNAL if signal else _Step.KIND_SLEEP, state=_Step.STATE_OPEN))
        self.highest = max(self.highest, number)

    async def spawn(self, name: str, queue: str, item: v1.NewItem) -> None:
        request = v1.SpawnJobRequest(name=self._job, attempt=self._attempt, step=name, queue=queue, item=item)
        self._open_until[name] = self.highest
        child = (await self._raw.spawn_job(request)).child
        self._add(_Step(name=name, kind=_Step.KIND_CHILD, state=_Step.STATE_OPEN, child=child))

    async def park(self, waits: Iterable[str]) -> bool:
        request = v1.ParkJobRequest(name=self._job, attempt=self._attempt, steps=waits)
        return (await self._raw.park_job(request)).parked

    def watch(self) -> AsyncGenerator[v1.WatchJobResponse]:
        return self._raw.watch_job(v1.WatchJobRequest(name=self._job))

    async def _forget(self, name: str) -> int:
        request = v1.UpdateJobRequest(name=self._job, attempt=self._attempt, step=name, forget=True)
        return (await self._raw.update_job(request)).step_number

    def _add(self, step: v1.JobStep) -> None:
        self.steps[step.name] = step
        self.highest = max(self.highest, step.number)
        self._numbers.add(step.number)
        while self._known + 1 in self._numbers:
            self._known += 1
