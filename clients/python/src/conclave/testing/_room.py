"""A room in memory that runs handlers with the worker's own code."""

import asyncio
import contextvars
from collections.abc import Callable
from typing import Any, cast

from conclave import _tasks, blocking, v1
from conclave._attempt import Attempt, Work
from conclave._connection import Connection
from conclave._sources import Place
from conclave._values import T
from conclave.blocking._loop import on_loop, run
from conclave.jobs import Job
from conclave.room import Room
from conclave.testing._calls import Calls
from conclave.testing._jobs import Jobs, Record
from conclave.transaction import Transaction
from conclave.worker import Handler

DEFAULT_MAX_ATTEMPTS = 10


class FakeRoom(Room):
    """Has jobs, their streams and single entries of state, and a clock that only the test moves.

    All ready jobs run at once, whatever their groups and priorities. Other calls raise `NotImplementedError`.
    """

    def __init__(self, name: str = "test") -> None:
        self._jobs = Jobs(self._dispatch)
        self._calls = Calls(self._jobs)
        super().__init__(cast(Connection, self._calls), name)
        #: The writes of all commits, in order.
        self.writes: list[v1.CommitWrite] = self._calls.writes
        #: The reasons of all failed attempts, in order.
        self.failures: list[str] = self._jobs.failures
        self._handlers: dict[str, tuple[Work, int]] = {}
        self._attempts: dict[asyncio.Task[None], tuple[Record, Attempt]] = {}

    def handle(
        self, queue: str, handler: Handler[T], type: type[T] | None = None, *, max_attempts: int = DEFAULT_MAX_ATTEMPTS
    ) -> None:
        """Runs the jobs of a queue from now on. A function such as `lambda job, tx: 42` scripts a child."""
        self._serve(queue, Work(handler, Job, type), max_attempts)

    async def settle(self) -> None:
        """Waits until every job has ended, has parked, or waits for another attempt."""
        while self._attempts:
            await asyncio.wait(self._attempts)

    async def advance(self, seconds: float) -> None:
        """Moves the clock, and lets the jobs settle at each sleep, timeout and retry on the way."""
        end = self._jobs.now + seconds
        await self.settle()
        while (due := self._jobs.next_time()) <= end:
            self._jobs.move_clock(due)
            await self.settle()
        self._jobs.move_clock(end)

    def jump(self, seconds: float) -> None:
        """Moves the clock at once, also while a step runs."""
        self._jobs.move_clock(self._jobs.now + seconds)

    def lose_next_commit(self) -> None:
        """Fails the next attempt whose handler returns, like a crash just before its commit."""
        self._calls.commits_to_lose += 1

    def _serve(self, queue: str, work: Work, max_attempts: int) -> None:
        self._handlers[queue] = work, max_attempts
        self._dispatch()

    def _dispatch(self) -> None:
        for record, attempt in self._attempts.values():
            if record.job.state == v1.JobState.JOB_STATE_CANCELLED and not attempt.is_abandoned:
                attempt.cancel()
        for record in self._jobs.ready():
            if record.queue in self._handlers:
                work, record.max_attempts = self._handlers[record.queue]
                place = Place(self.raw, self.path, self.name, record.queue, lambda: self)
                attempt = Attempt(work, place, record.deliver())
                task = asyncio.create_task(attempt.process(), context=contextvars.Context())
                self._attempts[task] = record, attempt
                task.add_done_callback(self._attempts.pop)


class BlockingFakeRoom(blocking.Room):
    """See `FakeRoom`. Its handlers run in threads."""

    def __init__(self, name: str = "test") -> None:
        self._fake = on_loop(lambda: FakeRoom(name))
        super().__init__(self._fake)
        self.writes = self._fake.writes
        self.failures = self._fake.failures

    def handle(
        self,
        queue: str,
        handler: Callable[[blocking.Job[T], Transaction], object],
        type: type[T] | None = None,
        *,
        max_attempts: int = DEFAULT_MAX_ATTEMPTS,
    ) -> None:
        def in_thread(job: Any, tx: Transaction) -> object:
            return _tasks.in_thread(None, lambda: handler(job, tx))

        on_loop(lambda: self._fake._serve(queue, Work(in_thread, blocking.Job, type), max_attempts))

    def settle(self) -> None:
        run(self._fake.settle())

    def advance(self, seconds: float) -> None:
        run(self._fake.advance(seconds))

    def jump(self, seconds: float) -> None:
        on_loop(lambda: self._fake.jump(seconds))

    def lose_next_commit(self) -> None:
        on_loop(self._fake.lose_next_commit)
