"""Uses the features that the dashboards show, at a low rate."""

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial

import aiohttp

import conclave
from conclave import v1
from kube import Failure, operate, repeating
from trial import ADDRESS, Trial

ROOM = "studio"
#: A room with a quota of requests that the load exceeds.
LIMITED_ROOM = "limited"


async def ignoring_errors(action: Callable[[], Awaitable[object]]) -> None:
    """Runs a client's action, which a fault may break."""
    with suppress(conclave.ConclaveError, aiohttp.ClientError, OSError, Failure):
        await action()


async def handle(job: conclave.Job[str], _: conclave.Transaction) -> None:
    if job.data == "reject":
        raise conclave.Reject("on purpose")
    if job.data == "retry" and job.attempt == 1:
        raise conclave.Retry("on purpose", delay=2)
    await asyncio.sleep(0.3)


async def use_queues(room: conclave.Room) -> None:
    await room.queue("jobs", str).send_many(["do", "do", "do", "retry", "reject"])
    await room.queue("unread", str).send_many(["expire"] * 2, ttl=6)
    lapsing = v1.ReceiveItemsRequest(parent=f"{room.path}/queues/unread", max_items=1)
    lapsing.lease.seconds = 2
    await room.raw.receive_items(lapsing)


async def use_files(room: conclave.Room) -> None:
    await room.files.write("cover.png", os.urandom(300_000))
    await room.files.read("cover.png")


async def use_tools(room: conclave.Room) -> None:
    async def invert(number: int) -> float:
        return 1 / number

    async with await room.tools.offer("sums", [invert]):
        await room.tools.call("sums", "invert", 2)
        await room.tools.call("sums", "invert", 0)


async def follow(room: conclave.Room) -> None:
    async for _ in room.messages.follow():
        pass


async def edit(trial: Trial) -> None:
    async with trial.http.ws_connect(f"{ADDRESS}/yjs/{ROOM}/notes", params={"token": trial.token}) as editor:
        async for _ in editor:
            pass


async def exceed_quota(room: conclave.Room) -> None:
    await asyncio.gather(*(room.messages.send("hurry") for _ in range(8)))
    await asyncio.gather(*(ignoring_errors(partial(room.state.get, "key")) for _ in range(4)))


@asynccontextmanager
async def running(trial: Trial) -> AsyncIterator[None]:
    room, limited = [await trial.client.room(name, create=True) for name in (ROOM, LIMITED_ROOM)]
    # The chart's notes give this address and file for commands in a gateway's pod.
    gateway = ["--address=https://conclave-gateway.rooms:7080", "--tls-ca=/etc/conclave-tls/clients/ca.crt"]
    await operate("quota", "set", f"--room={LIMITED_ROOM}", "--requests-per-second=2", *gateway)
    actions: list[Callable[[], Awaitable[object]]] = [
        *(partial(use, room) for use in (use_queues, use_files, use_tools, follow)),
        partial(room.queue("jobs", str).work, handle),
        partial(room.queue("idle", str).work, handle),
        room.queue("unknown").describe,
        partial(room.raw.start_run, v1.StartRunRequest(parent=limited.path)),
        partial(exceed_quota, limited),
        partial(edit, trial),
    ]
    # Syncs and calls must go on while the other actions pause.
    write = partial(ignoring_errors, partial(room.state.put, "key", 1))
    async with (
        repeating(*(partial(ignoring_errors, action) for action in actions), pause=3),
        repeating(write, pause=0.2),
    ):
        yield
