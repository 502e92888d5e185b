"""Runs parents with ten children and an approval each on eight slots, and kills workers meanwhile.

    families.py SEED PARENTS KILLS

A Python worker and a TypeScript worker share the slots, so a job often goes on in the other language.
At even steps of the progress, this program kills one of them and prints `kill ROOM`, so that its caller kills a server.
"""

import asyncio
import itertools
import sys
import time
from random import Random

from judge import Judge, Run, for_each
from oracle import Model
from programs import MOMENTS, Operation
from workers import COMMANDS, Event, Settings, Worker

import conclave

CHILDREN = 10
ROOMS = [f"family-{number}" for number in range(4)]
SLOTS_OF_A_WORKER = 4


def family(when: str) -> Operation:
    def step(name: str) -> Operation:
        return {"do": "step", "name": name, "body": []}

    children = [{"name": f"child-{number}", "body": [step(f"look-{number}")]} for number in range(CHILDREN)]
    body = [
        {"do": "children", "name": "research", "jobs": children, "body": [], "joins": True},
        {"do": "signal", "name": "approval", "count": 1, "when": when, "polls": False},
        step("pay"),
    ]
    return {"name": "parent", "body": body}


class Killer:
    """Keeps one worker of each language running."""

    def __init__(self, judge: Judge) -> None:
        self.judge = judge
        self.workers: dict[str, Worker] = {}
        self.ran_steps: set[tuple[str, str]] = set()
        self.progressed = asyncio.Event()

    async def start(self, language: str, name: str = "") -> None:
        settings = Settings("family-*", SLOTS_OF_A_WORKER, lease_ms=5_000, name=name)
        self.workers[language] = await Worker.start(language, settings, self.on_event)

    def on_event(self, event: Event) -> None:
        self.judge.on_event(event)
        if event.what == "ran":
            self.ran_steps.add((event.run, event.name))
            self.progressed.set()

    async def kill(self, kills: int, steps: int, dice: Random) -> None:
        for kill, language in zip(range(1, kills + 1), itertools.cycle(COMMANDS)):
            while len(self.ran_steps) < steps * kill / (kills + 1):
                self.progressed.clear()
                await self.progressed.wait()
            print(f"kill {dice.choice(ROOMS)}", flush=True)
            await self.workers[language].kill()
            await self.start(language, dice.choice(["", language]))


async def play(client: conclave.Client, seed: str, parents: int, kills: int) -> Judge:
    dice = Random(seed)
    rooms = [await client.room(name, create=True) for name in ROOMS]
    jobs = [family(dice.choice(MOMENTS)) for _ in range(parents)]
    runs = [Run(str(number), dice.choice(rooms), job, Model(job)) for number, job in enumerate(jobs)]
    async with asyncio.TaskGroup() as tasks:
        judge = Judge(tasks)
        killer = Killer(judge)
        await for_each(runs, judge.submit)
        try:
            for language in COMMANDS:
                await killer.start(language)
            killing = tasks.create_task(killer.kill(kills, sum(len(run.model.steps) for run in runs), dice))
            await for_each(runs, judge.check)
            killing.cancel()
        finally:
            for worker in killer.workers.values():
                await worker.kill()
    left = [wait for room in rooms async for wait in room.waits()]
    if left:
        judge.report(runs[0], f"{len(left)} waits are still open, such as {left[0]}")
    return judge


async def main(seed: str, parents: str, kills: str) -> int:
    began = time.monotonic()
    async with conclave.connect() as client:
        judge = await play(client, seed, int(parents), int(kills))
    seconds = time.monotonic() - began
    print(f"{parents} families in {seconds:.0f} s, {len(judge.failed_runs)} with violations; {dict(judge.counts)}")
    return 1 if judge.failed_runs else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main(*sys.argv[1:])))
