"""Ends background tasks, and runs the program's blocking code in threads."""

import asyncio
import contextvars
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Coroutine, Iterable
from concurrent.futures import Executor, Future
from typing import Any

from conclave import _loops

_cleanups: set[asyncio.Task[Any]] = set()


def clean_up[T](coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Starts short work that goes on if its caller is cancelled."""
    task = asyncio.create_task(coroutine)
    _cleanups.add(task)
    task.add_done_callback(_cleanups.discard)
    return task


async def cancel(*tasks: asyncio.Future[Any]) -> None:
    """Cancels tasks, and waits until they have ended."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def in_thread[T](threads: Executor | None, function: Callable[[], T]) -> asyncio.Future[T]:
    def run() -> T:
        try:
            return function()
        except StopIteration as error:
            # A future cannot hold this exception, and would never complete.
            raise RuntimeError("the function raised StopIteration") from error

    threads = _Greenlets() if _loops.BLOCKING.hub else threads
    return asyncio.get_running_loop().run_in_executor(threads, contextvars.copy_context().run, run)


async def iterate[T](source: Iterable[T] | AsyncIterable[T], threads: Executor | None = None) -> AsyncGenerator[T]:
    """Yields the elements of either kind of iterable without blocking the event loop."""
    if isinstance(source, AsyncIterable):
        async for element in source:
            yield element
    else:
        boxes = ((element,) for element in source)
        while box := await in_thread(threads, lambda: next(boxes, None)):
            yield box[0]


class _Greenlets(Executor):
    def submit[T](self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        future: Future[T] = Future()

        def run() -> None:
            try:
                future.set_result(function(*args, **kwargs))
            except BaseException as error:  # noqa: BLE001 - the future's reader raises it
                future.set_exception(error)

        future.set_running_or_notify_cancel()
        _loops.start_thread("conclave-greenlet", run)
        return future
