"""The queues of one name in many rooms."""

import asyncio
import functools
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, TypedDict, Unpack
from weakref import WeakValueDictionary

from conclave import _sigterm, errors, v1
from conclave._connection import Connection, log
from conclave._generated.raw import Raw
from conclave._names import id_of, is_alias, room_pattern
from conclave._sources import Held, Place
from conclave._values import T, duration
from conclave.jobs import Job
from conclave.room import Room
from conclave.worker import Handler, Worker, WorkOptions


class PoolOptions(TypedDict, total=False):
    """Settings of the queues of one name in all rooms of a project. `None` removes a setting."""

    #: This and the two pauses, in seconds, apply in the rooms that have no setting of their own.
    max_attempts: int | None
    backoff: float | None
    max_backoff: float | None
    #: Number of jobs that all workers together may hold. Parked jobs do not count.
    concurrency: int | None
    #: The same for each group of rooms, such as `Org:42` for the id `Org:42/Chat_7`.
    per_group: int | None
    #: Number of deliveries in any second.
    per_second: int | None


class Pool[T = Any]:
    """A handle from `Client.queue`."""

    def __init__(self, connection: Connection, name: str, type: type[T] | None, rooms: str) -> None:
        self.name = name
        #: `pools/NAME`, for requests of `raw`.
        self.path = f"pools/{name}"
        self._connection = connection
        self._raw = Raw(connection)
        self._type = type
        self._rooms = room_pattern(rooms)
        self._has_warned = False

    async def work(
        self, handler: Handler[T], *, stop: asyncio.Event | None = None, **options: Unpack[WorkOptions]
    ) -> None:
        """Like `Queue.work`, in all the rooms. Each transaction belongs to `job.room`."""
        with _sigterm.handled():
            await Worker(self, handler, Job, **options).run(stop or asyncio.Event())

    async def describe(self, *, partial: bool = False) -> v1.GetPoolResponse:
        """Returns the backlog, the age of its oldest item, and the `demand` for an autoscaler.

        A shard that is down fails the call. With `partial`, the answer names it in `unreachable` instead.
        """
        request = v1.GetPoolRequest(name=self.path, rooms=self._rooms, return_partial_success=partial)
        return await self._raw.get_pool(request)

    async def configure(self, **options: Unpack[PoolOptions]) -> v1.PoolSettings:
        """Changes the given settings for all rooms of the project, whatever this handle's `rooms`."""
        if unknown := options.keys() - PoolOptions.__optional_keys__:
            raise TypeError(f"configure() has no argument {min(unknown)!r}")
        values: dict[str, Any] = {**options}
        for name, value in values.items():
            if name.endswith("backoff"):
                values[name] = duration(value)
            elif value is not None and not (isinstance(value, int) and 0 <= value < 1 << 32):
                raise errors.FieldInvalid(f"{name} must be a positive whole number, or None to remove it", field=name)
        mask = {"paths": [*values]}
        request = v1.ConfigurePoolRequest(name=self.path, settings=v1.PoolSettings(**values), update_mask=mask)
        return (await self._raw.configure_pool(request)).settings

    async def settings(self) -> v1.PoolSettings:
        return (await self._raw.get_pool_settings(v1.GetPoolSettingsRequest(name=self.path))).settings

    async def reset(self) -> None:
        """Removes all settings."""
        await self._raw.delete_pool_settings(v1.DeletePoolSettingsRequest(name=self.path))

    async def _consume(
        self, consumer: str, window: int, lease: float | None
    ) -> AsyncGenerator[list[tuple[Place, v1.Delivery]]]:
        places: WeakValueDictionary[str, Place] = WeakValueDictionary()

        def place(of: v1.PoolDelivery) -> Place:
            if (found := places.get(of.room_uid)) is None:
                open_room = functools.partial(self._open_room, of.room, of.room_id)
                found = places[of.room_uid] = Place(
                    self._raw, f"rooms/{of.room}", of.room_uid, self.name, open_room, is_pooled=True
                )
            return found

        request = v1.ConsumePoolRequest(
            name=self.path, rooms=self._rooms, consumer=consumer, window=window, lease=duration(lease)
        )
        is_partial = False
        async with aclosing(self._raw.consume_pool(request)) as responses:
            async for response in responses:
                if response.unreachable and not is_partial:
                    log.warning("%s gets no items from %s for now", self.path, ", ".join(response.unreachable))
                is_partial = bool(response.unreachable)
                yield [(place(one), one.delivery) for one in response.deliveries]

    def _open_room(self, name: str, id: str) -> Room:
        if not id and is_alias(name) and not self._has_warned:
            self._has_warned = True
            log.warning("job.room.id is the derived name %s: the room was not created with its id", name)
        return Room(self._connection, id_of(name, id))

    async def _list_held(self, consumer: str) -> list[Held]:
        request = v1.ConsumePoolRequest(name=self.path, rooms=self._rooms, consumer=consumer, held_only=True)
        return [
            (f"rooms/{held.room}/queues/{self.name}", held.delivery.id)
            async for response in self._raw.consume_pool(request)
            for held in response.deliveries
        ]

    async def _leave(self, place: Place) -> None:
        room, place.opened = place.opened, None
        if room:
            await room.close()
