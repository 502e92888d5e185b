"""Plays two customers and a supervisor, beside a worker."""

import asyncio
import os
from contextlib import ExitStack

from desk import Ticket, serve

import conclave
import conclave.testing


async def customer(client: conclave.Client, id: str, ticket: Ticket) -> None:
    room = await client.room(id, create=True)
    handle = await room.queue("desk").submit(ticket)
    async for status in handle.watch():
        if [wait.name for wait in status.waits] == ["approval"]:
            print(f"{id} is parked, and the supervisor approves")
            await handle.signal("approval", True)
            break
    text = ""
    async for piece in room.stream(f"answers/{handle.id}").follow(job=handle.id):
        text = piece.text if piece.restarted else text + piece.text
    print(f"{id} is {await handle.result()}: {text}")


async def main(address: str | None, token: str | None) -> None:
    async with conclave.connect(address, token) as client, asyncio.TaskGroup() as tasks:
        worker = tasks.create_task(serve(client))
        await asyncio.gather(
            customer(client, "Acme/ticket-1", Ticket("My teapot is broken", cents=2_000, cool_off=1)),
            customer(client, "Globex/ticket-1", Ticket("My samovar is broken", cents=90_000, cool_off=1)),
        )
        worker.cancel()


if __name__ == "__main__":
    with ExitStack() as stack:
        own = None if "CONCLAVE_TOKEN" in os.environ else stack.enter_context(conclave.testing.cluster())
        asyncio.run(main(own.address, own.token) if own else main(None, None))
