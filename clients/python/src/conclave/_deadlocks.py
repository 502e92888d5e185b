"""Ends the waits of handlers that hold all slots of a worker, and wait for jobs that need one of those slots."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from contextvars import ContextVar

from conclave import errors, v1

STUCK_SECONDS = 3.0

#: The worker's guard, and the slot of the running handler.
slot: ContextVar[tuple[Guard, object] | None] = ContextVar("conclave_slot", default=None)


class Guard:
    def __init__(self, source: str, slots: int) -> None:
        """`source` is the path of a queue or a pool."""
        self._source = source
        self._slots = slots
        self._loop = asyncio.get_running_loop()
        #: By slot: its waits, and whether the awaited job runs.
        self._waits: dict[object, dict[asyncio.Timeout, bool]] = {}
        self._timer: asyncio.TimerHandle | None = None

    def serves(self, room: str, job: str) -> bool:
        queue = job.rpartition("-")[0]
        is_own = self._source in (f"pools/{queue}", f"{room}/queues/{queue}")
        return is_own and asyncio.get_running_loop() is self._loop

    def note(self, holder: object, wait: asyncio.Timeout, state: v1.JobState) -> None:
        self._waits.setdefault(holder, {})[wait] = state == v1.JobState.JOB_STATE_RUNNING
        self._check()

    def remove(self, holder: object, wait: asyncio.Timeout) -> None:
        self._waits.get(holder, {}).pop(wait, None)
        if not self._waits.get(holder):
            self._waits.pop(holder, None)
        self._check()

    def _check(self) -> None:
        if len(self._waits) >= self._slots and not any(any(waits.values()) for waits in self._waits.values()):
            self._timer = self._timer or self._loop.call_later(STUCK_SECONDS, self._interrupt)
        elif self._timer:
            self._timer.cancel()
            self._timer = None

    def _interrupt(self) -> None:
        for wait in (wait for waits in self._waits.values() for wait in waits if not wait.expired()):
            wait.reschedule(0)


@asynccontextmanager
async def waiting(room: str, job: str) -> AsyncGenerator[Callable[[v1.JobState], None]]:
    """Surrounds the wait for a job's result. Yields a function that takes each state of that job."""
    held = slot.get()
    if held is None or not held[0].serves(room, job):
        yield lambda state: None
        return
    guard, holder = held
    wait = asyncio.timeout(None)
    try:
        async with wait:
            yield lambda state: guard.note(holder, wait, state)
    except TimeoutError:
        if not wait.expired():
            raise
        raise errors.Deadlock(f"all slots of this worker wait for jobs of its own queue, such as {job}") from None
    finally:
        guard.remove(holder, wait)
