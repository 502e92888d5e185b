"""Hands a handler the results of its steps and waits one at a time, lowest number first, and parks its job.

One task makes all calls of the journal, so no call can take a lower number while a result is handed over.
Invariant: a race has the same winner in every run of the handler.
"""

import asyncio
import math
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Protocol

from conclave import errors, v1
from conclave._replay.journal import Journal
from conclave._replay.signals import Signals

#: Time for the handler to reach its next recorded step. After that it counts as changed.
PATIENCE_SECONDS = 0.25
#: Time after which a job that cannot park watches its waits. The last append before a wait is spared that call.
WATCH_AFTER_SECONDS = 0.02
#: Iterations in which the handler's tasks react to a result, if other work keeps the event loop from becoming idle.
DRAIN_ITERATIONS = 40

Call = Callable[[], Awaitable[object]]


class Owner(Protocol):
    """The attempt that runs the handler."""

    async def nack(self, error: Exception) -> None: ...

    def abandon(self) -> None:
        """Cancels the handler, whose delivery has been given back, and closes the turns."""


class Turns:
    def __init__(self, journal: Journal, owner: Owner, flush: Call, *, is_first: bool) -> None:
        #: The highest number that the handler has got.
        self.delivered = 0
        #: True from the call that gives the delivery back, unless it fails to park.
        self.is_leaving = False
        self.signals = Signals(journal)
        self._journal = journal
        self._owner = owner
        self._flush = flush
        self._loaded = asyncio.Event()
        if is_first:
            self._loaded.set()
        self._has_left = self._is_closed = False
        self._asks: dict[asyncio.Future[v1.JobStep], str] = {}
        self._starts: list[asyncio.Future[None]] = []
        self._calls: deque[tuple[Call, asyncio.Future[None] | None]] = deque()
        #: The highest number of earlier attempts.
        self._recorded = 0
        #: The recorded steps that the handler has not asked for, in their order.
        self._expected: dict[str, int] = {}
        self._undelivered: set[str] = set()
        #: A step that was stored after the last delivery. If nothing else is awaited, its result needs no drain.
        self._just_written = ""
        self._awaited_calls = self._background_work = self._hanging_steps = self._iterations = 0
        self._changed = asyncio.Event()
        self._may_go_on = asyncio.Event()
        self._patience: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[None] | None = None
        self._watching: asyncio.Task[None] | None = None

    @property
    def has_competitors(self) -> bool:
        return not all(ask.done() for ask in self._asks) or not all(start.done() for start in self._starts)

    async def enter(self) -> None:
        """Fences off a run whose delivery has been given back."""
        while self.is_leaving and not self._has_left:
            await self._may_go_on.wait()
        if self._has_left:
            # A handler that swallows this in a loop must not block the event loop.
            await asyncio.sleep(0)
            raise asyncio.CancelledError

    async def load(self) -> None:
        """Waits for the journal. All callers go on together, so that none is late for a race."""
        if not self._loaded.is_set():
            self._wake()
            await self._loaded.wait()
        await self.enter()

    async def call(self, call: Call) -> None:
        """Makes a call in its turn, also if the caller is cancelled."""
        self._wake()
        done = asyncio.Future[None]()
        self._calls.append((call, done))
        await done

    def write(self, name: str, call: Call) -> None:
        """Makes a call in its turn. An error ends the attempt, because the handler would take it for the step's."""

        async def write() -> None:
            await call()
            self._just_written = name

        self._wake()
        self._calls.append((write, None))

    async def begin_wait(self, name: str) -> None:
        """Begins a wait that `signals` knows. It runs as a call."""
        if self._asks:
            # A wait that was just cancelled has yet to notice that.
            await self._drain()
        if not self._expected and not self._is_closed:
            await self.signals.withdraw_rivals(name)
        await self.signals.begin(name)

    async def result(self, name: str) -> v1.JobStep:
        self._wake()
        ask = asyncio.Future[v1.JobStep]()
        self._asks[ask] = name
        ask.add_done_callback(self._drop)
        if self._expected.pop(name, None):
            self._stop_timer()
        return await ask

    async def start(self) -> None:
        """Waits until a new step may run."""
        if self._undelivered or self._asks or self._starts or self._calls or self._is_closed:
            self._wake()
            self._starts.append(start := asyncio.Future[None]())
            await start

    def note_activity(self) -> None:
        self._iterations = 0

    @asynccontextmanager
    async def awaited_call(self) -> AsyncGenerator[None]:
        """Marks a call that the handler awaits. Recorded results and parking wait for it."""
        await self.enter()
        self._awaited_calls += 1
        try:
            yield
        finally:
            self._awaited_calls -= 1
            self._changed.set()

    def begin_work(self) -> Callable[..., None]:
        """Marks a running step or append, for which parking waits. Returns a function that ends the mark."""

        def end(*_: object) -> None:
            self._background_work -= 1
            self._changed.set()

        self._background_work += 1
        return end

    async def hang(self, seconds: float) -> None:
        """Repeats the time for which a cancelled step has run. The replay is not over meanwhile."""
        self._hanging_steps += 1
        try:
            await asyncio.sleep(seconds)
        finally:
            self._hanging_steps -= 1
            self._changed.set()

    async def finish(self) -> None:
        """Completes the calls of a handler that has ended. One of them may have parked the job."""
        self._is_closed = True
        self._changed.set()
        if self._task:
            await asyncio.wait([self._task])

    def close(self) -> None:
        self._is_closed = self.is_leaving = self._has_left = True
        self._may_go_on.set()
        self._loaded.set()
        self._stop_timer()
        for future in (self._task, self._watching, *self._asks, *self._starts, *(done for _, done in self._calls)):
            if future:
                future.cancel()

    def _wake(self) -> None:
        if self._is_closed:
            raise asyncio.CancelledError
        self._task = self._task or asyncio.create_task(self._run())
        self.note_activity()
        self._changed.set()

    def _drop(self, ask: asyncio.Future[v1.JobStep]) -> None:
        if self._asks.pop(ask, None) is not None:
            self._changed.set()

    async def _run(self) -> None:
        try:
            if not self._loaded.is_set():
                await self._load()
            while self._calls or not self._is_closed:
                self._changed.clear()
                if not await self._act():
                    await self._changed.wait()
        except Exception as error:  # noqa: BLE001 - the error becomes the reason of the nack
            self._begin_leaving()
            await self._owner.nack(error)
            self._owner.abandon()

    async def _load(self) -> None:
        await self._journal.load()
        ended = [step for step in self._journal.steps.values() if step.number and not step.nested]
        ended.sort(key=lambda step: step.number)
        self._expected = {step.name: step.number for step in ended if step.kind == step.KIND_WORK}
        self._undelivered = {step.name for step in ended}
        self._recorded = self._journal.highest
        self.signals.note_unreached()
        self._loaded.set()

    async def _act(self) -> bool:
        """Does the most urgent thing. Returns false if there is none."""
        journal = self._journal
        if self._calls and (self._is_closed or not any(map(journal.has_ended, self._asks.values()))):
            return await self._call_next()
        if not self._asks and not self._starts:
            return False
        if self._starts or [*self._asks.values()] != [self._just_written]:
            await self._drain()
        if self._is_closed:
            return True
        self._starts = [start for start in self._starts if not start.done()]
        asks = {ask: name for ask, name in self._asks.items() if not ask.done()}
        waits = [name for name in dict.fromkeys(asks.values()) if journal.is_open(name)]
        if unsure := [name for name in waits if journal.may_have_ended(name)]:
            await journal.read(unsure)
            return True
        ended = {ask: journal.steps[name] for ask, name in asks.items() if journal.has_ended(name)}
        if ended and self._deliver(min(ended, key=lambda ask: ended[ask].number)):
            return True
        if self._calls:
            return await self._call_next()
        if ended or self._starts:
            return not ended and self._release_starts()
        may_be_replaying = self._awaited_calls or self._hanging_steps
        if not may_be_replaying and (wait := next(filter(self.signals.needs_repair, asks.values()), None)):
            return await self._repair(wait)
        return bool(waits) and await self._park(waits)

    async def _drain(self) -> None:
        # Only the standard event loop shows whether it is idle.
        ready = getattr(asyncio.get_running_loop(), "_ready", True)
        self._iterations = 0
        while ready and self._iterations < DRAIN_ITERATIONS:
            self._iterations += 1
            await asyncio.sleep(0)

    async def _call_next(self) -> bool:
        call, done = self._calls[0]
        try:
            await call()
        except Exception as error:
            if done is None:
                raise
            if not done.done():
                done.set_exception(error)
        self._calls.popleft()
        if done and not done.done():
            done.set_result(None)
        return True

    def _deliver(self, ask: asyncio.Future[v1.JobStep]) -> bool:
        step = self._journal.steps[self._asks[ask]]
        is_replaying = bool(self._undelivered) and step.number <= self._recorded
        if (is_replaying and self._awaited_calls) or self._waits_for_step_before(step.number):
            return False
        del self._asks[ask]
        self._just_written = ""
        self._undelivered.discard(step.name)
        self.delivered = max(self.delivered, step.number)
        ask.set_result(step)
        return True

    def _release_starts(self) -> bool:
        if self._waits_for_step_before(math.inf):
            return False
        for start in self._starts:
            start.set_result(None)
        self._starts = []
        return True

    def _waits_for_step_before(self, number: float) -> bool:
        if next(iter(self._expected.values()), math.inf) >= number:
            return False
        self._patience = self._patience or asyncio.get_running_loop().call_later(PATIENCE_SECONDS, self._give_up)
        return True

    def _give_up(self) -> None:
        if not self._awaited_calls:
            self._expected.clear()
        self._patience = None
        self._changed.set()

    def _stop_timer(self) -> None:
        if self._patience:
            self._patience.cancel()
            self._patience = None

    async def _repair(self, wait: str) -> bool:
        if self._waits_for_step_before(math.inf):
            return False
        await self.signals.repair(wait)
        return True

    async def _park(self, waits: list[str]) -> bool:
        if self._awaited_calls or self._background_work or self._hanging_steps:
            self._watching = self._watching or asyncio.create_task(self._watch())
            return False
        await self._flush()
        self._begin_leaving()
        if await self._journal.park(waits):
            self._owner.abandon()
            raise asyncio.CancelledError
        self.is_leaving = False
        self._may_go_on.set()
        await self._journal.read(waits)
        return True

    def _begin_leaving(self) -> None:
        self.is_leaving = True
        self._may_go_on.clear()

    async def _watch(self) -> None:
        await asyncio.sleep(WATCH_AFTER_SECONDS)
        # Without the watch, the next step's number shows what has ended.
        with suppress(errors.ConclaveError):
            async with aclosing(self._journal.watch()) as responses:
                async for response in responses:
                    for event in response.event_batch.events:
                        self._journal.highest = max(self._journal.highest, event.job.last_step)
                        self._changed.set()
