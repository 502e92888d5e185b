"""Sends items, and later receives them in order, extends their leases and acknowledges them."""

import json
from datetime import timedelta

from feature import Stored
from project import Project

import conclave
from conclave import v1

DAY_SECONDS = 86_400
#: An item whose lease ends passes through these states in this order, so the lists cannot miss it.
STATES = (v1.ItemState.ITEM_STATE_LEASED, v1.ItemState.ITEM_STATE_DELAYED, v1.ItemState.ITEM_STATE_READY)


class Queues(Stored):
    interval = 1.0
    fewest, most = 40, 50
    random_bytes = 512

    async def write(self, number: int, value: str) -> None:
        await self.room.queue("orders").send(value, delay=DAY_SECONDS if number < self.permanent else 0)

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        bodies = {item.item: item.content.body for state in STATES async for item in room.queue("orders").items(state)}
        return [json.loads(body) for body in bodies.values()]

    async def delete(self, number: int, value: str) -> None:
        queue = self.room.queue("orders").path
        received = await self.raw.receive_items(v1.ReceiveItemsRequest(parent=queue, max_items=1))
        [delivery] = received.deliveries
        assert json.loads(delivery.body) == value, f"{delivery.body[:40]!r} came in place of item {number}"
        extension = v1.ExtendLeasesRequest(parent=queue, deliveries=[delivery.id], lease=timedelta(minutes=1))
        await self.raw.extend_leases(extension)
        acked = await self.raw.ack_deliveries(v1.AckDeliveriesRequest(parent=queue, deliveries=[delivery.id]))
        assert list(acked.results) == [acked.RESULT_ACKED], f"the lease of item {number} did not hold: {acked}"
