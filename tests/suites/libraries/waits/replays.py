"""Runs random programs with each library, and interrupts them at every point.

    replays.py SEED PROGRAMS [LANGUAGE]

Each program runs undisturbed, with a failed attempt at each point, with a lost worker at each point, and while workers
are killed at random. Every run must have the outcome that the model gives.
"""

import asyncio
import re
import sys
from contextlib import suppress
from dataclasses import replace
from random import Random

from judge import Judge, Run, for_each
from oracle import Model
from programs import Generator, Operation
from workers import COMMANDS, Settings, Worker

import conclave
from conclave import v1

SMALLEST, LARGEST = 3, 16
RANDOM_KILLS = 2
#: The ways in which a lost worker's jobs reach its successor. Each gets a third of the programs.
HANDOVERS = ["expiry", "restart", "takeover"]
#: While programs run undisturbed, a worker may log only rejected children, and that the machine is busy.
HARMLESS_LOG = re.compile("rejected as planned|the event loop of .* is blocked")


class Trial:
    """The runs of some programs in one room, with one language and one kind of handover."""

    def __init__(self, judge: Judge, room: conclave.Room, language: str, handover: str, jobs: list[Operation]) -> None:
        self.judge, self.room, self.language, self.handover = judge, room, language, handover
        self.programs = [(job, Model(job)) for job in jobs]
        rooms = room.name if handover == "restart" else f"{room.name}*"
        self.settings = Settings(rooms, slots=1000, lease_ms=30_000, name="" if handover == "expiry" else "worker")
        self.workers: list[Worker] = []

    async def play(self, dice: Random) -> None:
        await self.room.queue("programs").configure(v1.QueueSettings(backoff={"nanos": 1_000_000}))
        try:
            await self.start_worker(has_faults=True)
            await for_each(self.runs("undisturbed"), self.run_undisturbed)
            if unplanned := [line for line in self.workers[0].log if not HARMLESS_LOG.search(line)]:
                self.judge.report(self.runs("log")[0], "undisturbed jobs have logged:", *unplanned)
            await for_each(self.runs_with("fail"), self.run)
            print(f"{self.room.name}: the attempts have failed", flush=True)
            await self.lose_worker_at_each_point()
            print(f"{self.room.name}: the worker was lost", flush=True)
            await self.kill_workers_at_random(dice)
        finally:
            for worker in self.workers:
                await worker.kill()

    async def run_undisturbed(self, run: Run) -> None:
        await self.judge.submit(run)
        await self.judge.check(run, is_undisturbed=True)

    async def run(self, run: Run) -> None:
        await self.judge.submit(run)
        await self.judge.check(run)

    async def lose_worker_at_each_point(self) -> None:
        async def run_to_its_point(run: Run) -> None:
            await self.judge.submit(run)
            with suppress(TimeoutError):
                await self.judge.unless_stuck(asyncio.create_task(run.is_interrupted.wait()))

        runs = self.runs_with("lose")
        await for_each(runs, run_to_its_point)
        if self.handover == "takeover":
            self.workers[-1].pause()
        else:
            await self.workers[-1].kill()
        await self.start_worker()
        await for_each(runs, self.judge.check)

    async def kill_workers_at_random(self, dice: Random) -> None:
        """Also hits the moments within a library's calls, where a program has no point."""
        for kill in range(RANDOM_KILLS):
            runs = [run for copy in range(3) for run in self.runs(f"kill-{kill}-{copy}")]
            await for_each(runs, self.judge.submit)
            await asyncio.sleep(dice.uniform(0, 0.5))
            await self.workers[-1].kill()
            await self.start_worker()
            await for_each(runs, self.judge.check)

    async def start_worker(self, *, has_faults: bool = False) -> None:
        settings = replace(self.settings, has_faults=has_faults)
        self.workers.append(await Worker.start(self.language, settings, self.judge.on_event))

    def runs(self, purpose: str) -> list[Run]:
        return [Run(f"{job['name']}.{purpose}", self.room, job, model) for job, model in self.programs]

    def runs_with(self, kind: str) -> list[Run]:
        return [
            Run(f"{job['name']}.{kind}-at-{point}", self.room, job, model, {"kind": kind, "point": point})
            for job, model in self.programs
            for point in model.points
        ]


def generate(seed: str, number: int) -> Operation:
    size = SMALLEST + number % (LARGEST - SMALLEST + 1)
    return {"name": f"program-{number}", "body": Generator(f"{seed} {number}", size).program()}


async def judge_language(client: conclave.Client, language: str, seed: str, jobs: list[Operation]) -> bool:
    async with asyncio.TaskGroup() as tasks:
        judge = Judge(tasks)
        for index, handover in enumerate(HANDOVERS):
            if share := jobs[index :: len(HANDOVERS)]:
                room = await client.room(f"{language[:2]}-{handover}", create=True)
                tasks.create_task(Trial(judge, room, language, handover, share).play(Random(f"{seed} {handover}")))
    for run in judge.runs.values():
        if run.fault and not run.is_interrupted.is_set():
            judge.report(run, "the point was never reached")
    print(f"{language}: {len(judge.runs)} runs, {len(judge.failed_runs)} with violations; {dict(judge.counts)}")
    return not judge.failed_runs and judge.counts["interrupted"] > 0


async def main(seed: str, programs: str, *languages: str) -> int:
    jobs = [generate(seed, number) for number in range(int(programs))]
    async with conclave.connect() as client:
        verdicts = await asyncio.gather(*(judge_language(client, one, seed, jobs) for one in languages or COMMANDS))
    return 0 if all(verdicts) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])))
