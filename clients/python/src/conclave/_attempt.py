"""Runs the handler for one delivery, and settles that by a commit, a nack or parking.

Invariant: the writes of a job are in the same commit as its ack, which the room refuses once the lease has ended.
"""

import asyncio
import inspect
import math
import random
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from typing import Any

from conclave import _tracing, _webhooks, _writes, errors, v1
from conclave._batches import is_refusal
from conclave._connection import log
from conclave._replay.run import Run, rejecting_unstorable
from conclave._sources import Place
from conclave._status import shorten
from conclave._values import decode, duration
from conclave.jobs import Job
from conclave.streams import WRITER_FAILED
from conclave.transaction import Transaction

MAX_REASON_BYTES = 256
#: The pause after a first failure. It doubles up to the queue's `max_backoff`, which is at most 12 hours.
FIRST_RETRY_SECONDS = 1.0
MAX_DOUBLINGS = 16
#: The least pause after `Deadlock`, in which the awaited jobs get the slots.
DEADLOCK_SECONDS = 2.0
#: Time after which a job with a handle is watched for its cancellation. Shorter jobs are spared that call.
WATCH_AFTER_SECONDS = 0.2
STREAM_CUT = "a retry could not repeat a part of the data"
_NO_LIMIT = nullcontext()


@dataclass(frozen=True, slots=True)
class Work:
    """The settings that the attempts of a worker share."""

    handler: Callable[[Any, Transaction], object]
    job_class: type[Job[Any]]
    type: Any
    timeout: float | None = None
    #: True if an earlier process may have had the same deliveries, under the same name.
    is_named: bool = False


@dataclass(slots=True, eq=False)
class Attempt:
    _work: Work
    place: Place
    _delivery: v1.Delivery
    #: Called once the handler needs no slot.
    _on_handled: Callable[[], None] | None = None
    #: Called if the lease may have ended.
    _on_doubt: Callable[[], None] | None = None
    #: The end of the attempt's time, by `time.monotonic`.
    deadline: float = math.inf
    #: Set while the handler runs. Afterwards the cycle would leave both objects to the garbage collector.
    job: Job[Any] | None = None
    #: True once the delivery has been lost or given back under the running handler.
    is_abandoned: bool = False
    _run: Run | None = None
    _task: asyncio.Task[None] | None = None

    @property
    def is_first(self) -> bool:
        return self._delivery.id.attempt == 1 and not self._work.is_named

    @property
    def is_leaving(self) -> bool:
        return self._run is not None and self._run.turns.is_leaving

    def run_of(self, job: Job[Any]) -> Run:
        if self._run is None:
            self._run = Run(job, self)
            if self.is_abandoned or self.job is None:
                self._run.turns.close()
        return self._run

    async def process(self) -> None:
        self._task = asyncio.current_task()
        delivery, place = self._delivery, self.place
        _tracing.adopt(delivery.headers)
        with _tracing.attempt_span(place.path, delivery):
            try:
                outcome = await self._outcome()
            finally:
                self._release()
            if isinstance(outcome, Exception):
                return await self.nack(outcome)
            try:
                await self._commit(outcome)
            except Exception as error:  # noqa: BLE001 - the queue delivers the item again if it is not settled
                self._report_unsettled(error)

    def cancel(self) -> None:
        self.is_abandoned = True
        if self._run:
            self._run.turns.close()
        if self.job:
            self.job.is_cancelled = True
        if self._task:
            self._task.cancel()

    def abandon(self) -> None:
        """Also frees the slot at once, because the handler may swallow its cancellation."""
        self.cancel()
        self._release()

    async def nack(self, error: Exception) -> None:
        _tracing.fail(error)
        delivery, error = self._delivery, _decisive(error)
        reason = shorten(str(error) or type(error).__name__, MAX_REASON_BYTES)
        trace = None if isinstance(error, (errors.Reject, errors.Retry)) else error
        log.warning("item %d of %s has failed: %r", delivery.id.item, self.place.path, reason, exc_info=trace)
        doublings = min(delivery.id.attempt - delivery.uncounted_attempts - 1, MAX_DOUBLINGS)
        backoff = FIRST_RETRY_SECONDS * 2**doublings * random.uniform(0.75, 1.25)
        request = v1.NackDeliveriesRequest(
            parent=self.place.path, deliveries=[delivery.id], reason=reason, default_delay=duration(backoff)
        )
        if _is_final(error):
            request.reject = True
        elif isinstance(error, errors.Retry):
            request.MergeFrom(v1.NackDeliveriesRequest(delay=duration(error.delay), spare=error.spare))
        elif isinstance(error, errors.Deadlock):
            request.MergeFrom(v1.NackDeliveriesRequest(delay=duration(DEADLOCK_SECONDS * random.uniform(1, 1.5))))
        try:
            await self.place.raw.nack_deliveries(request)
        except Exception as failure:  # noqa: BLE001 - the queue delivers the item again if it is not settled
            self._report_unsettled(failure)

    def _release(self) -> None:
        on_handled, self._on_handled = self._on_handled, None
        self.job = None
        if self._run:
            self._run.turns.close()
        if on_handled:
            on_handled()

    async def _outcome(self) -> Transaction | Exception:
        outcome: Transaction | Exception
        try:
            outcome = await self._handle()
        except asyncio.CancelledError as error:
            if self._task is None or self._task.cancelling():
                raise
            outcome = RuntimeError("the handler has awaited a cancelled task").with_traceback(error.__traceback__)
        except Exception as error:  # noqa: BLE001 - the error becomes the reason of the nack
            outcome = error
        if self._run and not self.is_abandoned:
            await self._run.finish(outcome if isinstance(outcome, Exception) else None)
        if self.is_abandoned:
            raise asyncio.CancelledError
        return outcome

    async def _handle(self) -> Transaction:
        delivery, place = self._delivery, self.place
        body, content_type = delivery.body, delivery.content_type
        if file := _webhooks.file_of(delivery):
            body, content_type = await _webhooks.read(place, delivery, file)
        try:
            data = decode(body, content_type, self._work.type)
        except errors.WrongType as error:
            raise errors.Reject(error.message) from None
        key = f"{delivery.origin_room_uid or place.uid}/{place.queue}/{delivery.id.item}"
        job = self.job = self._work.job_class(data, key, delivery, _attempt=self)
        tx = Transaction()
        tx._is_in_step = self._is_in_step
        result = await self._call(job, tx)
        # The handler may have swallowed its cancellation.
        if job.is_cancelled:
            raise asyncio.CancelledError
        if self._run:
            await _end_output(self._run, job, tx)
        if file:
            _webhooks.delete(tx, file)
        if delivery.keeps_result and result is not None:
            with rejecting_unstorable("the job's result"):
                value = _writes.job_value(result)
            update = v1.UpdateJobRequest(name=f"jobs/{job.id}", attempt=job.attempt, result=value)
            tx.writes.append(v1.CommitWrite(update_job=update))
        return tx

    def _is_in_step(self) -> bool:
        return bool(self._run and self._run.output.enclosing())

    async def _call(self, job: Job[Any], tx: Transaction) -> object:
        timeout = self._work.timeout
        self.deadline = time.monotonic() + (timeout or math.inf)
        watching = asyncio.create_task(self._watch(job)) if job.delivery.keeps_result else None
        try:
            async with asyncio.timeout(timeout) if timeout else _NO_LIMIT:
                result = self._work.handler(job, tx)
                return await result if inspect.isawaitable(result) else result
        finally:
            if watching:
                watching.cancel()
            # The handler may have blocked the loop, or swallowed its cancellation.
            if time.monotonic() >= self.deadline and not job.is_cancelled:
                job.is_cancelled = True
                raise TimeoutError(f"the handler has taken more than {timeout:g} seconds")

    async def _watch(self, job: Job[Any]) -> None:
        await asyncio.sleep(WATCH_AFTER_SECONDS)
        with suppress(errors.ConclaveError):
            async for _ in self.place.raw.watch_job(v1.WatchJobRequest(name=job._name())):
                pass
        # Whatever has ended the watch, the renewal finds out whether the lease lasts.
        if self._on_doubt:
            self._on_doubt()

    async def _commit(self, tx: Transaction) -> None:
        place, delivery = self.place, self._delivery.id
        try:
            if tx.conditions:
                # Conditions are checked before all writes of a commit, so they would miss those of other jobs.
                await place.commit([(delivery, tx)])
            else:
                size = sum(write.ByteSize() for write in tx.writes)
                if not await place.commits.add((delivery, tx), len(tx.writes) or 1, size):
                    raise errors.ConditionFailed("the delivery has ended", delivery="STALE")
        except errors.ConclaveError as error:
            if "delivery" in error.metadata or not is_refusal(error):
                raise
            is_certain = isinstance(error, (errors.TooLarge, errors.FieldInvalid))
            await self.nack(errors.Reject(str(error)) if is_certain else error)

    def _report_unsettled(self, error: Exception) -> None:
        _tracing.fail(error)
        log.warning("cannot settle item %d of %s: %s", self._delivery.id.item, self.place.path, error)


async def _end_output(run: Run, job: Job[Any], tx: Transaction) -> None:
    output = run.output
    if output.has_dropped and run.is_muted:
        raise errors.Retry("the handler no longer reaches its wait, so its streams start anew", 0, spare=True)
    output.check_repeats()
    # Progress that the handler has not awaited comes before the job's end.
    async with run.reporting:
        for path in sorted(output.broken | output.cut):
            tx.stream(path).close(WRITER_FAILED if path in output.broken else STREAM_CUT, job=job)


def _is_final(error: Exception) -> bool:
    return isinstance(error, errors.Reject) or (isinstance(error, errors.ConclaveError) and error._is_hopeless)


def _decisive(error: Exception) -> Exception:
    """Returns the member of a group of exceptions that decides about the job, and gives its reason."""
    if not isinstance(error, ExceptionGroup):
        return error
    members = [_decisive(member) for member in error.exceptions]
    return min(members, key=lambda member: (not _is_final(member), not isinstance(member, errors.Retry)))
