"""Fills a queue, and times how long a worker of the Python library takes to drain it."""

import asyncio
import json
import sys
import time
from importlib.metadata import version

import conclave


async def main(address: str, jobs: int, concurrency: int) -> None:
    async def handle(job: conclave.Job, tx: conclave.Transaction) -> None:
        pass

    async with conclave.connect(address) as client:
        queue = (await client.room("bench")).queue("jobs")
        await queue.send_many({"id": number, "text": "x" * 100} for number in range(jobs))
        start = time.perf_counter()
        await queue.work(handle, concurrency=concurrency, prefetch=concurrency, limit=jobs)
        seconds = time.perf_counter() - start
        assert (await queue.describe()).totals.acked == jobs
    print(json.dumps({"seconds": seconds, "version": version("conclave-client")}))


asyncio.run(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
