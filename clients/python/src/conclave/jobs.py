"""A job, as its handler sees it."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Unpack

from conclave import _writes, errors, v1
from conclave._error import hopeless
from conclave._replay.run import Run
from conclave._values import R
from conclave.handles import JobHandle as JobHandle  # noqa: PLC0414
from conclave.handles import JobStatus as JobStatus  # noqa: PLC0414
from conclave.handles import value_of
lazy from conclave._attempt import Attempt
lazy from conclave.room import Room


@dataclass(frozen=True, slots=True)
class DeadLetter:
    """The origin of an item in a dead-letter queue."""

    queue: str
    #: The id of the job that has failed, for `Room.job`.
    job: str
    #: `rejected` or `too_many_attempts`.
    reason: str
    attempts: int
    #: The last failed attempts, oldest first. Each has a `reason`.
    failures: tuple[v1.FailedDelivery, ...]


@dataclass(slots=True)
class Job[T = Any]:
    """One attempt to process an item."""

    data: T
    #: The same in every attempt, and different for every item: an idempotency key for effects outside the room.
    key: str
    delivery: v1.Delivery = field(repr=False)
    #: True once the handler's writes can no longer be committed. A long blocking handler should check it.
    is_cancelled: bool = False
    _attempt: Attempt | None = field(default=None, repr=False, compare=False)

    @property
    def id(self) -> str:
        """Unique in the room, and equal to the id of the sender's handle."""
        return self.key.partition("/")[2].replace("/", "-")

    @property
    def room(self) -> Room:
        return self._room()

    @property
    def attempt(self) -> int:
        """Number of this delivery, from 1. Each wake is a delivery."""
        return self.delivery.id.attempt

    @property
    def tries(self) -> int:
        """Number of the deliveries that count towards `max_attempts`, including this one."""
        return self.attempt - self.delivery.uncounted_attempts

    @property
    def headers(self) -> Mapping[str, str]:
        return self.delivery.headers

    @property
    def dead_letter(self) -> DeadLetter | None:
        if not self.delivery.HasField("dead_letter"):
            return None
        origin = self.delivery.dead_letter
        reason = origin.Reason.Name(origin.reason).removeprefix("REASON_").lower()
        return DeadLetter(origin.queue, f"{origin.queue}-{origin.item}", reason, origin.attempts, (*origin.failures,))

    async def progress(self, value: object) -> None:
        """Shows the sender a value of up to 4 KiB. Of concurrent calls, the last one counts."""
        run = self._run
        progress = run.newest_progress = _writes.job_value(value)
        async with run.turns.awaited_call(), run.reporting:
            if run.newest_progress is progress:
                request = v1.UpdateJobRequest(name=self._name(), attempt=self.attempt, progress=progress)
                await self._room().raw.update_job(request)

    async def step(
        self, name: str, function: Callable[[], Awaitable[object] | object], type: type[R] | None = None
    ) -> R:
        """Calls `function`, unless an earlier run has finished this step. Returns the stored form, as `type`.

        A failure that the handler has caught and moved past is raised again in later runs.
        """
        result: R = await self._run.step(name, function, type)
        return result

    async def sleep(self, name: str, seconds: float) -> None:
        """Waits without a worker. The handler then runs again from its top."""
        await self._run.wait(name, "", seconds)

    async def wait_for(
        self, name: str, timeout: float | None = None, *, signal: str = "", type: type[R] | None = None
    ) -> R:
        """Waits like `sleep` for a signal, by default that of this name. Returns its value, or raises `WaitTimedOut`."""
        wait = await self._run.wait(name, signal or name, timeout)
        if wait.state == wait.STATE_TIMED_OUT:
            raise hopeless(errors.WaitTimedOut(f"the signal {signal or name!r} has not come in time"))
        return _read(wait, type)

    async def spawn(self, name: str, queue: str, data: object, **options: Unpack[_writes.ItemOptions]) -> Child:
        """Sends a job to a queue of this room, once for a name. Cancelling this job cancels the child."""
        run = self._run
        return Child(run, name, await run.spawn(name, queue, lambda: _writes.item(data, options)))

    async def join(self, children: Iterable[Child], type: type[R] | None = None) -> list[R | Ending]:
        """Waits like `sleep` for all children. Returns each result, or its `JobFailed` or `JobCancelled`."""
        # The last child tends to end last, so the job wakes about once.
        ends = [await self._run.child(child.name) for child in reversed(list(children))]
        return [_ending(end) or _read(end, type) for end in reversed(ends)]

    @property
    def _run(self) -> Run:
        return self._from_worker().run_of(self)

    def _room(self) -> Room:
        return self._from_worker().place.room

    def _from_worker(self) -> Attempt:
        if self._attempt is None:
            raise RuntimeError("this job does not come from a worker; tests can use conclave.testing.FakeRoom")
        return self._attempt

    def _name(self) -> str:
        return f"{self._room().path}/jobs/{self.id}"


type Ending = errors.JobFailed | errors.JobCancelled


class Child:
    """A job from `Job.spawn`."""

    def __init__(self, run: Run, name: str, id: str) -> None:
        self.name = name
        #: The id for `Room.job`.
        self.id = id
        self._run = run

    async def result(self, type: type[R] | None = None) -> R:
        """Waits like `Job.sleep` for what the child returns. Raises `JobFailed` or `JobCancelled`."""
        end = await self._run.child(self.name)
        if ending := _ending(end):
            raise ending
        return _read(end, type)


def _ending(child: v1.JobStep) -> Ending | None:
    if child.state == child.STATE_CANCELLED:
        return hopeless(errors.JobCancelled(f"the job {child.child} was cancelled"))
    if child.state == child.STATE_FAILED:
        return hopeless(errors.JobFailed(f"the job {child.child} has failed: {value_of(child.value, str)}"))
    return None


def _read(wait: v1.JobStep, type: type[R] | None) -> R:
    try:
        return value_of(wait.value, type)
    except errors.WrongType as error:
        hopeless(error)
        raise
