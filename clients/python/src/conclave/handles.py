"""A job, as its sender sees it."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from conclave import _deadlocks, _writes, errors, v1
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._replay.output import unpack
from conclave._values import R, decode, duration
lazy from conclave.room import Room


@dataclass(frozen=True, slots=True)
class JobStep:
    """A step or a wait."""

    #: The id of its job.
    job: str
    name: str
    #: `work`, `sleep`, `signal` or `child`.
    kind: str
    #: `open`, `complete`, `failed`, `cancelled` or `timed_out`.
    state: str
    #: The result, the signal's value, or a description of the failure.
    value: Any
    #: Position in the order in which the job's steps have ended; 0 for an open wait.
    number: int
    #: Time at which an open wait began, or at which the step ended.
    time: datetime | None
    deadline: datetime | None
    signal: str
    #: The participant that gave the signal.
    signaller: str
    #: The id of the child.
    child: str


@dataclass(frozen=True, slots=True)
class JobStatus:
    #: `waiting`, `running`, `parked`, `complete`, `failed` or `cancelled`.
    state: str
    attempt: int
    progress: Any
    result: Any
    error: str
    #: The waits for which the job is parked.
    waits: tuple[JobStep, ...] = ()


class JobHandle:
    """A job that was submitted. `Room.job` returns a handle for its id, also in another process."""

    def __init__(self, room: Room, id: str) -> None:
        self.id = id
        self._room = room
        self._raw = room.raw
        self._name = f"{room.path}/jobs/{id}"

    async def result(self, type: type[R] | None = None) -> R:
        """Waits for what the handler returns. Raises `JobFailed` or `JobCancelled`.

        In a handler, this keeps the worker's slot; `Job.spawn` does not.
        """
        job = v1.Job()
        async with _deadlocks.waiting(self._room.path, self.id) as note, aclosing(self._watch()) as jobs:
            async for job in jobs:
                note(job.state)
        if job.state == v1.JobState.JOB_STATE_CANCELLED:
            raise errors.JobCancelled(f"the job {self.id} was cancelled")
        if job.state != v1.JobState.JOB_STATE_COMPLETE:
            raise errors.JobFailed(f"the job {self.id} has failed: {job.error}")
        return value_of(job.result, type)

    async def status(self) -> JobStatus:
        return _status((await self._raw.get_job(v1.GetJobRequest(name=self._name))).job)

    async def watch(self) -> AsyncGenerator[JobStatus]:
        """Yields the status and its changes, until the job has ended."""
        last = None
        async with aclosing(self._watch()) as jobs:
            async for job in jobs:
                if (status := _status(job)) != last:
                    yield (last := status)

    async def signal(self, name: str, value: object = None) -> None:
        """Ends the job's wait for this signal, or keeps the signal until it waits. Raises `JobEnded`."""
        await self._raw.signal_job(v1.SignalJobRequest(name=self._name, signal=name, value=_writes.job_value(value)))

    async def signal_url(self, name: str, value: object = None, *, ttl: float | None = None) -> str:
        """Returns the URL of a page on which a person without a token gives this signal, by default for seven days."""
        request = v1.SignSignalUrlRequest(
            name=self._name, signal=name, value=_writes.job_value(value), ttl=duration(ttl)
        )
        return self._room._connection.address.rstrip("/") + (await self._raw.sign_signal_url(request)).path

    async def steps(self) -> list[JobStep]:
        """Returns the steps and waits in the order of their ends, and then the open waits."""
        request = v1.ListJobStepsRequest(parent=self._name, page_size=MAX_PAGE_SIZE)
        found = [step async for page in pages(self._raw.list_job_steps, request) for step in page.steps]
        found.sort(key=lambda step: (step.state == step.STATE_OPEN, step.number))
        return [job_step(step, self.id) for step in found]

    async def cancel(self) -> bool:
        """Stops the job and its children. The job then commits nothing. Returns false if it had ended."""
        return (await self._raw.cancel_job(v1.CancelJobRequest(name=self._name))).cancelled

    async def delete(self) -> None:
        """Cancels the job, or deletes its result."""
        await self._raw.delete_job(v1.DeleteJobRequest(name=self._name))

    async def _watch(self) -> AsyncGenerator[v1.Job]:
        async with aclosing(self._raw.watch_job(v1.WatchJobRequest(name=self._name))) as responses:
            async for response in responses:
                for event in response.event_batch.events:
                    yield event.job


def value_of(value: v1.JobValue, type: type[R] | None = None) -> R:
    """Decodes a value, which is `None` if it is absent."""
    value = value if value.data or value.content_type else _writes.job_value(None)
    return decode(value.data, value.content_type, type)


def job_step(step: v1.JobStep, job: str) -> JobStep:
    return JobStep(
        job=job,
        name=step.name,
        kind=step.Kind.Name(step.kind).removeprefix("KIND_").lower(),
        state=step.State.Name(step.state).removeprefix("STATE_").lower(),
        value=value_of(unpack(step.value)[1] if step.kind == step.KIND_WORK else step.value),
        number=step.number,
        time=step.time.ToDatetime(UTC) if step.HasField("time") else None,
        deadline=step.expire_time.ToDatetime(UTC) if step.HasField("expire_time") else None,
        signal=step.signal,
        signaller=step.signaller,
        child=step.child,
    )


def _status(job: v1.Job) -> JobStatus:
    state = v1.JobState.Name(job.state).removeprefix("JOB_STATE_").lower()
    waits = tuple(job_step(wait, job.id) for wait in job.waits)
    return JobStatus(state, job.attempt, value_of(job.progress), value_of(job.result), job.error, waits)
