"""Runs a handler for the items of a queue or a pool.

A delivery waits for a free slot, runs in a task of its own, and is then settled by a commit or a nack.
Invariant: the writes of a job are in the same commit as its ack, which the room refuses once the lease has ended.
"""

import asyncio
import contextvars
import inspect
import math
import os
import random
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import aclosing, suppress
from typing import Any, TypedDict

from conclave import _loops, _sigterm, _tasks, _tracing, _webhooks, _writes, errors, v1
from conclave._batches import is_refusal
from conclave._connection import ANSWER_SECONDS, log
from conclave._leases import Lease, Leases, by_queue
from conclave._sources import Held, Source
from conclave._status import shorten
from conclave._values import T, adapter, decode, duration
from conclave.jobs import Job as Job  # noqa: PLC0414
from conclave.jobs import rejecting_unstorable
from conclave.streams import WRITER_FAILED
from conclave.transaction import Transaction

MAX_WINDOW = 1000
MAX_REASON_BYTES = 256
#: The pause after a first failure. It doubles up to the queue's `max_backoff`, which is at most 12 hours.
FIRST_RETRY_SECONDS = 1.0
MAX_DOUBLINGS = 16
#: With the handover, this fits the ten seconds after which Docker kills a process.
DRAIN_SECONDS = 8.0
HANDOVER_SECONDS = 1.5
#: Time after which a job with a handle is watched for its cancellation. Shorter jobs are spared that call.
WATCH_AFTER_SECONDS = 0.2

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
    #: Seconds after which a handler is cancelled, and its attempt fails.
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
        self._handler = handler
        self._free_slots = concurrency
        self._jobs_left = limit
        self._job_class = job_class
        self._timeout = timeout
        self._consumer = consumer or f"python-{os.urandom(8).hex()}"
        self._window = int(min(concurrency + prefetch, limit))
        self._lease_seconds = lease
        self._leases = Leases(self._raw, queue.path, lease, self._abandon, lambda: queue._list_held(self._consumer))
        self._waiting: dict[Lease, None] = {}
        self._started: dict[Lease, asyncio.Task[None]] = {}
        self._handling: dict[Lease, Job[T]] = {}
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
        for job in self._handling.values():
            job.is_cancelled = True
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
        if job := self._handling.get(lease):
            log.warning("job %s has lost its lease, or was cancelled", job.key)
            job.is_cancelled = True
            self._started[lease].cancel()

    async def _process(self, lease: Lease) -> None:
        lease.place.running += 1
        try:
            await self._settle(lease, await self._handle(lease))
        except Exception as error:  # noqa: BLE001 - the queue delivers the item again if it is not settled
            log.warning("cannot settle item %d of %s: %s", lease.delivery.id.item, lease.place.path, error)
        finally:
            self._leases.remove(lease)
            del self._started[lease]
            lease.place.running -= 1
            if not lease.place.running:
                await self._queue._leave(lease.place)

    async def _handle(self, lease: Lease) -> Transaction | Exception:
        delivery = lease.delivery
        try:
            body, content_type = delivery.body, delivery.content_type
            if file := _webhooks.file_of(delivery):
                body, content_type = await _webhooks.read(lease.place, delivery, file)
            try:
                data = decode(body, content_type, self._queue._type)
            except errors.WrongType as error:
                return errors.Reject(error.message)
            key = f"{lease.place.key_prefix}{delivery.id.item}"
            job = self._handling[lease] = self._job_class(data, key, delivery, _place=lease.place)
            _tracing.adopt(delivery.headers)
            tx = Transaction()
            tx._is_in_step = job._is_in_step
            result = await self._call(job, tx, lease)
            # The handler may have swallowed its cancellation.
            if job.is_cancelled:
                raise asyncio.CancelledError
            if output := job._used_output:
                # Progress that the handler has not awaited comes before the job's end.
                async with output.reporting:
                    for path in output.broken:
                        tx.stream(path).close(WRITER_FAILED, job=job)
            if file:
                _webhooks.delete(tx, file)
            if delivery.keeps_result and result is not None:
                with rejecting_unstorable("the job's result"):
                    value = _writes.job_value(result)
                update = v1.UpdateJobRequest(name=f"jobs/{job.id}", attempt=job.attempt, result=value)
                tx.writes.append(v1.CommitWrite(update_job=update))
            return tx
        except asyncio.CancelledError as error:
            if self._started[lease].cancelling():
                raise
            return RuntimeError("the handler has awaited a cancelled task").with_traceback(error.__traceback__)
        except Exception as error:  # noqa: BLE001 - the error becomes the reason of the nack
            return _decisive(error)
        finally:
            self._handling.pop(lease, None)
            self._free_slots += 1
            self._start_jobs()

    async def _call(self, job: Job[T], tx: Transaction, lease: Lease) -> object:
        job._deadline = time.monotonic() + (self._timeout or math.inf)
        watching = asyncio.create_task(self._watch(job, lease)) if job.delivery.keeps_result else None
        try:
            async with asyncio.timeout(self._timeout):
                result = self._handler(job, tx)
                return await result if inspect.isawaitable(result) else result
        finally:
            if watching:
                watching.cancel()
            # The handler may have blocked the loop, or swallowed its cancellation.
            if time.monotonic() >= job._deadline and not job.is_cancelled:
                job.is_cancelled = True
                raise TimeoutError(f"the handler has taken more than {self._timeout:g} seconds")

    async def _watch(self, job: Job[T], lease: Lease) -> None:
        await asyncio.sleep(WATCH_AFTER_SECONDS)
        with suppress(errors.ConclaveError):
            async for _ in self._raw.watch_job(v1.WatchJobRequest(name=job._name())):
                pass
        # Whatever has ended the watch, the renewal finds out whether the lease lasts.
        lease.renew_time = 0

    async def _settle(self, lease: Lease, outcome: Transaction | Exception) -> None:
        place, delivery = lease.place, lease.delivery.id
        if isinstance(outcome, Exception):
            return await self._nack(place.path, delivery, outcome)
        try:
            if outcome.conditions:
                # Conditions are checked before all writes of a commit, so they would miss those of other jobs.
                await place.commit([(delivery, outcome)])
            else:
                size = sum(write.ByteSize() for write in outcome.writes)
                await place.commits.add((delivery, outcome), len(outcome.writes) or 1, size)
        except errors.ConclaveError as error:
            if "delivery" in error.metadata or not is_refusal(error):
                raise
            is_certain = isinstance(error, (errors.TooLarge, errors.FieldInvalid))
            await self._nack(place.path, delivery, errors.Reject(str(error)) if is_certain else error)

    async def _nack(self, queue: str, delivery: v1.DeliveryId, error: Exception) -> None:
        reason = shorten(str(error) or type(error).__name__, MAX_REASON_BYTES)
        trace = None if isinstance(error, (errors.Reject, errors.Retry)) else error
        log.warning("item %d of %s has failed: %r", delivery.item, queue, reason, exc_info=trace)
        spread = random.uniform(0.75, 1.25)
        request = v1.NackDeliveriesRequest(
            parent=queue,
            deliveries=[delivery],
            reason=reason,
            reject=isinstance(error, errors.Reject),
            delay=duration(error.delay) if isinstance(error, errors.Retry) else None,
            default_delay=duration(FIRST_RETRY_SECONDS * 2 ** min(delivery.attempt - 1, MAX_DOUBLINGS) * spread),
        )
        await self._raw.nack_deliveries(request)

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


def _decisive(error: Exception) -> Exception:
    """Returns the member of a group of exceptions that decides about the job, and gives its reason."""
    if not isinstance(error, ExceptionGroup):
        return error
    members = [_decisive(member) for member in error.exceptions]
    return min(
        members, key=lambda member: (not isinstance(member, errors.Reject), not isinstance(member, errors.Retry))
    )
