"""A room's key-value state."""

import asyncio
import copy
import inspect
import random
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import groupby
from typing import Any
from weakref import WeakValueDictionary

from conclave import errors, v1
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._snapshots import Snapshots
from conclave._unknown_fields import with_unknown_fields
from conclave._values import T, decode
from conclave._writes import CONTENT_TYPE
from conclave.transaction import Fence, Transaction
lazy from conclave.room import Room

MAX_CONFLICT_PAUSE_SECONDS = 0.02
#: Steps of a long deletion that are sent together, so that they share a log entry. Each takes the next entries.
DELETIONS_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class Entry[T = Any]:
    """A value with the facts of its last write."""

    key: str
    value: T
    revision: int
    create_revision: int
    writer: str
    update_time: datetime
    expire_time: datetime | None


class State:
    """Values by key. A write with `if_revision` raises `ConditionFailed` at any other revision; 0 means absent."""

    def __init__(self, room: Room) -> None:
        self._room = room
        self._turns: WeakValueDictionary[object, asyncio.Lock] = WeakValueDictionary()

    async def get(self, key: str, type: type[T] | None = None) -> T | None:
        """Returns a value, or `None` if the entry is absent."""
        entry = await self._read(v1.GetEntryRequest(name=self._name(key)))
        return None if entry is None else _value(entry, type)

    async def entry(self, key: str, type: type[T] | None = None) -> Entry[T] | None:
        """Returns a value with its revision, or `None` if the entry is absent."""
        entry = await self._read(v1.GetEntryRequest(name=self._name(key)))
        return None if entry is None else _entry(entry, type)

    async def put(
        self,
        key: str,
        value: object,
        *,
        ttl: float | None = None,
        if_revision: int | None = None,
        fence: Fence | None = None,
    ) -> int:
        """Writes a value, and returns its revision."""
        tx = Transaction()
        tx.state.put(key, value, ttl=ttl, if_revision=if_revision)
        return (await self._write(tx, fence)).revision

    async def add(self, key: str, delta: int = 1, *, ttl: float | None = None, fence: Fence | None = None) -> int:
        """Adds to a counter, and returns the sum. Concurrent additions never conflict."""
        tx = Transaction()
        tx.state.add(key, delta, ttl=ttl)
        return (await self._write(tx, fence)).sum

    async def delete(self, key: str, *, if_revision: int | None = None, fence: Fence | None = None) -> bool:
        """Deletes an entry, and returns whether it existed."""
        tx = Transaction()
        tx.state.delete(key, if_revision=if_revision)
        return (await self._write(tx, fence)).deleted

    async def delete_prefix(self, prefix: str) -> int:
        """Deletes the entries under a prefix, in several steps if they are many. Returns their number."""
        count, at_once = 0, 1
        request = v1.DeleteEntriesRequest(parent=self._room.path, prefix=prefix)
        while True:
            steps = await asyncio.gather(*(self._room.raw.delete_entries(request) for _ in range(at_once)))
            count += sum(step.deleted_count for step in steps)
            if not all(step.more for step in steps):
                return count
            request.after_key = max(step.last_key for step in steps) or request.after_key
            at_once = DELETIONS_AT_ONCE

    async def update(
        self,
        key: str,
        change: Callable[[T], T | Awaitable[T]],
        type: type[T] | None = None,
        *,
        default: Any = None,
        ttl: float | None = None,
        fence: Fence | None = None,
    ) -> T:
        """Writes and returns `change(value)`, and starts again after a conflict. An absent value is `default`.

        The entry keeps its headers, the fields that `type` lacks, and without `ttl` its expiry.
        """
        # The lock is fair, so the updates of one key keep the order of their calls.
        async with self._turns.setdefault((asyncio.get_running_loop(), key), asyncio.Lock()):
            deadline = time.monotonic() + self._room._connection.retry_for
            while True:
                entry = await self._read(v1.GetEntryRequest(name=self._name(key), for_update=True))
                changed = change(_value(entry, type) if entry else copy.deepcopy(default))
                value: T = await changed if inspect.isawaitable(changed) else changed
                tx = Transaction()
                tx.state.put(key, value, ttl=ttl, if_revision=entry.revision if entry else 0)
                if entry:
                    _keep_the_rest(tx.writes[0].put_entry, entry, type)
                try:
                    await self._write(tx, fence)
                    return value
                except errors.ConditionFailed:
                    if time.monotonic() > deadline:
                        raise
                await asyncio.sleep(random.uniform(0, MAX_CONFLICT_PAUSE_SECONDS))

    async def list(
        self,
        prefix: str = "",
        type: type[T] | None = None,
        *,
        reverse: bool = False,
        start: str = "",
        limit: int | None = None,
    ) -> AsyncGenerator[Entry[T]]:
        """Lists entries in key order, from the key `start` on. The pages may be read at different revisions."""
        if limit is not None and limit <= 0:
            return
        request = v1.ListEntriesRequest(parent=self._room.path, prefix=prefix, reverse=reverse, start_key=start)
        request.page_size = min(limit or MAX_PAGE_SIZE, MAX_PAGE_SIZE)
        count = 0
        async for page in pages(self._room.raw.list_entries, request):
            for entry in page.entries:
                yield _entry(entry, type)
                count += 1
                if count == limit:
                    return

    async def watch(self, prefix: str = "", type: type[T] | None = None) -> AsyncGenerator[dict[str, T]]:
        """Yields the values under a prefix in the order of their full keys: now, and after each change.

        Each dictionary is the caller's own. A watcher that has missed more changes than the room keeps continues with
        the present values.
        """
        values = Snapshots[T]({})
        request = v1.WatchEntriesRequest(parent=self._room.path, prefix=prefix)
        async with aclosing(self._room.raw.watch_entries(request)) as stream:
            snapshot: dict[str, T] = {}
            async for response in stream:
                events = response.event_batch.events
                for _, commit in groupby(events, lambda event: event.commit_revision or event.revision):
                    for event in commit:
                        if event.HasField("entry_snapshot"):
                            part = event.entry_snapshot
                            snapshot = snapshot if part.part else {}
                            snapshot.update((entry.key, _value(entry, type)) for entry in part.entries)
                            values = values if part.more else Snapshots(snapshot)
                        elif event.entry_change.HasField("entry"):
                            values.put(event.entry_change.key, _value(event.entry_change.entry, type))
                        else:
                            values.delete(event.entry_change.key)
                    if not event.entry_snapshot.more:
                        yield values.take()

    def _name(self, key: str) -> str:
        return f"{self._room.path}/state/{key}"

    async def _read(self, request: v1.GetEntryRequest) -> v1.Entry | None:
        try:
            return (await self._room.raw.get_entry(request)).entry
        except errors.EntryNotFound:
            return None

    async def _write(self, tx: Transaction, fence: Fence | None) -> v1.WriteResult:
        if fence:
            tx.fence(fence)
        return (await self._room.commit(tx)).results[0]


def _keep_the_rest(request: v1.PutEntryRequest, entry: v1.Entry, type: type[T] | None) -> None:
    request.keep_expiry = entry.HasField("expire_time") and not request.HasField("ttl")
    if type is not None and CONTENT_TYPE not in request.headers:
        request.value = with_unknown_fields(request.value, entry.value, _value(entry, type), type)
    request.headers.update({name: text for name, text in entry.headers.items() if name != CONTENT_TYPE})


def _value(entry: v1.Entry, type: type[T] | None) -> T:
    try:
        return decode(entry.value, entry.headers.get(CONTENT_TYPE, ""), type)
    except errors.WrongType as error:
        raise errors.WrongType(f"the entry {entry.key!r} is {error}", key=entry.key) from None


def _entry(entry: v1.Entry, type: type[T] | None) -> Entry[T]:
    updated = entry.update_time.ToDatetime(UTC)
    expires = entry.expire_time.ToDatetime(UTC) if entry.HasField("expire_time") else None
    return Entry(entry.key, _value(entry, type), entry.revision, entry.create_revision, entry.writer, updated, expires)
