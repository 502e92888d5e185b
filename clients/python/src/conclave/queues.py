"""A room's work queues."""

import asyncio
import functools
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from itertools import count, islice
from typing import Any, Unpack

from conclave import _sigterm, _writes, errors, v1
from conclave._batches import Batches
from conclave._generated.raw import Raw
from conclave._leases import MAX_BATCH_ITEMS
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._sources import Held, Place
from conclave._values import T, duration
from conclave.handles import JobHandle
from conclave.jobs import Job
from conclave.worker import Handler, Worker, WorkOptions
lazy from conclave.room import Room

KEEP_RESULT_SECONDS = 86_400


class Queue[T = Any]:
    """A queue whose items have the type `T`."""

    def __init__(self, room: Room, name: str, type: type[T] | None) -> None:
        self.name = name
        #: `rooms/ROOM/queues/NAME`, for requests of `raw`.
        self.path = f"{room.path}/queues/{name}"
        self._room = room
        self._raw = room.raw
        self._type = type

    async def send(self, value: T, **options: Unpack[_writes.SendOptions]) -> int | None:
        """Sends an item and returns its number, or `None` for a duplicate. Concurrent sends share requests."""
        item = _writes.item(value, options)
        return await self._sends().add(item, 1, item.ByteSize())

    async def submit(self, value: T, **options: Unpack[_writes.SendOptions]) -> JobHandle:
        """Sends an item, and returns a handle for its result. A duplicate gets the handle of the earlier item."""
        item = _writes.item(value, {"keep_result": KEEP_RESULT_SECONDS, **options})
        sent = await self._raw.send_items(v1.SendItemsRequest(parent=self.path, items=[item]))
        return JobHandle(self._room, f"{self.name}-{sent.first_item}")

    async def send_many(self, values: Iterable[T], **options: Unpack[_writes.SendOptions]) -> list[int | None]:
        """Sends items in order. After an error, some of them may have been sent."""
        numbers: list[int | None] = []
        sends = self._sends()
        items = (_writes.item(value, options) for value in values)
        while batch := list(islice(items, MAX_BATCH_ITEMS)):
            numbers += await asyncio.gather(*(sends.add(item, 1, item.ByteSize()) for item in batch))
        return numbers

    async def work(
        self, handler: Handler[T], *, stop: asyncio.Event | None = None, **options: Unpack[WorkOptions]
    ) -> None:
        """Calls `handler(job, tx)` for each item, until `stop` is set or the task is cancelled.

        Returning commits `tx` together with the ack. An exception nacks the item, and `Reject` dead-letters it.
        A lost lease cancels the handler. Stopping finishes the running jobs and releases the others; a cancellation
        during that time cancels the handlers.
        """
        with _sigterm.handled():
            await Worker(self, handler, Job, **options).run(stop or asyncio.Event())

    async def configure(self, settings: v1.QueueSettings) -> v1.Queue:
        """Creates the queue with these settings, or changes those that are set."""
        try:
            return (await self._room.raw.create_queue(v1.CreateQueueRequest(name=self.path, settings=settings))).queue
        except errors.QueueExists:
            return (await self._room.raw.update_queue(v1.UpdateQueueRequest(name=self.path, settings=settings))).queue

    async def describe(self) -> v1.Queue:
        """Returns the queue's sizes, totals and settings."""
        return (await self._room.raw.get_queue(v1.GetQueueRequest(name=self.path))).queue

    async def items(self, state: v1.ItemState = v1.ItemState.ITEM_STATE_READY) -> AsyncGenerator[v1.QueueItem]:
        """Lists items without receiving them."""
        request = v1.ListItemsRequest(parent=self.path, state=state, page_size=MAX_PAGE_SIZE)
        async for page in pages(self._room.raw.list_items, request):
            for item in page.items:
                yield item

    async def jobs(self) -> AsyncGenerator[v1.Job]:
        """Lists the submitted jobs, until their results expire."""
        async for page in pages(self._raw.list_jobs, v1.ListJobsRequest(parent=self.path, page_size=MAX_PAGE_SIZE)):
            for job in page.jobs:
                yield job

    async def cancel(self, item: int) -> bool:
        """Removes an item, unless it is leased or gone. Returns whether it was removed."""
        response = await self._room.raw.cancel_items(v1.CancelItemsRequest(parent=self.path, items=[item]))
        return response.results[0] == response.RESULT_CANCELLED

    async def purge(self) -> int:
        """Removes the items that are not leased, and returns their number."""
        purged = 0
        while True:
            step = await self._room.raw.purge_items(v1.PurgeItemsRequest(parent=self.path))
            purged += step.purged_count
            if not step.remaining_count or not step.purged_count:
                return purged

    async def delete(self) -> None:
        """Deletes the queue, which must be empty."""
        await self._room.raw.delete_queue(v1.DeleteQueueRequest(name=self.path))

    async def _consume(
        self, consumer: str, window: int, lease: float | None
    ) -> AsyncGenerator[list[tuple[Place, v1.Delivery]]]:
        place = Place(self._raw, self._room.path, await self._room.uid(), self.name, lambda: self._room)
        request = v1.ConsumeItemsRequest(parent=self.path, consumer=consumer, window=window, lease=duration(lease))
        async with aclosing(self._raw.consume_items(request)) as responses:
            async for response in responses:
                yield [(place, event.delivery) for event in response.event_batch.events]

    async def _list_held(self, consumer: str) -> list[Held]:
        return [
            (self.path, v1.DeliveryId(item=item.item, attempt=item.attempts))
            async for item in self.items(v1.ItemState.ITEM_STATE_LEASED)
            if item.consumer == consumer
        ]

    async def _leave(self, place: Place) -> None:
        """The room stays open, because the program owns it."""

    def _sends(self) -> Batches[v1.NewItem, int | None]:
        key = (asyncio.get_running_loop(), self.name)
        if (sends := self._room._sends.get(key)) is None:
            send = functools.partial(_send, self._room.raw, self.path)
            sends = self._room._sends[key] = Batches(send, MAX_BATCH_ITEMS, max_requests=1)
        return sends


async def _send(raw: Raw, queue: str, items: list[v1.NewItem]) -> list[int | None]:
    response = await raw.send_items(v1.SendItemsRequest(parent=queue, items=items))
    numbers = count(response.first_item)
    duplicates = set(response.duplicates)
    return [None if index in duplicates else next(numbers) for index in range(len(items))]
