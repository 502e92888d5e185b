"""A job, as its handler sees it and as its sender does."""

import asyncio
import inspect
import math
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Mapping
from contextlib import aclosing, contextmanager
from dataclasses import dataclass, field
from typing import Any, TypeVar

from conclave import _writes, errors, v1
from conclave._output import Output, Step, enclosing_steps, unpack
from conclave._values import T, decode
lazy from conclave._sources import Place
lazy from conclave.room import Room

R = TypeVar("R", default=Any)


@dataclass(slots=True)
class Job[T = Any]:
    """One attempt to process an item."""

    data: T
    #: The same in every attempt, and different for every item: an idempotency key for effects outside the room.
    key: str
    delivery: v1.Delivery = field(repr=False)
    #: True once the handler's writes can no longer be committed. A long blocking handler should check it.
    is_cancelled: bool = False
    _place: Place | None = field(default=None, repr=False, compare=False)
    _used_output: Output | None = field(default=None, repr=False, compare=False)
    #: The end of the attempt's time, by `time.monotonic`.
    _deadline: float = field(default=math.inf, repr=False, compare=False)

    @property
    def id(self) -> str:
        """Unique in the room, and equal to the id of the sender's handle."""
        return self.key.partition("/")[2].replace("/", "-")

    @property
    def room(self) -> Room:
        return self._room()

    @property
    def attempt(self) -> int:
        """Number of this delivery, from 1."""
        return self.delivery.id.attempt

    @property
    def headers(self) -> Mapping[str, str]:
        return self.delivery.headers

    async def progress(self, value: object) -> None:
        """Shows the sender a value of up to 4 KiB. Of concurrent calls, the last one counts."""
        output = self._output
        progress = output.newest_progress = _writes.job_value(value)
        async with output.reporting:
            if output.newest_progress is progress:
                request = v1.UpdateJobRequest(name=self._name(), attempt=self.attempt, progress=progress)
                await self._room().raw.update_job(request)

    async def step(
        self, name: str, function: Callable[[], Awaitable[object] | object], type: type[R] | None = None
    ) -> R:
        """Calls `function`, unless an earlier attempt has finished this step. Returns the stored form, as `type`."""
        names = self._output.step_names
        if name in names:
            raise errors.FieldInvalid(f"the job has two steps named {name!r}: add a number to the name", field="step")
        names.add(name)
        try:
            found = await self._room().raw.get_job_step(v1.GetJobStepRequest(name=self._name(), step=name))
            if not found.HasField("result"):
                return await self._run_step(name, function, type)
            appends, result = unpack(found.result)
            for append in appends:
                await self._repeat(append)
            return decode(result.data, result.content_type, type)
        except BaseException:
            names.discard(name)
            raise

    async def _run_step(self, name: str, function: Callable[[], object], type: type[R] | None) -> R:
        step = Step(self._output, set(self._output.open_writers))
        step.output.running.add(step)
        token = enclosing_steps.set((*enclosing_steps.get(), step))
        cancellations = _count_cancellations()
        try:
            returned = function()
            returned = await returned if inspect.isawaitable(returned) else returned
        finally:
            enclosing_steps.reset(token)
            step.output.running.discard(step)
        # A function that swallows its cancellation returns half of its work.
        if self.is_cancelled or _count_cancellations() > cancellations or time.monotonic() >= self._deadline:
            raise asyncio.CancelledError
        with rejecting_unstorable(f"the result of the step {name!r}"):
            result = _writes.job_value(returned)
        value = decode(result.data, result.content_type, type)
        if (stored := await step.value_to_store(result)) is not None:
            request = v1.UpdateJobRequest(name=self._name(), attempt=self.attempt, step=name, result=stored)
            with rejecting_unstorable(f"the result of the step {name!r}"):
                await self._room().raw.update_job(request)
        return value

    async def _repeat(self, append: v1.AppendToStreamRequest) -> None:
        path = append.name.removeprefix("streams/")
        if writer := self._output.open_writers.get(path):
            return await writer._push(append.data)
        ttl = append.ttl.ToTimedelta().total_seconds() if append.HasField("ttl") else None
        async with (
            self._room().stream(path, append.content_type).writer(self, resume=not append.restart, ttl=ttl) as out
        ):
            await out._push(append.data)

    def _is_in_step(self) -> bool:
        return bool(self._used_output and self._used_output.enclosing())

    @property
    def _output(self) -> Output:
        self._used_output = self._used_output or Output()
        return self._used_output

    def _room(self) -> Room:
        if self._place is None:
            raise RuntimeError("this job does not come from a worker")
        return self._place.room

    def _name(self) -> str:
        return f"{self._room().path}/jobs/{self.id}"


@contextmanager
def rejecting_unstorable(what: str) -> Generator[None]:
    """Fails the job at once if a value cannot be stored. Further attempts would pay for the same failure."""
    try:
        yield
    except (errors.WrongType, errors.TooLarge) as error:
        raise errors.Reject(f"{what} cannot be stored: {error.message}") from error


def _count_cancellations() -> int:
    task = asyncio.current_task()
    return task.cancelling() if task else 0


@dataclass(frozen=True, slots=True)
class JobStatus:
    #: `waiting`, `running`, `complete`, `failed` or `cancelled`.
    state: str
    attempt: int
    progress: Any
    result: Any
    error: str


class JobHandle:
    """A job that was submitted. `Room.job` returns a handle for its id, also in another process."""

    def __init__(self, room: Room, id: str) -> None:
        self.id = id
        self._raw = room.raw
        self._name = f"{room.path}/jobs/{id}"

    async def result(self, type: type[R] | None = None) -> R:
        """Waits for what the handler returns. Raises `JobFailed` or `JobCancelled`."""
        job = v1.Job()
        async for latest in self._watch():
            job = latest
        if job.state == v1.JobState.JOB_STATE_CANCELLED:
            raise errors.JobCancelled(f"the job {self.id} was cancelled")
        if job.state != v1.JobState.JOB_STATE_COMPLETE:
            raise errors.JobFailed(f"the job {self.id} has failed: {job.error}")
        result = job.result if job.HasField("result") else _writes.job_value(None)
        return decode(result.data, result.content_type, type)

    async def status(self) -> JobStatus:
        return _status((await self._raw.get_job(v1.GetJobRequest(name=self._name))).job)

    async def watch(self) -> AsyncGenerator[JobStatus]:
        """Yields the status and its changes, until the job has ended."""
        async with aclosing(self._watch()) as jobs:
            async for job in jobs:
                yield _status(job)

    async def cancel(self) -> bool:
        """Stops the job, which then commits nothing. Returns false if it had ended."""
        return (await self._raw.cancel_job(v1.CancelJobRequest(name=self._name))).cancelled

    async def delete(self) -> None:
        """Cancels the job, or deletes its result."""
        await self._raw.delete_job(v1.DeleteJobRequest(name=self._name))

    async def _watch(self) -> AsyncGenerator[v1.Job]:
        async with aclosing(self._raw.watch_job(v1.WatchJobRequest(name=self._name))) as responses:
            async for response in responses:
                for event in response.event_batch.events:
                    yield event.job


def _status(job: v1.Job) -> JobStatus:
    progress = decode(job.progress.data, job.progress.content_type) if job.HasField("progress") else None
    result = decode(job.result.data, job.result.content_type) if job.HasField("result") else None
    state = v1.JobState.Name(job.state).removeprefix("JOB_STATE_").lower()
    return JobStatus(state, job.attempt, progress, result, job.error)
