"""Repeats the steps of one feature in one project, and counts their outcomes."""

import asyncio
import random
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from faults import Faults
from feature import Feature
from project import is_unavailability

STEP_SECONDS = 150
#: A feature stops after this many failures, because one loss would fail all later steps.
MAX_FAILURES = 3


class Failures(list[str]):
    def note(self, text: str) -> None:
        print(f"FAILURE: {text}")
        self.append(" ".join(text.split())[:400])

    @contextmanager
    def noting(self, where: str) -> Iterator[None]:
        """Turns an exception into a failure, so that the other checks go on."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - the report names it
            traceback.print_exception(error, limit=-4, chain=False)
            self.note(f"{where}: {type(error).__name__}: {error}")


class Load:
    def __init__(self, feature: Feature, faults: Faults, failures: Failures) -> None:
        self.feature = feature
        self.name = f"{feature.name} of {feature.project.name}"
        self.acknowledged = 0
        #: Steps with an unknown outcome, by their error.
        self.unavailable: Counter[str] = Counter()
        self.slowest_seconds = 0.0
        self._faults = faults
        self._failures = failures

    async def run(self, stop: asyncio.Event) -> None:
        failed = 0
        pause = random.uniform(0, self.feature.interval)
        while failed < MAX_FAILURES and not await is_set_within(stop, pause):
            start = time.monotonic()
            failed += 1
            with self._failures.noting(self.name):
                await self._step(start)
                failed -= 1
            seconds = time.monotonic() - start
            self.slowest_seconds = max(self.slowest_seconds, seconds)
            pause = self.feature.interval - seconds
        with self._failures.noting(f"{self.name}, at the end"):
            async with asyncio.timeout(STEP_SECONDS):
                await self.feature.settle()

    async def _step(self, start: float) -> None:
        for task in self.feature.background:
            assert not task.done(), f"a listener has ended: {task.exception()!r}"
        try:
            async with asyncio.timeout(STEP_SECONDS):
                await self.feature.step()
            self.acknowledged += 1
        except Exception as error:
            if not (is_unavailability(error) and self._faults.has_disturbed(start)):
                raise
            self.unavailable[type(error).__name__] += 1


async def is_set_within(event: asyncio.Event, seconds: float) -> bool:
    with suppress(TimeoutError):
        await asyncio.wait_for(event.wait(), seconds)
    return event.is_set()
