"""Times puts over many rooms, and the library's CPU for each: `puts.py ADDRESS PUTS IN_FLIGHT [ROOMS]`."""

import asyncio
import json
import sys
import time
from importlib.metadata import version

import conclave


async def main(address: str, puts: int, in_flight: int, room_count: int = 1000) -> None:
    numbers = iter(range(puts))

    async def put() -> None:
        for number in numbers:
            await rooms[number % room_count].state.put("key", "x" * 100)

    async with conclave.connect(address) as client:
        rooms = [await client.room(f"puts-{number}", create=True) for number in range(room_count)]
        start, cpu_start = time.perf_counter(), time.process_time()
        await asyncio.gather(*(put() for _ in range(in_flight)))
        seconds, cpu_us = time.perf_counter() - start, (time.process_time() - cpu_start) / puts * 1e6
    print(json.dumps({"seconds": seconds, "cpu_us_per_put": round(cpu_us, 1), "version": version("conclave-client")}))


asyncio.run(main(sys.argv[1], *map(int, sys.argv[2:])))
