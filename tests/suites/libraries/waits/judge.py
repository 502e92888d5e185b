"""Submits programs, gives them their signals, and compares what happens with the model."""

import asyncio
import itertools
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from operator import attrgetter

from oracle import Model
from programs import Operation, outline
from workers import Event

import conclave
from conclave import errors, v1

#: A job counts as stuck once no worker has reported anything for this long.
SILENCE_SECONDS = 120
#: A job with a running step never parks, so a signal is not held back for longer.
PARKING_SECONDS = 2
RUNS_AT_ONCE = 8
REPORTS_OF_A_PROGRAM = 2


@dataclass(eq=False)
class Run:
    """One job with its descendants."""

    id: str
    room: conclave.Room
    job: Operation
    model: Model
    #: The `point` of the interruption, and its `kind`: `fail` or `lose`.
    fault: dict[str, str] | None = None
    handle: conclave.JobHandle | None = None
    events: list[Event] = field(default_factory=list)
    signalled: set[str] = field(default_factory=set)
    is_interrupted: asyncio.Event = field(default_factory=asyncio.Event)

    def describe(self) -> str:
        lines = [f"program: {outline(self.job)}"]
        for (job, attempt, worker), events in itertools.groupby(self.events, attrgetter("job", "attempt", "worker")):
            told = (f"{event.what} {event.name} ({event.time - self.events[0].time:.1f} s)" for event in events)
            lines.append(f"{job}, attempt {attempt}, worker {worker}: {', '.join(told)}")
        return "\n".join(lines[:50])


class Judge:
    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self.runs: dict[str, Run] = {}
        self.failed_runs: set[Run] = set()
        self.counts: Counter[str] = Counter()
        self._tasks = tasks
        self._last_event_time = time.monotonic()

    async def submit(self, run: Run) -> None:
        self.runs[run.id] = run
        run.handle = await run.room.queue("programs").submit({"run": run.id, "job": run.job, "fault": run.fault})

    def on_event(self, event: Event) -> None:
        self._last_event_time = time.monotonic()
        self.counts[event.what] += 1
        run = self.runs[event.run]
        run.events.append(event)
        if event.what == "interrupted":
            run.is_interrupted.set()
        for name, signal in run.model.signals.items():
            cue = ("began", signal.job) if signal.when == "early" else ("awaits", name)
            if (event.what, event.name) == cue and name not in run.signalled:
                run.signalled.add(name)
                self._tasks.create_task(self._signal(run, name, run.room.job(event.job)))

    async def unless_stuck[T](self, work: asyncio.Future[T]) -> T:
        """Returns the result of `work`, or raises `TimeoutError`."""
        while not (await asyncio.wait([work], timeout=1))[0]:
            if time.monotonic() > self._last_event_time + SILENCE_SECONDS:
                work.cancel()
                raise TimeoutError
        return work.result()

    async def check(self, run: Run, *, is_undisturbed: bool = False) -> None:
        """Waits for the run's end, and reports its violations."""
        try:
            result = await self.unless_stuck(asyncio.create_task(run.handle.result()))
        except TimeoutError:
            found = [f"the job does not end: {await run.handle.status()}"]
        except errors.JobFailed as error:
            found = [str(error)]
        else:
            found = [] if result == run.model.result else [f"the result is {result}, not {run.model.result}"]
            found += await check_streams(run, is_undisturbed) + await check_commits(run)
            found += check_steps(run, is_undisturbed)
        if found:
            self.report(run, *found)

    def report(self, run: Run, *violations: str) -> None:
        self.failed_runs.add(run)
        if sum(failed.job is run.job for failed in self.failed_runs) <= REPORTS_OF_A_PROGRAM:
            print(f"\n{run.room.name} {run.id}", *violations, run.describe(), sep="\n", flush=True)

    async def _signal(self, run: Run, name: str, job: conclave.JobHandle) -> None:
        if run.model.signals[name].when == "when parked":
            with suppress(TimeoutError):
                async with asyncio.timeout(PARKING_SECONDS), aclosing(job.watch()) as statuses:
                    async for status in statuses:
                        if status.state == "parked":
                            self.counts["signal for a parked job"] += 1
                            break
        # The check of the run reports a job that has ended too early.
        with suppress(errors.JobEnded):
            for value in run.model.signals[name].values:
                await job.signal(name, value)


async def for_each(runs: list[Run], action: Callable[[Run], Awaitable[None]]) -> None:
    remaining = iter(runs)

    async def take_turns() -> None:
        for run in remaining:
            await action(run)

    await asyncio.gather(*(take_turns() for _ in range(RUNS_AT_ONCE)))


async def check_streams(run: Run, is_undisturbed: bool) -> list[str]:
    found = []
    for name, expected in run.model.streams.items():
        try:
            read = await run.room.raw.read_stream(v1.ReadStreamRequest(name=f"{run.room.path}/streams/{run.id}/{name}"))
        except errors.StreamNotFound:
            found.append(f"{name} is missing")
            continue
        if not run.model.allows(name, tokens := read.piece.data.decode().split()):
            found.append(f"{name} has {tokens}, not {list(expected)}")
        if read.stream.state != v1.StreamState.STREAM_STATE_COMPLETE:
            found.append(f"{name} has ended as {v1.StreamState.Name(read.stream.state)}")
        if is_undisturbed and read.stream.start_offset:
            found.append(f"{name} was restarted")
    return found


async def check_commits(run: Run) -> list[str]:
    commits = {entry.key.partition("/")[2]: entry.value async for entry in run.room.state.list(f"{run.id}/")}
    return [] if commits == dict.fromkeys(run.model.committing_jobs, 1) else [f"the jobs have committed {commits}"]


def check_steps(run: Run, is_undisturbed: bool) -> list[str]:
    """A step may run again only if it was interrupted before it had finished."""
    found = []
    for step in run.model.steps:
        ran, finished = (
            [(event.attempt, event.worker) for event in run.events if (event.what, event.name) == (what, step)]
            for what in ("ran", "finished")
        )
        is_repeated = len(ran) > (1 if is_undisturbed else len(set(ran)))
        if not ran or is_repeated or (finished and max(ran) > min(finished)):
            found.append(f"{step} ran in the attempts and workers {ran}, and had finished in {finished}")
    return found
