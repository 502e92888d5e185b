"""Measures jobs that wait, with the Python library on a one-process cluster.

    waits.py parked BINARY [JOBS]     the CPU of server and worker, idle and with 100,000 parked jobs
    waits.py signal BINARY [SIGNALS]  the time from a signal to the line after a parked job's `wait_for`
    waits.py cost BINARY [JOBS]       the time and CPU for a plain job, and for a job with one step

`cost` also runs with the binary and the library of an earlier release.
"""

import asyncio
import os
import re
import statistics
import subprocess
import sys
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import conclave

type Handler = Callable[[conclave.Job, conclave.Transaction], Awaitable[object]]

ROOMS = 100
SLOTS = 64
ROUNDS = 5
DAY = 86_400
#: Time for the server to flush what it has written, and time over which its CPU is then measured.
SETTLE_SECONDS, QUIET_SECONDS = 10, 30
SIGNAL_AIM_MS = 50


def cpu_seconds(pid: int) -> float:
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


@asynccontextmanager
async def working(client: conclave.Client, handler: Handler) -> AsyncGenerator[None]:
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(client.queue("jobs", rooms="bench-*").work(handler, concurrency=SLOTS, stop=stop))
        yield
        stop.set()


async def report_quiet_cpu(server: int, what: str) -> None:
    await asyncio.sleep(SETTLE_SECONDS)
    before = {"server": cpu_seconds(server), "worker": time.process_time()}
    await asyncio.sleep(QUIET_SECONDS)
    after = {"server": cpu_seconds(server), "worker": time.process_time()}
    shares = ", ".join(f"{who} {(after[who] - before[who]) / QUIET_SECONDS:.2%}" for who in before)
    print(f"{what}: {shares} of a core", flush=True)


async def parked(client: conclave.Client, server: int, jobs: int = 100_000) -> None:
    async def handle(job: conclave.Job, _: conclave.Transaction) -> None:
        await (job.sleep("tomorrow", DAY) if job.data % 2 else job.wait_for("approval", timeout=DAY))

    rooms = [await client.room(f"bench-{number}", create=True) for number in range(ROOMS)]
    async with working(client, handle):
        await report_quiet_cpu(server, "idle")
        began = time.perf_counter()
        for number, room in enumerate(rooms):
            await room.queue("jobs").send_many(range(number, jobs, ROOMS))
        while (await client.queue("jobs", rooms="bench-*").describe()).demand:
            await asyncio.sleep(1)
        rate = jobs / (time.perf_counter() - began)
        waits = len([wait for room in rooms async for wait in room.waits()])
        await report_quiet_cpu(server, f"{waits:,} parked jobs ({rate:,.0f} parked a second)")


async def signal(client: conclave.Client, _: int, signals: int = 1_000) -> None:
    arrivals: asyncio.Queue[float] = asyncio.Queue()

    async def handle(job: conclave.Job, _: conclave.Transaction) -> None:
        await job.wait_for("approval")
        arrivals.put_nowait(time.perf_counter())

    queue = (await client.room("bench-0", create=True)).queue("jobs")
    times_ms = []
    async with working(client, handle):
        for number in range(signals):
            job = await queue.submit(number)
            while (await job.status()).state != "parked":
                await asyncio.sleep(0.002)
            began = time.perf_counter()
            await job.signal("approval")
            times_ms.append((await arrivals.get() - began) * 1_000)
            await job.result()
    median, p99 = statistics.median(times_ms), statistics.quantiles(times_ms, n=100, method="inclusive")[98]
    print(f"signal to handler: median {median:.1f} ms, p99 {p99:.1f} ms; the aim is at most {SIGNAL_AIM_MS} ms")


async def cost(client: conclave.Client, server: int, jobs: int = 10_000) -> None:
    async def plain(job: conclave.Job, _: conclave.Transaction) -> None:
        pass

    async def with_step(job: conclave.Job, _: conclave.Transaction) -> None:
        await job.step("pay", lambda: job.data)

    room = await client.room("bench", create=True)

    async def measure(name: str, handler: Handler) -> list[float]:
        queue = room.queue(name)
        await queue.send_many(range(jobs))
        before = [time.perf_counter(), cpu_seconds(server), time.process_time()]
        await queue.work(handler, concurrency=SLOTS, prefetch=SLOTS, limit=jobs)
        after = [time.perf_counter(), cpu_seconds(server), time.process_time()]
        assert (await queue.describe()).size == 0
        return [(end - start) / jobs * 1e6 for start, end in zip(before, after, strict=True)]

    for name, handler in {"plain": plain, "one-step": with_step}.items():
        rounds = [await measure(name, handler) for _ in range(ROUNDS)]
        wall, in_server, in_worker = map(statistics.median, zip(*rounds, strict=True))
        print(
            f"{name}: {1e6 / wall:,.0f} jobs a second; CPU of a job: server {in_server:.0f} µs, worker {in_worker:.0f} µs"
        )


async def run(what: str, server: int, sizes: list[int]) -> None:
    measures: dict[str, Callable[..., Awaitable[Any]]] = {"parked": parked, "signal": signal, "cost": cost}
    async with conclave.connect() as client:
        await measures[what](client, server, *sizes)


def main(what: str, binary: str, *sizes: str) -> None:
    command = [binary, "dev", "--ephemeral", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dev:
        try:
            exports = next(line for line in dev.stdout or [] if "export " in line)
            os.environ.update(re.findall(r"(CONCLAVE_\w+)=(\S+)", exports))
            asyncio.run(run(what, dev.pid, [int(size) for size in sizes]))
        finally:
            dev.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:])
