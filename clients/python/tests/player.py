"""Plays the Python part in the scenarios that both libraries share; see tests/suites/libraries."""

import asyncio
import json
import os
import sys
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import conclave
import conclave.blocking


@dataclass
class Task:
    id: int
    hold_ms: int = 0


def record(job, tx):
    tx.state.add(f"effects/{job.data.id}")
    tx.queue("done").send(job.data.id)


def at_end_of_input(action):
    threading.Thread(target=lambda: (sys.stdin.read(), action()), daemon=True).start()


async def send(room, count):
    await room.queue("jobs").send_many({"id": number} for number in range(int(count)))


async def work(room, lease_ms):
    async def handle(job, tx):
        await asyncio.sleep(job.data.hold_ms / 1000)
        record(job, tx)

    stop, loop = asyncio.Event(), asyncio.get_running_loop()
    at_end_of_input(lambda: loop.call_soon_threadsafe(stop.set))
    await room.queue("jobs", Task).work(handle, concurrency=64, lease=int(lease_ms) / 1000, stop=stop)


def work_blocking(name, lease_ms):
    def handle(job, tx):
        time.sleep(job.data.hold_ms / 1000)
        record(job, tx)

    stop = threading.Event()
    at_end_of_input(stop.set)
    with conclave.blocking.connect() as client:
        client.room(name).queue("jobs", Task).work(handle, concurrency=64, lease=int(lease_ms) / 1000, stop=stop)


async def lock(room, value):
    # A task of its own is not cancelled with the lock's block, so it is the room that must refuse a late write.
    async def write(held):
        await asyncio.to_thread(sys.stdin.readline)
        await room.state.put("report", value, fence=held)

    with suppress(conclave.LockLost):
        async with room.lock("report", ttl=2) as held:
            writing = asyncio.create_task(write(held))
            print("held", flush=True)
            await asyncio.wait([writing])
    try:
        await writing
        print("written", flush=True)
    except conclave.LockLost:
        print("lost", flush=True)


async def watch(room, _token_file):
    async for config in room.state.watch("config/"):
        print(json.dumps(config), flush=True)


def short_tokens():
    key = os.environ["CONCLAVE_TOKEN"]
    return (
        (lambda: conclave.sign_token("player", ["admin"], rooms="*", ttl=5, api_key=key))
        if key.startswith("ck_")
        else key
    )


async def main(part, name, argument):
    if part == "watch":
        print("ready", flush=True)
        await asyncio.to_thread(sys.stdin.readline)
    async with conclave.connect(token=Path(argument).read_text if part == "watch" else short_tokens()) as client:
        await {"send": send, "work": work, "lock": lock, "watch": watch}[part](await client.room(name), argument)


if sys.argv[1:3] == ["--blocking", "work"]:
    work_blocking(*sys.argv[3:])
else:
    asyncio.run(main(*sys.argv[-3:]))
