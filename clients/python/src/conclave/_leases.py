"""Renews the leases of the deliveries that a worker holds."""

import asyncio
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from conclave import v1
from conclave._connection import log
from conclave._generated.raw import Raw
from conclave._values import duration

MAX_BATCH_ITEMS = 128
MIN_LEASE_SECONDS = 1.0
RENEWALS_PER_LEASE = 4
CHECK_SECONDS = 0.1


@dataclass(slots=True, eq=False)
class Lease:
    delivery: v1.Delivery
    renew_time: float = 0
    #: Counted from the room's reply, so the lease has certainly ended by then.
    end_time: float = 0

    def prolong(self, seconds: float) -> None:
        now = time.monotonic()
        self.renew_time = now + seconds / RENEWALS_PER_LEASE
        self.end_time = now + seconds


class Leases:
    """The held deliveries of one queue. Calls `on_lost` for each lease that ends before it is removed."""

    def __init__(self, raw: Raw, queue: str, seconds: float | None, on_lost: Callable[[Lease], None]) -> None:
        self.by_item: dict[int, Lease] = {}
        self._raw = raw
        self._queue = queue
        # Reading the queue's own setting would need another scope, but its deliveries show it.
        self._seconds = seconds or MIN_LEASE_SECONDS
        self._on_lost = on_lost
        self._has_any = asyncio.Event()

    def add(self, delivery: v1.Delivery) -> Lease | None:
        """Returns `None` for a delivery that a resumed stream repeats."""
        item = delivery.id.item
        if earlier := self.by_item.get(item):
            if earlier.delivery.id.attempt >= delivery.id.attempt:
                return None
            self._lose(earlier)
        remaining = delivery.lease_remaining
        seconds = remaining.seconds + remaining.nanos / 1e9
        self._seconds = max(self._seconds, round(seconds))
        lease = self.by_item[item] = Lease(delivery)
        lease.prolong(seconds)
        self._has_any.set()
        return lease

    def remove(self, lease: Lease) -> bool:
        item = lease.delivery.id.item
        return self.by_item.get(item) is lease and self.by_item.pop(item) is lease

    async def keep(self) -> None:
        async with asyncio.TaskGroup() as renewals:
            while await self._has_any.wait():
                await asyncio.sleep(CHECK_SECONDS)
                now = time.monotonic()
                for lease in [lease for lease in self.by_item.values() if lease.end_time < now]:
                    self._lose(lease)
                due = [lease for lease in self.by_item.values() if lease.renew_time < now]
                for start in range(0, len(due), MAX_BATCH_ITEMS):
                    renewals.create_task(self._renew(due[start : start + MAX_BATCH_ITEMS]))
                if not self.by_item:
                    self._has_any.clear()

    async def _renew(self, leases: list[Lease]) -> None:
        seconds = self._seconds
        for lease in leases:
            lease.renew_time = math.inf
        ids = [lease.delivery.id for lease in leases]
        request = v1.ExtendLeasesRequest(parent=self._queue, deliveries=ids, lease=duration(seconds))
        try:
            response = await self._raw.extend_leases(request)
        except Exception as error:  # noqa: BLE001 - the program's token function can raise anything
            log.warning("cannot renew leases of %s: %s", self._queue, error)
            for lease in leases:
                lease.renew_time = time.monotonic() + MIN_LEASE_SECONDS
            return
        for lease, result in zip(leases, response.results, strict=True):
            if result == v1.AckDeliveriesResponse.RESULT_ACKED:
                lease.prolong(seconds)
            else:
                self._lose(lease)

    def _lose(self, lease: Lease) -> None:
        if self.remove(lease):
            self._on_lost(lease)
