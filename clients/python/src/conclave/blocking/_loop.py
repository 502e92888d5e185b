"""Runs coroutines on a background event loop, and derives blocking methods from asynchronous ones."""

import asyncio
import functools
import os
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from concurrent.futures import Future
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

A = TypeVar("A")
R = TypeVar("R")
P = ParamSpec("P")

#: Number of elements of a list that pass between the threads at once.
LIST_BATCH = 100

_STARTING = threading.Lock()


class Blocking(Generic[A]):
    """The blocking form of an asynchronous object."""

    def __init__(self, inner: A) -> None:
        self._inner = inner


def waiting(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]]) -> Callable[Concatenate[Any, P], R]:
    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return run(method(self._inner, *args, **kwargs))

    return call


def iterating(
    method: Callable[Concatenate[Any, P], AsyncIterator[R]],
) -> Callable[Concatenate[Any, P], Generator[R, None, None]]:
    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> Generator[R, None, None]:
        # Once this generator is dropped, the event loop closes the asynchronous one.
        source = method(self._inner, *args, **kwargs)
        while box := run(step(source)):
            yield box[0]

    return call


def listing(
    method: Callable[Concatenate[Any, P], AsyncIterator[R]],
) -> Callable[Concatenate[Any, P], Generator[R, None, None]]:
    """Like `iterating`, but reads ahead, because waking a thread costs more than an element. Not for live streams."""

    @functools.wraps(method)
    def call(self: Blocking[Any], /, *args: P.args, **kwargs: P.kwargs) -> Generator[R, None, None]:
        source = method(self._inner, *args, **kwargs)
        while True:
            batch, error = run(_take(source))
            yield from batch
            if error is not None:
                raise error
            if len(batch) < LIST_BATCH:
                return

    return call


async def _take(source: AsyncIterator[R]) -> tuple[list[R], Exception | None]:
    batch: list[R] = []
    try:
        async for element in source:
            batch.append(element)
            if len(batch) == LIST_BATCH:
                break
    except Exception as error:  # noqa: BLE001 - the caller raises it after the elements before it
        return batch, error
    return batch, None


async def step(source: AsyncIterator[R]) -> tuple[R] | None:
    async for element in source:
        return (element,)
    return None


def on_loop(function: Callable[[], R]) -> R:
    async def call() -> R:
        return function()

    return run(call())


def run(coroutine: Coroutine[Any, Any, R], loop: asyncio.AbstractEventLoop | None = None) -> R:
    """Returns a coroutine's result. Ctrl-C cancels the coroutine, and waits for it to clean up."""
    loop = loop or _background_loop()
    if asyncio._get_running_loop() is loop:
        coroutine.close()
        raise RuntimeError("a blocking call would stop the event loop that it waits for; use the asynchronous method")
    started: Future[asyncio.Task[R]] = Future()
    finished: Future[asyncio.Task[R]] = Future()

    def start() -> None:
        started.set_result(loop.create_task(coroutine))
        started.result().add_done_callback(finished.set_result)

    loop.call_soon_threadsafe(start)
    try:
        task = finished.result()
    except BaseException:
        loop.call_soon_threadsafe(started.result().cancel)
        try:
            finished.result()
        finally:
            loop.call_soon_threadsafe(started.result().cancel)
        raise
    return task.result()


def _background_loop() -> asyncio.AbstractEventLoop:
    with _STARTING:
        loop, process = _start_loop()
    if process != os.getpid():
        raise RuntimeError("the client does not survive a fork; connect only afterwards, or start processes by `spawn`")
    return loop


@functools.cache
def _start_loop() -> tuple[asyncio.AbstractEventLoop, int]:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="conclave", daemon=True).start()
    return loop, os.getpid()
