"""A lock: the entry `locks/NAME` with a time to live. The entry's `create_revision` is the fencing token."""

import asyncio
import time
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING, Any, Self

from conclave import _tasks, errors, v1
from conclave._connection import log

if TYPE_CHECKING:
    from conclave.room import Room

DEFAULT_TTL_SECONDS = 30.0
RENEWALS_PER_TTL = 3


class Lock:
    """Waits for the lock and renews it. If it is lost, the block is cancelled and raises `LockLost`. Not reentrant."""

    def __init__(self, room: "Room", name: str, ttl: float, wait: float | None) -> None:
        self.name = name
        #: Grows with each new holder. A resource outside the room can refuse tokens below the highest it has seen.
        self.token = 0
        self._room = room
        self._key = f"locks/{name}"
        self._ttl = ttl
        self._wait = wait
        # Counted from before the write, so this holder gives up before the room frees the lock.
        self._deadline = 0.0
        self._renewing: asyncio.Task[None] | None = None
        self._holder: asyncio.Task[Any] | None = None
        self._is_used = False
        self._has_interrupted = False

    @property
    def is_held(self) -> bool:
        return time.monotonic() < self._deadline

    async def __aenter__(self) -> Self:
        await self._acquire()
        self._holder = asyncio.current_task()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        holder, self._holder = self._holder, None
        if holder and self._has_interrupted and holder.uncancel() == 0 and kind is asyncio.CancelledError:
            kind = None
        was_held = await self._release()
        if not was_held and kind is None:
            raise errors.LockLost(f"the lock {self.name!r} was lost before its block ended")

    async def _acquire(self) -> None:
        if self._is_used:
            raise RuntimeError("a Lock is acquired only once; call room.lock() again")
        self._is_used = True
        give_up = None if self._wait is None else asyncio.get_running_loop().time() + self._wait
        while not await self._try_to_acquire():
            async with asyncio.timeout_at(give_up):
                await self._wait_until_free()
        self._renewing = asyncio.create_task(self._keep(), name=f"conclave lock {self.name}")

    async def _try_to_acquire(self) -> bool:
        try:
            start = time.monotonic()
            self.token = await self._room.state.put(self._key, None, ttl=self._ttl, if_revision=0)
            self._deadline = start + self._ttl
            if time.monotonic() - start > self._ttl / RENEWALS_PER_TTL:
                await self._renew()
        except (errors.ConditionFailed, errors.LockLost):
            return False
        return True

    async def _wait_until_free(self) -> None:
        request = v1.WatchEntriesRequest(parent=self._room.path, key=self._key)
        async with aclosing(self._room.raw.watch_entries(request)) as stream:
            async for response in stream:
                for event in response.event_batch.events:
                    if not event.entry_snapshot.entries and not event.entry_change.HasField("entry"):
                        return

    async def _renew(self) -> None:
        start = time.monotonic()
        await self._room.state.put(self._key, None, ttl=self._ttl, fence=self)
        self._deadline = start + self._ttl

    async def _keep(self) -> None:
        try:
            while True:
                async with asyncio.timeout(self._deadline - time.monotonic()):
                    await asyncio.sleep(self._ttl / RENEWALS_PER_TTL)
                    with suppress(errors.OutcomeUnknown, errors.NoLeader, errors.Overloaded):
                        await self._renew()
        except Exception as error:  # noqa: BLE001 - whatever stops the renewals, the holder must stop too
            log.info("cannot renew the lock %r: %r", self.name, error)
            self._deadline = 0
            self._has_interrupted = self._holder is not None and self._holder.cancel()

    async def _release(self) -> bool:
        """Frees the lock, and returns whether it was held until now."""
        was_held = self.is_held
        if self._renewing:
            await _tasks.cancel(self._renewing)
        self._deadline = 0
        try:
            async with asyncio.timeout(self._ttl):
                await self._room.state.delete(self._key, fence=self)
        except errors.LockLost:
            return False
        except (errors.ConclaveError, TimeoutError) as error:
            log.warning("the lock %r stays until it expires: %r", self.name, error)
        return was_held
