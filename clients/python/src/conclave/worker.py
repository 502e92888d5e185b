"""Runs a handler for the items of a queue or a pool.

A delivery waits for a free slot, and then runs as an attempt in a task of its own.
"""

import asyncio
import contextvars
import functools
import math
import os
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import aclosing, suppress
from typing import Any, TypedDict

from conclave import _deadlocks, _loops, _sigterm, _tasks, errors, v1
from conclave._attempt import Attempt, Work
from conclave._connection import ANSWER_SECONDS, log
from conclave._leases import Lease, Leases, by_queue
from conclave._sources import Held, Source
from conclave._values import T, adapter, duration
from conclave.jobs import Job as Job  # noqa: PLC0414
from conclave.transaction import Transaction

MAX_WINDOW = 1000
#: With the handover, this fits the ten seconds after which Docker kills a process.
DRAIN_SECONDS = 8.0
HANDOVER_SECONDS = 1.5

Handler = Callable[[Job[T], Transaction], object]


class WorkOptions(TypedDict, total=False):
    """Further arguments of `Queue.work`."""

    #: Number of handlers that run at once; default 1.
    concurrency: int
    #: Number of items to hold in addition, which speeds up short jobs; default 0.
    prefetch: int
    #: Seconds after which the jobs of a dead worker go to another; default: the queue's setting.
    lease: float
    #: Number of deliveries after which the worker stops.
    limit: int
    #: A unique name. A worker that restarts under its name gets its jobs back before their leases end.
    consumer: str
    #: Seconds that running jobs get after SIGTERM, before they go to another worker; default 8.
    #: If it is given, it also applies after `stop` and a cancellation.
    drain: float
    #: Seconds after which a handler is cancelled, and its attempt fails. Each wake has this time anew.
    timeout: float


class Worker[T = Any]:
    def __init__(
        self,
        queue: Source,
        handler: Handler[T],
        job_class: type[Job[T]],
        *,
        concurrency: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        limit: float = math.inf,
        consumer: str = "",
        drain: float | None = None,
        timeout: float | None = None,
    ) -> None:
        if concurrency < 1 or limit < 1 or prefetch < 0 or concurrency + prefetch > MAX_WINDOW:
            raise ValueError(
                f"concurrency and limit must be at least 1, and concurrency + prefetch at most {MAX_WINDOW}"
            )
        if timeout is not None and not timeout > 0:
            raise ValueError("timeout must be a positive number of seconds")
        if queue._type is not None:
            # A type that cannot be checked must fail here, and not once for each item.
            kind: Any = queue._type
            adapter(kind)
        self._queue = queue
        self._raw = queue._raw
        self._settings = Work(handler, job_class, queue._type, timeout, is_named=bool(consumer))
        self._guard = _deadlocks.Guard(queue.path, concurrency)
        self._free_slots = concurrency
        self._jobs_left = limit
        self._consumer = consumer or f"python-{os.urandom(8).hex()}"
        self._window = int(min(concurrency + prefetch, limit))
        self._lease_seconds = lease
        self._leases = Leases(self._raw, queue.path, lease, self._abandon, lambda: queue._list_held(self._consumer))
        self._waiting: dict[Lease, None] = {}
        self._started: dict[Lease, asyncio.Task[None]] = {}
        self._attempts: dict[Lease, Attempt] = {}
        self._stop = asyncio.Event()
        self._is_exhausted = asyncio.Event()
        self._context = contextvars.copy_context()
        self._drain_seconds = drain
        self._loop = asyncio.get_running_loop()
        self._other_loop = _loops.for_renewals()
        self._ended: Future[None] = Future()

    async def run(self, stop: asyncio.Event) -> None:
        self._stop = stop
        _sigterm.drains.add(self._start_drain)
        try:
            if not _sigterm.is_terminating:
                await self._work()
        finally:
            _sigterm.drains.discard(self._start_drain)
            self._ended.set_result(None)
        if _sigterm.is_terminating:
            # The program must not go on as if its work were done.
            await asyncio.Event().wait()

    def _start_drain(self) -> Future[None]:
        return asyncio.run_coroutine_threadsafe(self._drain(), self._other_loop)

    async def _drain(self) -> None:
        self._loop.call_soon_threadsafe(self._is_exhausted.set)
        ended = asyncio.wrap_future(self._ended)
        await asyncio.wait([ended], timeout=DRAIN_SECONDS if self._drain_seconds is None else self._drain_seconds)
        leases = self._leases.by_item.copy().values()
        async with asyncio.timeout(HANDOVER_SECONDS):
            # If the loop is blocked, its stream is still open, and would get the items back without the delay.
            await self._release([lease.held for lease in leases], HANDOVER_SECONDS)
            for lease in leases:
                self._loop.call_soon_threadsafe(self._leases.lose, lease)
            await asyncio.wait([ended], timeout=HANDOVER_SECONDS / 3)

    async def _work(self) -> None:
        consuming = asyncio.create_task(self._consume())
        ends = [consuming, asyncio.create_task(self._stop.wait()), asyncio.create_task(self._is_exhausted.wait())]
        try:
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
            if consuming.done():
                consuming.result()
        finally:
            self._jobs_left = 0
            # The deliveries of a consumer that was superseded belong to its successor.
            may_release = not consuming.done()
            try:
                await _tasks.cancel(*ends)
                if may_release:
                    await self._release_waiting()
                if self._started:
                    await asyncio.wait(self._started.values(), timeout=self._drain_seconds)
                    await self._cancel_jobs()
                if may_release:
                    # A lease that was being written when the stream ended is visible only now.
                    await self._release_waiting()
            finally:
                self._leases.close()
                await self._cancel_jobs()

    async def _cancel_jobs(self) -> None:
        for attempt in self._attempts.values():
            if attempt.job:
                attempt.job.is_cancelled = True
        await _tasks.cancel(*self._started.values())

    async def _consume(self) -> None:
        async with aclosing(self._queue._consume(self._consumer, self._window, self._lease_seconds)) as batches:
            async for batch in batches:
                for place, delivery in batch:
                    if lease := self._leases.add(place, delivery):
                        self._waiting[lease] = None
                self._start_jobs()

    def _start_jobs(self) -> None:
        if _sigterm.is_terminating:
            return
        while self._waiting and self._free_slots and self._jobs_left and not self._stop.is_set():
            lease = next(iter(self._waiting))
            del self._waiting[lease]
            self._free_slots -= 1
            self._jobs_left -= 1
            self._started[lease] = asyncio.create_task(self._process(lease), context=self._context.copy())
        if not self._jobs_left:
            self._is_exhausted.set()

    def _abandon(self, lease: Lease) -> None:
        self._waiting.pop(lease, None)
        attempt = self._attempts.get(lease)
        if attempt and attempt.job:
            # A job can wake before its worker has learned that it has parked.
            if not attempt.is_leaving:
                log.warning("job %s has lost its lease, or was cancelled", attempt.job.key)
            attempt.cancel()

    async def _process(self, lease: Lease) -> None:
        lease.place.running += 1
        try:
            on_handled = functools.partial(self._free_slot, lease)
            attempt = Attempt(self._settings, lease.place, lease.delivery, on_handled, lease.renew_now)
            self._attempts[lease] = attempt
            _deadlocks.slot.set((self._guard, lease))
            await attempt.process()
        finally:
            self._leases.settle(lease)
            del self._started[lease], self._attempts[lease]
            lease.place.running -= 1
            if not lease.place.running:
                await self._queue._leave(lease.place)

    def _free_slot(self, lease: Lease) -> None:
        if self._attempts[lease].is_abandoned:
            self._leases.settle(lease)
        self._free_slots += 1
        self._start_jobs()

    async def _release_waiting(self) -> None:
        """Hands back the deliveries that have not started. If that fails, their leases expire."""
        started = {(*lease.key, lease.delivery.id.attempt) for lease in self._started}
        held = [lease.held for lease in self._waiting if self._leases.remove(lease)]
        with suppress(errors.ConclaveError, TimeoutError):
            async with asyncio.timeout(ANSWER_SECONDS):
                while True:
                    await self._release(held)
                    # The room goes on leasing items to the stream until it learns that the stream has ended.
                    held = await self._queue._list_held(self._consumer)
                    held = [(queue, id) for queue, id in held if (queue, id.item, id.attempt) not in started]
                    if not held:
                        return

    async def _release(self, held: list[Held], delay: float | None = None) -> None:
        async def release(queue: str, ids: list[v1.DeliveryId]) -> None:
            request = v1.NackDeliveriesRequest(parent=queue, deliveries=ids, release=True, delay=duration(delay))
            with suppress(errors.RoomNotFound):
                await self._raw.nack_deliveries(request)

        await asyncio.gather(*(release(queue, ids) for queue, ids in by_queue(held)))
