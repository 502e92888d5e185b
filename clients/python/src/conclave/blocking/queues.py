"""The blocking queue, whose handlers run in threads."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from typing import Unpack

from conclave import _sigterm, _tasks, queues
from conclave._leases import MAX_BATCH_ITEMS
from conclave._values import T
from conclave._writes import SendOptions
from conclave.blocking._loop import Blocking, listing, run, waiting
from conclave.transaction import Transaction
from conclave.worker import Job, WorkOptions

STOP_CHECK_SECONDS = 0.05


class Queue(Blocking[queues.Queue[T]]):
    """See `conclave.Queue`."""

    configure = waiting(queues.Queue.configure)
    describe = waiting(queues.Queue.describe)
    items = listing(queues.Queue.items)
    cancel = waiting(queues.Queue.cancel)
    purge = waiting(queues.Queue.purge)
    delete = waiting(queues.Queue.delete)

    def __init__(self, inner: queues.Queue[T]) -> None:
        super().__init__(inner)
        self.name = inner.name
        self.path = inner.path

    def send(self, value: T, **options: Unpack[SendOptions]) -> int | None:
        return run(self._inner.send(value, **options))

    def send_many(self, values: Iterable[T], **options: Unpack[SendOptions]) -> list[int | None]:
        # The iterable may block, so this thread reads it.
        numbers: list[int | None] = []
        rest = iter(values)
        while batch := list(islice(rest, MAX_BATCH_ITEMS)):
            numbers += run(self._inner.send_many(batch, **options))
        return numbers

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
        threads = ThreadPoolExecutor(max(1, options.get("concurrency", 1)), "conclave-job")
        stopping = asyncio.Event()

        def check_stop() -> None:
            if stop and stop.is_set():
                stopping.set()

        async def handle(job: Job[T], tx: Transaction) -> None:
            result = await _tasks.in_thread(threads, lambda: handler(job, tx))
            check_stop()
            if inspect.isawaitable(result):
                raise TypeError("the blocking handler has returned an awaitable")

        async def watch_stop() -> None:
            # A threading.Event has no callbacks.
            while stop:
                check_stop()
                await asyncio.sleep(STOP_CHECK_SECONDS)

        async def work() -> None:
            watching = asyncio.create_task(watch_stop())
            try:
                await self._inner.work(handle, stop=stopping, **options)
            finally:
                watching.cancel()

        try:
            with _sigterm.handled():
                run(work())
        finally:
            threads.shutdown(wait=False)
