"""The blocking forms of jobs and streams."""

import functools
from collections.abc import Callable
from typing import Any, Self

from conclave import jobs, streams
from conclave._output import Step, enclosing_steps
from conclave._values import T
from conclave.blocking._loop import Blocking, iterating, on_loop, run, run_calling_back, waiting
from conclave.jobs import R
lazy from conclave.blocking.client import Room


class Job(jobs.Job[T]):
    """See `conclave.Job`. It is a subclass, because a blocking handler may name that as its argument's type."""

    @property
    def room(self) -> Room:  # type: ignore[override]
        return Room(on_loop(self._room))

    def progress(self, value: object) -> None:  # type: ignore[override]
        run(super().progress(value))

    def step(self, name: str, function: Callable[[], object], type: type[R] | None = None) -> R:  # type: ignore[override]
        step = super().step

        def within(steps: tuple[Step, ...]) -> object:
            token = enclosing_steps.set(steps)
            try:
                return function()
            finally:
                enclosing_steps.reset(token)

        return run_calling_back(
            lambda in_caller: step(name, lambda: in_caller(functools.partial(within, enclosing_steps.get())), type)
        )


class JobHandle(Blocking[jobs.JobHandle]):
    """See `conclave.JobHandle`."""

    status = waiting(jobs.JobHandle.status)
    watch = iterating(jobs.JobHandle.watch)
    cancel = waiting(jobs.JobHandle.cancel)
    delete = waiting(jobs.JobHandle.delete)

    @property
    def id(self) -> str:
        return self._inner.id

    def result(self, type: type[R] | None = None) -> R:
        return run(self._inner.result(type))


class Stream(Blocking[streams.Stream]):
    """See `conclave.Stream`."""

    append = waiting(streams.Stream.append)
    close = waiting(streams.Stream.close)
    follow = iterating(streams.Stream.follow)
    read = waiting(streams.Stream.read)
    describe = waiting(streams.Stream.describe)
    delete = waiting(streams.Stream.delete)

    @property
    def path(self) -> str:
        return self._inner.path

    def writer(self, job: jobs.Job[Any] | None = None, *, resume: bool = False, ttl: float | None = None) -> Writer:
        return Writer(on_loop(lambda: self._inner.writer(job, resume=resume, ttl=ttl)))


class Writer(Blocking[streams.Writer]):
    """See `conclave.streams.Writer`."""

    append = waiting(streams.Writer.append)
    flush = waiting(streams.Writer.flush)

    @property
    def length(self) -> int:
        return self._inner.length

    def __enter__(self) -> Self:
        run(self._inner.__aenter__())
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        run(self._inner.__aexit__(kind))
