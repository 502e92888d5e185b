"""Uses rooms by an application's own ids, tokens that its backend signs, and a pool."""

import os
import subprocess
import unittest

import conclave
from conclave import Client, Job, Transaction, errors

raises = unittest.TestCase().assertRaises


def new_api_key() -> str:
    command = [os.environ["CONCLAVE_BIN"], "keys", "create"]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


async def pools(client: Client, group: str) -> None:
    async def answer(job: Job[str], tx: Transaction) -> str:
        tx.state.put("asked", job.data)
        return job.room.id

    rooms = [await client.room(f"{group}/Chat_{number}", create=True) for number in (1, 2)]
    handles = [await room.queue("prompts").submit(room.name) for room in rooms]
    pool = client.queue("prompts", rooms=f"{group}/*")
    assert (await pool.describe()).room_count <= 2
    await pool.work(answer, limit=2)
    for room, handle in zip(rooms, handles, strict=True):
        assert await handle.result() == room.id
        assert await room.state.get("asked") == room.name


async def tokens(client: Client, group: str) -> None:
    key = new_api_key()
    room = await client.room("Org:42/Chat_7", create=True)
    # Stored rooms are found by this name, so it can never change.
    assert room.name == conclave.room_name("Org:42/Chat_7") == "0z091192496079b4eaac4035752b9b85b15525027fd5a5a02aa"

    def token() -> str:
        return conclave.sign_token(7, ["queues.submit=prompts", "state.read=*"], room=room.id, ttl=600, api_key=key)

    async with conclave.connect(token=token) as user:
        own = await user.room(room.id)
        assert await (await own.queue("prompts").submit("hello")).cancel()
        with raises(errors.ScopeMissing):
            await own.state.put("forbidden", 1)


PROGRAMS = (pools, tokens)
