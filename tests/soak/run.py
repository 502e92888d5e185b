"""Runs the phases of the soak test. main.py starts it in the namespaces, as `run.py FOLDER MINUTES REPORT`."""

import asyncio
import itertools
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import processes
from backups import Backups
from deployment import Deployment
from faults import Faults
from harness import Node
from ledger import Period
from project import Project
from report import Results
from samples import Samples

from features import FEATURES
from load import STEP_SECONDS, Failures, Load, is_set_within

PROJECTS = ("red", "green", "blue")
#: The share of the run that each of the two phases with faults takes.
FAULTS_SHARE = 1 / 6
#: With its default period, the trash would grow for the whole run.
TRASH_PERIOD = "10s"
SAMPLE_SECONDS = 10
BACKUP_PAUSE_SECONDS = 20
#: Enough for all HTTP and SMTP requests to wait at once.
THREADS = 80


class Soak:
    def __init__(self, folder: Path, results: Results) -> None:
        self._folder = folder
        self._results = results
        self._failures: Failures = results.failures
        self._deployment = Deployment(folder)
        self._keys = {name: self._deployment.create_project(name, TRASH_PERIOD) for name in PROJECTS}
        self._faults = Faults(self._deployment)
        self._backups = Backups(self._deployment.cluster.sh, self._faults)
        self._projects: list[Project] = []
        self._start = time.monotonic()
        results.kills, results.hangs = self._faults.kills, self._faults.hangs

    async def run(self) -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS))
        await asyncio.gather(*map(self._prepare, range(len(PROJECTS))))
        await self._run_load()
        await self._verify("at the end", self._deployment.cluster.gateways[0], Period(*[time.monotonic()] * 2))
        under_load = self._backups.taken[-1:]
        self._results.add_backups(self._backups)
        last = await asyncio.to_thread(self._backups.take_last)
        await self._stop_cluster()
        for name, backup in zip(("last backup", "last backup under load"), (last, *under_load), strict=False):
            with self._failures.noting(name), self._deployment.restored(backup.id) as gateway:
                await self._verify(name, gateway, backup.period)

    async def _prepare(self, number: int) -> None:
        """Each feature uses one gateway, and the other one in the next project."""
        name, gateways = PROJECTS[number], self._deployment.cluster.gateways
        projects = [Project(name, self._keys[name], gateway) for gateway in gateways]
        self._projects += projects
        for project in projects:
            await project.client
        for index, kind in enumerate(FEATURES):
            load = Load(kind(projects[(number + index) % 2], self._deployment), self._faults, self._failures)
            with self._failures.noting(f"preparing {load.name}"):
                await asyncio.wait_for(load.feature.prepare(), STEP_SECONDS)
                self._results.loads.append(load)

    async def _run_load(self) -> None:
        seconds, stop = self._results.minutes * 60, asyncio.Event()
        self._start = time.monotonic()
        running = asyncio.gather(self._back_up(stop), *(load.run(stop) for load in self._results.loads))
        try:
            await self._disturb_until(seconds * FAULTS_SHARE, kills_of_each=0)
            await self._sample_for(seconds * (1 - 2 * FAULTS_SHARE))
            await self._disturb_until(seconds, kills_of_each=1)
        finally:
            stop.set()
            await running

    async def _disturb_until(self, seconds: float, kills_of_each: int) -> None:
        while time.monotonic() < self._start + seconds or min(self._faults.kills.values()) < kills_of_each:
            self._progress(await self._faults.inject_next())

    async def _sample_for(self, seconds: float) -> None:
        samples, start, cpu_seconds = Samples(self._deployment), time.monotonic(), processes.cpu_seconds()
        for number in range(1, max(2, int(seconds / SAMPLE_SECONDS)) + 1):
            await asyncio.sleep(start + number * SAMPLE_SECONDS - time.monotonic())
            self._faults.check_alive()
            await asyncio.to_thread(samples.take)
            samples.save(self._folder / "samples.csv")
            if number % 6 == 0:
                self._progress("no faults")
        self._results.calm_seconds = time.monotonic() - start
        self._results.cores = (processes.cpu_seconds() - cpu_seconds) / self._results.calm_seconds
        self._results.levels = samples.levels()

    async def _back_up(self, stop: asyncio.Event) -> None:
        while not await is_set_within(stop, BACKUP_PAUSE_SECONDS):
            with self._failures.noting("backup"):
                await asyncio.to_thread(self._backups.take)

    async def _verify(self, cluster: str, gateway: Node, period: Period) -> None:
        self._progress(f"verifying: {cluster}")
        verified = self._results.verified[cluster]

        async def verify_project(project: Project) -> None:
            async with project.client:
                for load in self._results.loads:
                    if load.feature.project.name == project.name:
                        with self._failures.noting(f"{load.name}, {cluster}"):
                            count = await asyncio.wait_for(load.feature.verify(project, period), STEP_SECONDS)
                            verified[load.feature.name] += count

        await asyncio.gather(*(verify_project(Project(name, key, gateway)) for name, key in self._keys.items()))

    async def _stop_cluster(self) -> None:
        tasks = list(itertools.chain.from_iterable(load.feature.background for load in self._results.loads))
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for project in self._projects:
            await project.client.close()
        self._faults.check_alive()
        self._deployment.cluster.stop()

    def _progress(self, event: str) -> None:
        loads = self._results.loads
        steps = f"{sum(load.acknowledged for load in loads)} steps acknowledged"
        steps += f", {sum(load.unavailable.total() for load in loads)} unavailable"
        counts = f"{steps}, {len(self._backups.taken)} backups, {len(self._failures)} failures"
        print(f"{time.monotonic() - self._start:5.0f} s: {event}; {counts}")


def main(folder: Path, minutes: float, report: Path) -> int:
    results = Results(minutes)
    with results.failures.noting("the run"):
        asyncio.run(Soak(folder, results).run())
    results.judge([*folder.glob("cluster/*.log"), *folder.glob("restored-*/*.log")])
    text = results.markdown()
    report.write_text(text, "utf-8")
    print(text)
    return 1 if results.failures else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), float(sys.argv[2]), Path(sys.argv[3])))
