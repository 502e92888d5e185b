"""Starts and kills the interpreters.

An interpreter takes its `Settings` as JSON, and works on the queue `programs`.
It prints each event as a line of JSON: the run, the event, a name, and the job's id and attempt.

| event | name | meaning |
| --- | --- | --- |
| `began` | a job | A delivery has reached the handler. |
| `ran` | a step | Its function was called. |
| `finished` | a step | The handler has got its result, or has moved past its failure. |
| `awaits` | a signal | The handler is about to wait for it. |
| `interrupted` | a point | The attempt fails there, or stands still until its worker is killed. |
"""

import asyncio
import itertools
import json
import signal
import sys
import time
from asyncio.subprocess import PIPE
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).parent
COMMANDS = {"python": [sys.executable, HERE / "interpreter.py"], "typescript": ["node", HERE / "interpreter.mjs"]}
#: Also ends a paused worker if the judge is killed.
ENDING_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]
numbers = itertools.count()


@dataclass(frozen=True)
class Settings:
    #: A room, or the pattern of a pool.
    rooms: str
    slots: int
    lease_ms: int
    #: The consumer's name; empty for one that the library chooses.
    name: str = ""
    #: False to pass all points.
    has_faults: bool = False


class Event(NamedTuple):
    run: str
    what: str
    name: str
    job: str
    attempt: int
    #: Rises with each process. A worker that takes the name of another can get the same attempt again.
    worker: int
    time: float


class Worker:
    def __init__(self, process: asyncio.subprocess.Process, on_event: Callable[[Event], None]) -> None:
        self.log: list[str] = []
        self._process = process
        self._reading = asyncio.gather(self._read_events(on_event, next(numbers)), self._read_log())

    @classmethod
    async def start(cls, language: str, settings: Settings, on_event: Callable[[Event], None]) -> Worker:
        command = [*ENDING_WITH_PARENT, *COMMANDS[language], json.dumps(asdict(settings))]
        return cls(await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=PIPE), on_event)

    def pause(self) -> None:
        """Stops the process and leaves its connections open, as when its machine vanishes."""
        self._process.send_signal(signal.SIGSTOP)

    async def kill(self) -> None:
        with suppress(ProcessLookupError):
            self._process.kill()
        await self._reading
        if await self._process.wait() != -signal.SIGKILL:
            raise RuntimeError("a worker has ended by itself:\n" + "".join(self.log[-30:]))

    async def _read_events(self, on_event: Callable[[Event], None], number: int) -> None:
        async for line in self._process.stdout:
            if line.endswith(b"\n"):
                on_event(Event(*json.loads(line), number, time.monotonic()))

    async def _read_log(self) -> None:
        async for line in self._process.stderr:
            self.log.append(line.decode())
