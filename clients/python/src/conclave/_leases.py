"""Renews the leases of the deliveries that a worker holds. That happens off the worker's loop, which may be blocked."""

import asyncio
import math
import threading
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass

from conclave import _loops, errors, v1
from conclave._connection import log
from conclave._generated.raw import Raw
from conclave._sources import Held, Place
from conclave._values import duration

MAX_BATCH_ITEMS = 128
MIN_LEASE_SECONDS = 1.0
RENEWALS_PER_LEASE = 4
CHECK_SECONDS = 0.1
#: Time without an answer after which the worker's loop counts as blocked.
BLOCKED_SECONDS = 0.2
#: Number of settled deliveries to remember. A resumed stream can repeat a whole window of them just after their end.
MAX_SETTLED = 4096


@dataclass(slots=True, eq=False)
class Lease:
    place: Place
    delivery: v1.Delivery
    renew_time: float = 0
    #: Counted from the room's reply, so the lease has certainly ended by then.
    end_time: float = 0

    @property
    def key(self) -> tuple[str, int]:
        return self.place.path, self.delivery.id.item

    @property
    def held(self) -> Held:
        return self.place.path, self.delivery.id

    def renew_now(self) -> None:
        self.renew_time = 0

    def prolong(self, seconds: float) -> None:
        now = time.monotonic()
        self.renew_time = now + seconds / RENEWALS_PER_LEASE
        self.end_time = now + seconds


class Leases:
    """The held deliveries of one worker. Calls `on_lost` for each lease that ends before it is removed.

    `list_held` asks the room for all deliveries of the worker, including those that it has not read yet.
    """

    def __init__(
        self,
        raw: Raw,
        queue: str,
        seconds: float | None,
        on_lost: Callable[[Lease], None],
        list_held: Callable[[], Awaitable[list[Held]]],
    ) -> None:
        self.by_item: dict[tuple[str, int], Lease] = {}
        self._settled: OrderedDict[tuple[str, int, int], None] = OrderedDict()
        self._raw = raw
        self._queue = queue
        # Reading the queue's own setting would need another scope, but its deliveries show it.
        self._seconds = seconds or MIN_LEASE_SECONDS
        self._on_lost = on_lost
        self._list_held = list_held
        self._loop = asyncio.get_running_loop()
        self._loop_seen = 0.0
        self._keeping: Future[None] | None = None
        self._switching = threading.Lock()

    def add(self, place: Place, delivery: v1.Delivery) -> Lease | None:
        """Returns `None` for a delivery that a resumed stream repeats."""
        id = delivery.id
        if (place.uid, id.item, id.attempt) in self._settled:
            return None
        item = place.path, id.item
        if earlier := self.by_item.get(item):
            if earlier.delivery.id.attempt >= id.attempt:
                return None
            self.lose(earlier)
        remaining = delivery.lease_remaining
        seconds = remaining.seconds + remaining.nanos / 1e9
        self._seconds = max(self._seconds, round(seconds))
        lease = Lease(place, delivery)
        lease.prolong(seconds)
        with self._switching:
            self.by_item[item] = lease
            if self._keeping is None:
                self._loop_seen = time.monotonic()
                self._keeping = _loops.start_renewals(self._keep())
        return lease

    def remove(self, lease: Lease) -> bool:
        item = lease.key
        return self.by_item.get(item) is lease and self.by_item.pop(item) is lease

    def settle(self, lease: Lease) -> None:
        """Removes a lease whose job has ended or parked."""
        if self.remove(lease):
            id = lease.delivery.id
            self._settled[lease.place.uid, id.item, id.attempt] = None
            if len(self._settled) > MAX_SETTLED:
                self._settled.popitem(last=False)

    def lose(self, lease: Lease) -> None:
        if self.remove(lease):
            self._on_lost(lease)

    def close(self) -> None:
        if keeping := self._keeping:
            keeping.cancel()

    async def _keep(self) -> None:
        next_search = 0.0
        async with asyncio.TaskGroup() as renewals:
            while not self._loop.is_closed():
                await asyncio.sleep(CHECK_SECONDS)
                with self._switching:
                    if not (leases := self.by_item.copy().values()):
                        self._keeping = None
                        return
                now = time.monotonic()
                for lease in leases:
                    if lease.end_time < now:
                        self._report_loss(lease)
                due = [lease for lease in leases if lease.renew_time < now]
                for queue, batch in by_queue((lease.place.path, lease) for lease in due):
                    renewals.create_task(self._renew(queue, batch))
                if due and now > max(self._loop_seen + BLOCKED_SECONDS, next_search):
                    if not next_search:
                        log.warning("the event loop of %s is blocked, which delays its other tasks", self._queue)
                    next_search = now + self._seconds / RENEWALS_PER_LEASE
                    renewals.create_task(self._renew_unread())
                self._loop.call_soon_threadsafe(setattr, self, "_loop_seen", now + CHECK_SECONDS)

    async def _renew_unread(self) -> None:
        with suppress(errors.ConclaveError):
            held = await self._list_held()
            for queue, ids in by_queue((queue, id) for queue, id in held if (queue, id.item) not in self.by_item):
                lease = duration(self._seconds)
                await self._raw.extend_leases(v1.ExtendLeasesRequest(parent=queue, deliveries=ids, lease=lease))

    async def _renew(self, queue: str, leases: list[Lease]) -> None:
        seconds = self._seconds
        for lease in leases:
            lease.renew_time = math.inf
        ids = [lease.delivery.id for lease in leases]
        request = v1.ExtendLeasesRequest(parent=queue, deliveries=ids, lease=duration(seconds))
        try:
            response = await self._raw.extend_leases(request)
        except errors.RoomNotFound, errors.QueueNotFound:
            for lease in leases:
                self._report_loss(lease)
            return
        except errors.ConclaveError as error:
            log.warning("cannot renew leases of %s: %s", queue, error)
            for lease in leases:
                lease.renew_time = time.monotonic() + MIN_LEASE_SECONDS
            return
        for lease, result in zip(leases, response.results, strict=True):
            if result == v1.AckDeliveriesResponse.RESULT_ACKED:
                lease.prolong(seconds)
            else:
                self._report_loss(lease)

    def _report_loss(self, lease: Lease) -> None:
        lease.renew_time = lease.end_time = math.inf
        self._loop.call_soon_threadsafe(self.lose, lease)


def by_queue[E](pairs: Iterable[tuple[str, E]]) -> Iterator[tuple[str, list[E]]]:
    """Yields batches that each fit one request."""
    queues: dict[str, list[E]] = {}
    for queue, element in pairs:
        queues.setdefault(queue, []).append(element)
    for queue, elements in queues.items():
        for start in range(0, len(elements), MAX_BATCH_ITEMS):
            yield queue, elements[start : start + MAX_BATCH_ITEMS]
