"""Fills the JetStream `jobs`, and times how long nats-py takes to drain it with confirmed acks.

As in ours.py, the server pushes up to twice as many items as there are handlers, and an ack occupies no handler.
"""

import asyncio
import json
import sys
import time
from importlib.metadata import version

import nats
from nats.aio.msg import Msg
from nats.js.api import ConsumerConfig

SENDS_IN_FLIGHT = 128
ANSWER_SECONDS = 60


async def main(address: str, jobs: int, concurrency: int) -> None:
    connection = await nats.connect(address)
    stream = connection.jetstream(timeout=ANSWER_SECONDS)
    bodies = [json.dumps({"id": number, "text": "x" * 100}).encode() for number in range(jobs)]
    for first in range(0, jobs, SENDS_IN_FLIGHT):
        await asyncio.gather(*(stream.publish("jobs", body) for body in bodies[first : first + SENDS_IN_FLIGHT]))
    inbox = connection.new_inbox()
    settings = ConsumerConfig(durable_name="worker", deliver_subject=inbox, max_ack_pending=2 * concurrency)
    await stream.add_consumer("jobs", settings)
    waiting: asyncio.Queue[Msg] = asyncio.Queue()
    turns = iter(range(jobs))
    done = set()

    async def work() -> None:
        for _ in turns:
            message = await waiting.get()
            done.add(json.loads(message.data)["id"])
            await message.ack_sync(ANSWER_SECONDS)

    start = time.perf_counter()
    await connection.subscribe(inbox, cb=waiting.put)
    await asyncio.gather(*(work() for _ in range(2 * concurrency)))
    seconds = time.perf_counter() - start
    assert len(done) == jobs
    await connection.close()
    print(json.dumps({"seconds": seconds, "version": version("nats-py")}))


asyncio.run(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
