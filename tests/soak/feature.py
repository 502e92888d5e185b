"""The shape of a feature's load, and the two kinds of load that most features share."""

import asyncio
import itertools
import math
import os
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine

from deployment import Deployment
from ledger import Ledger, Period, Record
from project import Project

import conclave
from conclave import v1

#: Limit for an effect that follows an acknowledgement. It covers several leases and retries that kills have cost.
EFFECT_SECONDS = 90
POLL_SECONDS = 0.25


async def eventually(what: str, check: Callable[[], Awaitable[object]]) -> None:
    deadline = time.monotonic() + EFFECT_SECONDS
    while not await check():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        await asyncio.sleep(POLL_SECONDS)


class Feature(ABC):
    """The load on one feature in one project. All projects use the same names, and different values."""

    #: Seconds from the start of one step to the start of the next.
    interval = 2.0
    room_name = "lab"
    room: conclave.Room

    def __init__(self, project: Project, deployment: Deployment) -> None:
        self.name = type(self).__module__.rpartition(".")[2]
        self.project = project
        self.raw = project.raw
        self.deployment = deployment
        #: Listeners and consumers, none of which may end before the load does.
        self.background: list[asyncio.Task[None]] = []
        self._numbers = itertools.count()

    async def prepare(self) -> None:
        self.room = await self.project.client.room(self.room_name, create=True)

    @abstractmethod
    async def step(self) -> None:
        """Does a few operations, and records their outcome."""

    async def settle(self) -> None:
        """Waits for the effects of all acknowledged operations."""
        return

    @abstractmethod
    async def verify(self, project: Project, period: Period) -> int:
        """Compares a cluster with the record as of `period`. Returns the number of things that had to be there."""

    def new_value(self, random_bytes: int = 16) -> tuple[int, str]:
        number = next(self._numbers)
        return number, f"{self.project.name}-{self.name}-{number} {os.urandom(random_bytes).hex()}"

    def run_in_background(self, work: Coroutine[None, None, None]) -> None:
        self.background.append(asyncio.create_task(work))


class Stored(Feature):
    """Writes one value in each step, and deletes the oldest ones after it has verified all."""

    random_bytes = 16
    #: Number of first values that are never deleted, and so live through all kills and compactions.
    permanent = 2
    #: The number of the other values swings between these two.
    fewest, most = 20, 30
    #: True if the room's retention removes old values, at a time that the test does not learn.
    expires = False

    def __init__(self, project: Project, deployment: Deployment) -> None:
        super().__init__(project, deployment)
        self._ledger = Ledger()
        self._live: deque[tuple[int, str, Record]] = deque()

    @abstractmethod
    async def write(self, number: int, value: str) -> None: ...

    @abstractmethod
    async def read(self, project: Project, room: conclave.Room) -> list[str]: ...

    @abstractmethod
    async def delete(self, number: int, value: str) -> None:
        """Deletes a value that the last read has returned."""

    async def has_taken_effect(self, number: int, value: str) -> bool:
        """True once the work that an acknowledged write causes is done."""
        return True

    async def step(self) -> None:
        if len(self._live) >= self.most:
            await self._delete_oldest()
        number, value = self.new_value(self.random_bytes)
        record = self._ledger.add(value)
        if number >= self.permanent:
            self._live.append((number, value, record))
        await self.write(number, value)
        record.write_acknowledged = time.monotonic()

    async def settle(self) -> None:
        for entry in self._live:
            await self._await_effect(*entry)

    async def verify(self, project: Project, period: Period) -> int:
        return self._ledger.check(await self.read(project, await project.client.room(self.room_name)), period)

    async def _delete_oldest(self) -> None:
        start = time.monotonic()
        found = await self.read(self.project, self.room)
        self._ledger.check(found, Period(start, time.monotonic()))
        while len(self._live) > self.fewest:
            number, value, record = self._live[0]
            await self._await_effect(number, value, record)
            record.deletion_begun = min(record.deletion_begun, time.monotonic())
            if value in found:
                await self.delete(number, value)
                record.deletion_acknowledged = math.inf if self.expires else time.monotonic()
            self._live.popleft()

    async def _await_effect(self, number: int, value: str, record: Record) -> None:
        if record.write_acknowledged < math.inf and record.deletion_begun == math.inf:
            await eventually(f"the effect of {record.label!r}", lambda: self.has_taken_effect(number, value))


class Queued(Stored):
    """A feature whose writes become items of the queue with its name."""

    interval = 6.0
    fewest, most = 8, 12

    async def prepare(self) -> None:
        await super().prepare()
        await self.room.queue(self.name).configure(v1.QueueSettings())
        self.items: dict[str, v1.QueueItem] = {}

    @abstractmethod
    def value_of(self, body: bytes) -> str: ...

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        items = [item async for item in room.queue(self.name).items()]
        values = [self.value_of(item.content.body) for item in items]
        self.items = dict(zip(values, items, strict=True))
        return values

    async def delete(self, number: int, value: str) -> None:
        assert await self.room.queue(self.name).cancel(self.items[value].item), f"{value!r} has left its queue"
