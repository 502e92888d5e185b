"""What a worker needs from a queue or a pool: deliveries, and the place in which to settle each."""

import functools
from collections.abc import AsyncGenerator, Callable
from typing import Any, Protocol

from conclave import v1
from conclave._batches import Batches
from conclave._generated.raw import Raw
from conclave.transaction import Transaction
lazy from conclave.room import Room

#: A commit has 128 writes, and one of them is the ack.
MAX_JOB_WRITES = 127
MAX_COMMITS_IN_FLIGHT = 4

Finished = tuple[v1.DeliveryId, Transaction]
#: A queue's path, and a delivery of that queue.
Held = tuple[str, v1.DeliveryId]


class Place:
    """A queue in one life of its room."""

    def __init__(
        self, raw: Raw, room: str, uid: str, queue: str, open_room: Callable[[], Room], *, is_pooled: bool = False
    ) -> None:
        self.path = f"{room}/queues/{queue}"
        self.raw = raw
        self.uid = uid
        self.queue = queue
        self.commit = functools.partial(_commit_in_pool if is_pooled else _commit, raw, room, self.path)
        self.commits: Batches[Finished, bool] = Batches(self.commit, MAX_JOB_WRITES, MAX_COMMITS_IN_FLIGHT)
        self.running = 0
        self.opened: Room | None = None
        self._open_room = open_room

    @property
    def room(self) -> Room:
        self.opened = self.opened or self._open_room()
        return self.opened


class Source(Protocol):
    path: str
    _raw: Raw
    _type: Any

    def _consume(
        self, consumer: str, window: int, lease: float | None
    ) -> AsyncGenerator[list[tuple[Place, v1.Delivery]]]: ...

    async def _list_held(self, consumer: str) -> list[Held]:
        """Asks for all deliveries of a consumer, including those that it has not read."""

    async def _leave(self, place: Place) -> None:
        """Called when no more job runs in the place."""


async def _commit_in_pool(raw: Raw, room: str, queue: str, jobs: list[Finished]) -> list[bool]:
    """Sends plain acks without a request id. Few of them share a request in a pool, and the queue knows repeats."""
    if any(tx.writes or tx.conditions for _, tx in jobs):
        return await _commit(raw, room, queue, jobs)
    ack = v1.AckDeliveriesRequest(parent=queue, deliveries=[delivery for delivery, _ in jobs])
    response = await raw._connection.call("QueueService.AckDeliveries", ack, v1.AckDeliveriesResponse, with_id=False)
    return [result != response.RESULT_STALE for result in response.results]


async def _commit(raw: Raw, room: str, queue: str, jobs: list[Finished]) -> list[bool]:
    """Returns for each job whether its delivery is acknowledged."""
    ack = v1.AckDeliveriesRequest(parent=queue, deliveries=[delivery for delivery, _ in jobs])
    writes = [*(write for _, tx in jobs for write in tx.writes), v1.CommitWrite(ack_deliveries=ack)]
    conditions = [condition for _, tx in jobs for condition in tx.conditions]
    await raw.commit(v1.CommitRequest(parent=room, conditions=conditions, writes=writes))
    return [True] * len(jobs)
