"""The blocking queue and pool, whose handlers run in threads."""

import asyncio
import inspect
import sys
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Any, Unpack

from conclave import _sigterm, _tasks, pool, queues
from conclave._leases import MAX_BATCH_ITEMS
from conclave._sources import Source
from conclave._values import T
from conclave._writes import SendOptions
from conclave.blocking._loop import Blocking, listing, run, waiting
from conclave.blocking.jobs import Job, JobHandle
from conclave.transaction import Transaction
from conclave.worker import Worker, WorkOptions

STOP_CHECK_SECONDS = 0.05


class _Working[T = Any]:
    _source: Source

    def work(
        self,
        handler: Callable[[Job[T], Transaction], object],
        *,
        stop: threading.Event | None = None,
        **options: Unpack[WorkOptions],
    ) -> None:
        """Runs until `stop` is set or Ctrl-C. A lost lease sets `job.is_cancelled`, and discards the job's writes."""
        if inspect.iscoroutinefunction(handler):
            raise TypeError("the handler is asynchronous; use `conclave.connect`, or remove `async`")
        # A handler that is out of time keeps its thread. The next job must not use up its own time in waiting for that.
        most_threads = sys.maxsize if options.get("timeout") else max(1, options.get("concurrency", 1))
        threads = ThreadPoolExecutor(most_threads, "conclave-job")
        stopping = asyncio.Event()

        def check_stop() -> None:
            if stop and stop.is_set():
                stopping.set()

        async def handle(job: Any, tx: Transaction) -> object:
            result = await _tasks.in_thread(threads, lambda: handler(job, tx))
            check_stop()
            if inspect.isawaitable(result):
                raise TypeError("the blocking handler has returned an awaitable")
            return result

        async def watch_stop() -> None:
            # A threading.Event has no callbacks.
            while stop:
                check_stop()
                await asyncio.sleep(STOP_CHECK_SECONDS)

        async def work() -> None:
            watching = asyncio.create_task(watch_stop())
            try:
                await Worker(self._source, handle, Job, **options).run(stopping)
            finally:
                watching.cancel()

        try:
            with _sigterm.handled():
                run(work())
        finally:
            threads.shutdown(wait=False)


class Queue(Blocking[queues.Queue[T]], _Working[T]):
    """See `conclave.Queue`."""

    configure = waiting(queues.Queue.configure)
    describe = waiting(queues.Queue.describe)
    items = listing(queues.Queue.items)
    jobs = listing(queues.Queue.jobs)
    cancel = waiting(queues.Queue.cancel)
    purge = waiting(queues.Queue.purge)
    delete = waiting(queues.Queue.delete)

    def __init__(self, inner: queues.Queue[T]) -> None:
        super().__init__(inner)
        self.name = inner.name
        self.path = inner.path
        self._source = inner

    def send(self, value: T, **options: Unpack[SendOptions]) -> int | None:
        return run(self._inner.send(value, **options))

    def send_many(self, values: Iterable[T], **options: Unpack[SendOptions]) -> list[int | None]:
        # The iterable may block, so this thread reads it.
        numbers: list[int | None] = []
        rest = iter(values)
        while batch := list(islice(rest, MAX_BATCH_ITEMS)):
            numbers += run(self._inner.send_many(batch, **options))
        return numbers

    def submit(self, value: T, **options: Unpack[SendOptions]) -> JobHandle:
        return JobHandle(run(self._inner.submit(value, **options)))


class Pool(Blocking[pool.Pool[T]], _Working[T]):
    """See `conclave.Pool`."""

    describe = waiting(pool.Pool.describe)
    configure = waiting(pool.Pool.configure)
    settings = waiting(pool.Pool.settings)
    reset = waiting(pool.Pool.reset)

    def __init__(self, inner: pool.Pool[T]) -> None:
        super().__init__(inner)
        self.name = inner.name
        self.path = inner.path
        self._source = inner
