"""Runs a handler for the items of a queue.

A delivery waits for a free slot, runs in a task of its own, and is then settled by a commit or a nack.
Invariant: the writes of a job are in the same commit as its ack, which the room refuses once the lease has ended.
"""

import asyncio
import contextvars
import inspect
import math
import os
import random
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import Future
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, TypedDict

from conclave import _loops, _sigterm, _tasks, _tracing, errors, v1
from conclave._batches import Batches, is_refusal
from conclave._connection import ANSWER_SECONDS, log
from conclave._leases import MAX_BATCH_ITEMS, Lease, Leases
from conclave._status import shorten
from conclave._values import T, adapter, decode, duration
from conclave.transaction import Transaction

if TYPE_CHECKING:
    from conclave.queues import Queue

MAX_WINDOW = 1000
MAX_REASON_BYTES = 256
#: A commit has 128 writes, and one of them is the ack.
MAX_JOB_WRITES = 127
MAX_COMMITS_IN_FLIGHT = 4
#: The pause after a first failure. It doubles up to the queue's `max_backoff`, which is at most 12 hours.
FIRST_RETRY_SECONDS = 1.0
MAX_DOUBLINGS = 16
#: With the handover, this fits the ten seconds after which Docker kills a process.
DRAIN_SECONDS = 8.0
HANDOVER_SECONDS = 1.5


@dataclass(slots=True)
class Job(Generic[T]):
    """One attempt to process an item."""

    data: T
    #: The same in every attempt, and different for every item: an idempotency key for effects outside the room.
    key: str
    delivery: v1.Delivery = field(repr=False)
    #: True once the handler's writes can no longer be committed. A long blocking handler should check it.
    is_cancelled: bool = False

    @property
    def attempt(self) -> int:
        """Number of this delivery, from 1."""
        return self.delivery.id.attempt

    @property
    def headers(self) -> Mapping[str, str]:
        return self.delivery.headers


Handler = Callable[[Job[T], Transaction], Awaitable[object] | None]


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


class Worker(Generic[T]):
    def __init__(
        self,
        queue: "Queue[T]",
        handler: Handler[T],
        *,
        concurrency: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        limit: float = math.inf,
        consumer: str = "",
        drain: float | None = None,
    ) -> None:
        if concurrency < 1 or limit < 1 or prefetch < 0 or concurrency + prefetch > MAX_WINDOW:
            raise ValueError(
                f"concurrency and limit must be at least 1, and concurrency + prefetch at most {MAX_WINDOW}"
            )
        if queue._type is not None:
            # A type that cannot be checked must fail here, and not once for each item.
            kind: Any = queue._type
            adapter(kind)
        self._queue = queue
        self._raw = queue._room.raw
        self._handler = handler
        self._free_slots = concurrency
        self._jobs_left = limit
        self._request = v1.ConsumeItemsRequest(
            parent=queue.path,
            consumer=consumer or f"python-{os.urandom(8).hex()}",
            window=int(min(concurrency + prefetch, limit)),
            lease=duration(lease),
        )
        self._leases = Leases(self._raw, queue.path, lease, self._abandon, self._list_held)
        self._commits = Batches(self._commit, MAX_JOB_WRITES, MAX_COMMITS_IN_FLIGHT)
        self._waiting: dict[Lease, None] = {}
        self._started: dict[Lease, asyncio.Task[None]] = {}
        self._handling: dict[Lease, Job[T]] = {}
        self._stop = asyncio.Event()
        self._is_exhausted = asyncio.Event()
        self._context = contextvars.copy_context()
        self._key_prefix = ""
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
            await self._release([lease.delivery.id for lease in leases], HANDOVER_SECONDS)
            for lease in leases:
                self._loop.call_soon_threadsafe(self._leases.lose, lease)
            await asyncio.wait([ended], timeout=HANDOVER_SECONDS / 3)

    async def _work(self) -> None:
        self._key_prefix = f"{await self._queue._room.uid()}/{self._queue.name}/"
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
        for job in self._handling.values():
            job.is_cancelled = True
        await _tasks.cancel(*self._started.values())

    async def _consume(self) -> None:
        async with aclosing(self._raw.consume_items(self._request)) as stream:
            async for response in stream:
                for event in response.event_batch.events:
                    if lease := self._leases.add(event.delivery):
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
        if job := self._handling.get(lease):
            log.warning("job %s has lost its lease", job.key)
            job.is_cancelled = True
            self._started[lease].cancel()

    async def _process(self, lease: Lease) -> None:
        try:
            await self._settle(lease.delivery.id, await self._handle(lease))
        except Exception as error:  # noqa: BLE001 - the queue delivers the item again if it is not settled
            log.warning("cannot settle item %d of %s: %s", lease.delivery.id.item, self._queue.path, error)
        finally:
            self._leases.remove(lease)
            del self._started[lease]

    async def _handle(self, lease: Lease) -> Transaction | Exception:
        delivery = lease.delivery
        try:
            try:
                data = decode(delivery.body, delivery.content_type, self._queue._type)
            except errors.WrongType as error:
                return errors.Reject(error.message)
            job = self._handling[lease] = Job(data, f"{self._key_prefix}{delivery.id.item}", delivery)
            _tracing.adopt(delivery.headers)
            tx = Transaction()
            if inspect.isawaitable(result := self._handler(job, tx)):
                await result
            return tx
        except asyncio.CancelledError as error:
            if self._started[lease].cancelling():
                raise
            return RuntimeError("the handler has awaited a cancelled task").with_traceback(error.__traceback__)
        except Exception as error:  # noqa: BLE001 - the error becomes the reason of the nack
            return error
        finally:
            self._handling.pop(lease, None)
            self._free_slots += 1
            self._start_jobs()

    async def _settle(self, delivery: v1.DeliveryId, outcome: Transaction | Exception) -> None:
        if isinstance(outcome, Exception):
            return await self._nack(delivery, outcome)
        try:
            if outcome.conditions:
                # Conditions are checked before all writes of a commit, so they would miss those of other jobs.
                await self._commit([(delivery, outcome)])
            else:
                size = sum(write.ByteSize() for write in outcome.writes)
                await self._commits.add((delivery, outcome), len(outcome.writes) or 1, size)
        except errors.ConclaveError as error:
            if "delivery" in error.metadata or not is_refusal(error):
                raise
            await self._nack(delivery, error)

    async def _commit(self, jobs: list[tuple[v1.DeliveryId, Transaction]]) -> list[None]:
        ack = v1.AckDeliveriesRequest(parent=self._queue.path, deliveries=[delivery for delivery, _ in jobs])
        writes = [*(write for _, tx in jobs for write in tx.writes), v1.CommitWrite(ack_deliveries=ack)]
        conditions = [condition for _, tx in jobs for condition in tx.conditions]
        await self._raw.commit(v1.CommitRequest(parent=self._queue._room.path, conditions=conditions, writes=writes))
        return [None] * len(jobs)

    async def _nack(self, delivery: v1.DeliveryId, error: Exception) -> None:
        reason = shorten(str(error) or type(error).__name__, MAX_REASON_BYTES)
        trace = None if isinstance(error, (errors.Reject, errors.Retry)) else error
        log.warning("item %d of %s has failed: %r", delivery.item, self._queue.path, reason, exc_info=trace)
        spread = random.uniform(0.75, 1.25)
        request = v1.NackDeliveriesRequest(
            parent=self._queue.path,
            deliveries=[delivery],
            reason=reason,
            reject=isinstance(error, errors.Reject),
            delay=duration(error.delay) if isinstance(error, errors.Retry) else None,
            default_delay=duration(FIRST_RETRY_SECONDS * 2 ** min(delivery.attempt - 1, MAX_DOUBLINGS) * spread),
        )
        await self._raw.nack_deliveries(request)

    async def _release_waiting(self) -> None:
        """Hands back the deliveries that have not started. If that fails, their leases expire."""
        started = {(lease.delivery.id.item, lease.delivery.id.attempt) for lease in self._started}
        ids = [lease.delivery.id for lease in self._waiting if self._leases.remove(lease)]
        with suppress(errors.ConclaveError, TimeoutError):
            async with asyncio.timeout(ANSWER_SECONDS):
                while True:
                    await self._release(ids)
                    # The room goes on leasing items to the stream until it learns that the stream has ended.
                    ids = [id for id in await self._list_held() if (id.item, id.attempt) not in started]
                    if not ids:
                        return

    async def _release(self, ids: list[v1.DeliveryId], delay: float | None = None) -> None:
        for start in range(0, len(ids), MAX_BATCH_ITEMS):
            request = v1.NackDeliveriesRequest(parent=self._queue.path, release=True, delay=duration(delay))
            request.deliveries.extend(ids[start : start + MAX_BATCH_ITEMS])
            await self._raw.nack_deliveries(request)

    async def _list_held(self) -> list[v1.DeliveryId]:
        return [
            v1.DeliveryId(item=item.item, attempt=item.attempts)
            async for item in self._queue.items(v1.ItemState.ITEM_STATE_LEASED)
            if item.consumer == self._request.consumer
        ]
