"""Runs coroutines on a background event loop, and derives blocking methods from asynchronous ones."""

import asyncio
import functools
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import contextmanager
from typing import Any, Concatenate

from conclave import _loops, _tasks

InCaller = Callable[[Callable[[], Any]], Awaitable[Any]]

#: Number of elements of a list that pass between the threads at once.
LIST_BATCH = 100


class Blocking[A]:
    """The blocking form of an asynchronous object."""

    def __init__(self, inner: A) -> None:
        self._inner = inner


def waiting[**P, R](method: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]]) -> Callable[Concatenate[Any, P], R]:
    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return run(method(self._inner, *args, **kwargs))

    return call


def iterating[**P, R](
    method: Callable[Concatenate[Any, P], AsyncIterator[R]],
) -> Callable[Concatenate[Any, P], Generator[R]]:
    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> Generator[R]:
        # Once this generator is dropped, the event loop closes the asynchronous one.
        source = method(self._inner, *args, **kwargs)
        while box := run(step(source)):
            yield box[0]

    return call


def listing[**P, R](
    method: Callable[Concatenate[Any, P], AsyncIterator[R]],
) -> Callable[Concatenate[Any, P], Generator[R]]:
    """Like `iterating`, but reads ahead, because waking a thread costs more than an element. Not for live streams."""

    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> Generator[R]:
        source = method(self._inner, *args, **kwargs)
        while True:
            batch, error = run(_take(source))
            yield from batch
            if error is not None:
                raise error
            if len(batch) < LIST_BATCH:
                return

    return call


async def _take[R](source: AsyncIterator[R]) -> tuple[list[R], Exception | None]:
    batch: list[R] = []
    try:
        async for element in source:
            batch.append(element)
            if len(batch) == LIST_BATCH:
                break
    except Exception as error:  # noqa: BLE001 - the caller raises it after the elements before it
        return batch, error
    return batch, None


async def step[R](source: AsyncIterator[R]) -> tuple[R] | None:
    async for element in source:
        return (element,)
    return None


def on_loop[R](function: Callable[[], R]) -> R:
    async def call() -> R:
        return function()

    return run(call())


def run_calling_back[R](start: Callable[[InCaller], Coroutine[Any, Any, R]]) -> R:
    """Runs a coroutine that hands functions to this thread, where they see the caller's database transaction."""
    requests: asyncio.Queue[Callable[[], Any] | None] = asyncio.Queue()
    results: asyncio.Queue[Any] = asyncio.Queue()

    async def in_caller(function: Callable[[], Any]) -> Any:
        requests.put_nowait(function)
        return await results.get()

    async def work() -> R:
        try:
            return await start(in_caller)
        finally:
            requests.put_nowait(None)

    task = on_loop(lambda: asyncio.create_task(work()))
    try:
        while function := run(requests.get()):
            task.get_loop().call_soon_threadsafe(results.put_nowait, function())
    except BaseException:
        run(_tasks.cancel(task))
        raise
    return task.result()


def run[R](coroutine: Coroutine[Any, Any, R], loop: asyncio.AbstractEventLoop | None = None) -> R:
    """Returns a coroutine's result. Ctrl-C cancels the coroutine, and waits for it to clean up."""
    loop = loop or _loops.BLOCKING.loop()
    if asyncio._get_running_loop() is loop:
        coroutine.close()
        raise RuntimeError("a blocking call would stop the event loop that it waits for; use the asynchronous method")
    tasks: list[asyncio.Task[R]] = []

    def cancel() -> None:
        loop.call_soon_threadsafe(lambda: tasks[0].cancel())

    with _signal() as (notify, wait):

        def start() -> None:
            tasks.append(loop.create_task(coroutine))
            tasks[0].add_done_callback(lambda _: notify())

        loop.call_soon_threadsafe(start)
        try:
            wait()
        except BaseException:
            cancel()
            try:
                wait()
            finally:
                cancel()
            raise
    return tasks[0].result()


@contextmanager
def _signal() -> Generator[tuple[Callable[[], object], Callable[[], object]]]:
    """Yields a function for another thread to call, and one that waits for that."""
    event = threading.Event()
    if not (green := _loops.gevent()):
        yield event.set, event.wait
        return
    # Only this watcher wakes the greenlets of another thread.
    with green.get_hub().loop.async_() as watcher:
        watcher.start(green.spawn, event.set)
        yield watcher.send, event.wait
