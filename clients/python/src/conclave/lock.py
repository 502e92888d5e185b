"""A lock: the entry `locks/NAME` with a time to live. The entry's `create_revision` is the fencing token."""

import asyncio
import time
from concurrent.futures import Future
from contextlib import aclosing, suppress
from typing import Any, Self

from conclave import _loops, _tasks, errors, v1
from conclave._connection import log
lazy from conclave.room import Room

DEFAULT_TTL_SECONDS = 30.0
RENEWALS_PER_TTL = 3
#: Time for which a cancelled caller waits for the release, because its event loop may end next.
UNDO_SECONDS = 1.0


class Lock:
    """Waits for the lock and renews it. If it is lost, the block is cancelled and raises `LockLost`. Not reentrant."""

    def __init__(self, room: Room, name: str, ttl: float, wait: float | None) -> None:
        self.name = name
        #: Grows with each new holder. A resource outside the room can refuse tokens below the highest it has seen.
        self.token = 0
        self._room = room
        self._key = f"locks/{name}"
        self._ttl = ttl
        self._wait = wait
        # Counted from before the write, so this holder gives up before the room frees the lock.
        self._deadline = 0.0
        self._renewing: Future[None] | None = None
        self._holder: asyncio.Task[Any] | None = None
        self._is_used = self._is_released = False
        self._has_interrupted = False

    @property
    def is_held(self) -> bool:
        return not self._is_released and time.monotonic() < self._deadline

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
        self._renewing = _loops.start_renewals(self._keep(asyncio.get_running_loop()))

    async def _try_to_acquire(self) -> bool:
        # The write may land even if the caller is cancelled.
        attempt = asyncio.create_task(self._write_entry())
        try:
            return await asyncio.shield(attempt)
        except asyncio.CancelledError:
            await asyncio.wait([_tasks.clean_up(self._undo(attempt))], timeout=UNDO_SECONDS)
            raise

    async def _undo(self, attempt: asyncio.Task[bool]) -> None:
        with suppress(errors.ConclaveError):
            if await attempt:
                await self._delete_entry()

    async def _write_entry(self) -> bool:
        try:
            start = time.monotonic()
            self.token = await self._room.state.put(self._key, None, ttl=self._ttl, if_revision=0)
            self._deadline = start + self._ttl
            if time.monotonic() - start > self._ttl / RENEWALS_PER_TTL:
                await self._renew()
        except errors.ConditionFailed, errors.LockLost:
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

    async def _keep(self, home: asyncio.AbstractEventLoop) -> None:
        try:
            while not home.is_closed():
                async with asyncio.timeout(self._deadline - time.monotonic()):
                    await asyncio.sleep(self._ttl / RENEWALS_PER_TTL)
                    with suppress(errors.OutcomeUnknown, errors.NoLeader, errors.Overloaded, errors.TokenUnavailable):
                        await self._renew()
        except Exception as error:  # noqa: BLE001 - whatever stops the renewals, the holder must stop too
            log.info("cannot renew the lock %r: %r", self.name, error)
            self._deadline = 0
            home.call_soon_threadsafe(self._interrupt)

    def _interrupt(self) -> None:
        self._has_interrupted = self._holder is not None and self._holder.cancel()

    async def _release(self) -> bool:
        """Frees the lock, and returns whether it was held until now."""
        was_held = self.is_held
        if self._renewing:
            self._renewing.cancel()
        self._is_released = True
        return await asyncio.shield(_tasks.clean_up(self._delete_entry())) and was_held

    async def _delete_entry(self) -> bool:
        """Returns false if the room says that the lock was lost."""
        try:
            async with asyncio.timeout(self._ttl):
                await self._room.state.delete(self._key, fence=self)
        except errors.LockLost:
            return False
        except (errors.ConclaveError, TimeoutError) as error:
            log.warning("the lock %r stays until it expires: %r", self.name, error)
        return True
