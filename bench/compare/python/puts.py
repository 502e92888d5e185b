"""Puts into many rooms with the Python library. See ../src/libraries/puts.rs."""

import asyncio
import json
import sys
import time
from collections import Counter

import conclave
from conclave import v1

VALUE = "x" * 254
ENCODED = json.dumps(VALUE).encode()


async def main(address: str, form: str, room_count: int, clients: int, warm_up: float, seconds: float) -> None:
    async def put(number: int, key: str) -> None:
        await rooms[number].state.put(key, VALUE)

    async def put_raw(number: int, key: str) -> None:
        await client.raw.put_entry(v1.PutEntryRequest(name=f"rooms/r{number}/state/{key}", value=ENCODED))

    async def open_and_put(number: int, key: str) -> None:
        room = await client.room(f"r{number}")
        await room.state.put(key, VALUE)
        await room.close()

    async def repeat(first: int) -> int:
        puts = 0
        while (began := time.perf_counter()) < start + seconds:
            await write((first + puts * clients) % room_count, f"k{first}")
            puts += 1
            if start <= (now := time.perf_counter()) < start + seconds:
                latencies[10 * round(1e5 * (now - began))] += 1
        return puts

    write = {"put": put, "raw": put_raw, "open": open_and_put}[form]
    latencies: Counter[int] = Counter()
    async with conclave.connect(address) as client:
        rooms = await asyncio.gather(*(client.room(f"r{number}") for number in range(room_count) if form == "put"))
        start, cpu_start = time.perf_counter() + warm_up, time.process_time()
        puts = sum(await asyncio.gather(*map(repeat, range(clients))))
        cpu_us = (time.process_time() - cpu_start) / puts * 1e6
    print(json.dumps({"latencies_us": latencies, "puts": puts, "cpu_us_per_put": round(cpu_us)}))


asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), float(sys.argv[5]), float(sys.argv[6])))
