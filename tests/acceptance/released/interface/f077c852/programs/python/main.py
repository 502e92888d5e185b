"""Runs the programs that were written against the Python library up to 0.4.0. Never adapt them to a later library."""

import asyncio
import faulthandler
import uuid

import adapters
import asynchronous
import blocking
import jobs
import search
import tenants

import conclave
import conclave.blocking
import conclave.testing

LIMIT_SECONDS = 240


def new_name() -> str:
    return f"python-{uuid.uuid4().hex}"


async def run_asynchronous() -> None:
    async with conclave.connect() as client:
        room = await client.room(new_name(), create=True)
        assert room.path == f"rooms/{room.name}"
        for program in (*asynchronous.PROGRAMS, *jobs.PROGRAMS, *search.PROGRAMS):
            await program(room)
        for program in tenants.PROGRAMS:
            await program(client, new_name())
        await room.delete()


def run_blocking() -> None:
    with conclave.blocking.connect(retry_for=60) as client:
        room = client.room(new_name(), create=True)
        for program in (*blocking.PROGRAMS, *jobs.BLOCKING_PROGRAMS, *adapters.PROGRAMS):
            program(room)
        room.delete()


def run_on_test_cluster() -> None:
    with (
        conclave.testing.cluster() as cluster,
        conclave.blocking.connect(cluster.address, lambda: cluster.token) as client,
    ):
        assert client.room("test", create=True).state.add("visits") == 1


if __name__ == "__main__":
    faulthandler.dump_traceback_later(LIMIT_SECONDS, exit=True)
    run_on_test_cluster()
    asyncio.run(run_asynchronous())
    run_blocking()
