"""Passes signals on from the waits that a handler has cancelled to the waits that it still awaits.

A cancelled wait stays open in the cluster, because the handler may await it again. So it can take a signal.
It is withdrawn only once another wait needs that signal. The caller makes one call at a time, and none in a replay.
"""

from collections.abc import Generator
from contextlib import contextmanager

from conclave._replay.journal import Journal


class Signals:
    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        #: By wait: its signal, which is empty for a sleep, and its timeout.
        self._requests: dict[str, tuple[str, float | None]] = {}
        #: By cancelled wait: its signal.
        self._abandoned: dict[str, str] = {}

    def note_unreached(self) -> None:
        """Counts the loaded waits as cancelled until the handler reaches them, which a slow losing branch never does.

        A wait whose signal an earlier run may have used is left out.
        """
        steps = self._journal.steps.values()
        last_used = max((step.number for step in steps if step.kind == step.KIND_WORK), default=0)
        last_used = max(last_used, self._journal.parked_after or 0)
        for step in steps:
            if step.kind == step.KIND_SIGNAL and (step.state == step.STATE_OPEN or step.number > last_used):
                self._abandoned[step.name] = step.signal

    @contextmanager
    def awaiting(self, name: str, signal: str, seconds: float | None) -> Generator[None]:
        self._requests[name] = signal, seconds
        self._abandoned.pop(name, None)
        try:
            yield
        except BaseException:
            if signal:
                self._abandoned[name] = signal
            raise

    def needs_repair(self, name: str) -> bool:
        """True if an awaited wait is withdrawn, or an abandoned one may take its signal."""
        return self._journal.is_withdrawn(name) or bool(self._rivals(name))

    async def repair(self, name: str) -> None:
        if self._journal.is_withdrawn(name):
            await self.withdraw_rivals(name)
            return await self.begin(name)
        # The open wait takes the first signal that returns, so only the earliest may return.
        still_open, holders = await self._sorted_rivals(name)
        for rival in still_open + holders[:1]:
            await self._journal.withdraw(rival)
        await self._journal.read([name])

    async def withdraw_rivals(self, name: str) -> None:
        """Prepares the beginning of a wait. Each signal returns to the front, so the latest returns first."""
        still_open, holders = await self._sorted_rivals(name)
        for rival in still_open + holders[::-1]:
            await self._journal.withdraw(rival)

    async def begin(self, name: str) -> None:
        await self._journal.begin_wait(name, *self._requests[name])

    def _rivals(self, name: str) -> list[str]:
        if name not in self._requests or name in self._abandoned:
            return []
        signal, _ = self._requests[name]
        rivals = (rival for rival, wanted in self._abandoned.items() if wanted == signal)
        return [rival for rival in rivals if self._journal.is_open(rival) or self._journal.is_complete(rival)]

    async def _sorted_rivals(self, name: str) -> tuple[list[str], list[str]]:
        """Returns the rivals that are open, and those that hold a signal, earliest first."""
        journal = self._journal
        if len(rivals := self._rivals(name)) > 1:
            await journal.read([*filter(journal.is_open, rivals)])
            rivals = sorted(self._rivals(name), key=lambda rival: journal.steps[rival].number)
        return [*filter(journal.is_open, rivals)], [*filter(journal.is_complete, rivals)]
