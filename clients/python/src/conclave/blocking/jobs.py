"""The blocking forms of jobs and streams."""

import contextvars
from collections.abc import Callable, Iterable
from typing import Any, Self, Unpack

from conclave import handles, jobs, streams
from conclave._values import R, T
from conclave._writes import ItemOptions
from conclave.blocking._loop import Blocking, InCaller, iterating, on_loop, run, run_calling_back, waiting
lazy from conclave.blocking.client import Room


class Job(jobs.Job[T]):
    """See `conclave.Job`. It is a subclass, because a blocking handler may name that as its argument's type.

    A wait that parks the job raises `asyncio.CancelledError`, which is no `Exception`.
    """

    @property
    def room(self) -> Room:  # type: ignore[override]
        return Room(on_loop(self._room))

    def progress(self, value: object) -> None:  # type: ignore[override]
        run(super().progress(value))

    def step(self, name: str, function: Callable[[], object], type: type[R] | None = None) -> R:  # type: ignore[override]
        step = super().step

        def outcome() -> tuple[object, Exception | None]:
            try:
                return function(), None
            except Exception as error:  # noqa: BLE001 - the step raises it, and so learns of its failure
                return None, error

        async def call(in_caller: InCaller) -> object:
            context = contextvars.copy_context()
            result, error = await in_caller(lambda: context.run(outcome))
            if error is not None:
                raise error
            return result

        return run_calling_back(lambda in_caller: step(name, lambda: call(in_caller), type))

    def sleep(self, name: str, seconds: float) -> None:  # type: ignore[override]
        run(super().sleep(name, seconds))

    def wait_for(  # type: ignore[override]
        self, name: str, timeout: float | None = None, *, signal: str = "", type: type[R] | None = None
    ) -> R:
        return run(super().wait_for(name, timeout, signal=signal, type=type))

    def spawn(self, name: str, queue: str, data: object, **options: Unpack[ItemOptions]) -> Child:  # type: ignore[override]
        return Child(run(super().spawn(name, queue, data, **options)))

    def join(self, children: Iterable[Child], type: type[R] | None = None) -> list[R | jobs.Ending]:  # type: ignore[override]
        return run(super().join([child._inner for child in children], type))


class Child(Blocking[jobs.Child]):
    """See `conclave.Child`."""

    def __init__(self, inner: jobs.Child) -> None:
        super().__init__(inner)
        self.name = inner.name
        self.id = inner.id

    def result(self, type: type[R] | None = None) -> R:
        return run(self._inner.result(type))


class JobHandle(Blocking[handles.JobHandle]):
    """See `conclave.JobHandle`."""

    status = waiting(handles.JobHandle.status)
    watch = iterating(handles.JobHandle.watch)
    signal = waiting(handles.JobHandle.signal)
    signal_url = waiting(handles.JobHandle.signal_url)
    steps = waiting(handles.JobHandle.steps)
    cancel = waiting(handles.JobHandle.cancel)
    delete = waiting(handles.JobHandle.delete)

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
