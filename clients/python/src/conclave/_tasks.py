"""Ends background tasks, and runs the program's blocking code in threads."""

import asyncio
import contextvars
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Iterable
from concurrent.futures import Executor
from typing import Any, TypeVar

T = TypeVar("T")


async def cancel(*tasks: asyncio.Future[Any]) -> None:
    """Cancels tasks, and waits until they have ended."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


def in_thread(threads: Executor | None, function: Callable[[], T]) -> asyncio.Future[T]:
    def run() -> T:
        try:
            return function()
        except StopIteration as error:
            # A future cannot hold this exception, and would never complete.
            raise RuntimeError("the function raised StopIteration") from error

    return asyncio.get_running_loop().run_in_executor(threads, contextvars.copy_context().run, run)


async def iterate(source: Iterable[T] | AsyncIterable[T], threads: Executor | None = None) -> AsyncGenerator[T, None]:
    """Yields the elements of either kind of iterable without blocking the event loop."""
    if isinstance(source, AsyncIterable):
        async for element in source:
            yield element
    else:
        boxes = ((element,) for element in source)
        while box := await in_thread(threads, lambda: next(boxes, None)):
            yield box[0]
