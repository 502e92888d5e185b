import asyncio
import os
import threading
import time
from contextlib import suppress

import jwt
import pytest
from relay import first

import conclave
from conclave import errors, sign_token


def admin(ttl=3600):
    return sign_token("ada", ["admin"], rooms="*", ttl=ttl)


async def test_token_opens_only_its_group_of_ids_with_only_its_scopes(client, room):
    own, foreign = (f"{start}:{room.name}/Chat_7" for start in ("Org", "org"))
    for id in (own, foreign):
        await client.room(id, create=True)
    assert [listed.annotations["id"] async for listed in client.rooms(f"Org:{room.name}/")] == [own]
    async with conclave.connect(token=sign_token(42, ["queues.submit=prompts"], rooms=f"Org:{room.name}/*")) as user:
        prompts = (await user.room(own)).queue("prompts")
        assert await prompts.send("hi")
        with pytest.raises(errors.ScopeMissing):
            await prompts.work(print)
        with pytest.raises(errors.ScopeMissing):
            await user.room(foreign)


@pytest.mark.parametrize("where", [{}, {"room": ""}, {"rooms": "Org:*"}, {"room": conclave.room_name("A")}])
def test_token_needs_its_rooms_by_their_ids(where):
    with pytest.raises(errors.FieldInvalid):
        sign_token("ada", ["state"], **where)


async def test_section_that_names_one_right_grants_no_other():
    _, kid, secret = os.environ["CONCLAVE_API_KEY"].split("_")
    grants = [{"name": "api", "scope": {"queues": {"send": ["prompts"]}}}]
    token = jwt.encode({"sub": "default", "name": "ada", "exp": 2**32, "grants": grants}, secret, headers={"kid": kid})
    async with conclave.connect(token=token) as user:
        assert (await user.raw.get_caller(conclave.v1.GetCallerRequest())).caller.scopes == ["queues.send=prompts"]


async def test_listener_misses_nothing_when_its_token_expires(room):
    async with conclave.connect(token=lambda: admin(4)) as user:
        messages = (await user.room(room.name)).messages.listen()
        greeting = asyncio.ensure_future(anext(messages))
        while not await room.messages.send("hello"):
            pass
        await greeting
        async with conclave.connect(token=admin(4)) as clock:
            with suppress(errors.TokenExpired):
                while await clock.room(room.name):
                    assert await room.messages.send("tick") == 1
                    assert (await anext(messages)).data == "tick"
        assert await room.messages.send("tick") == 1


async def test_session_takes_no_token_of_another_participant(room):
    async def frames():
        yield conclave.v1.ClientFrame(hello={"room": room.path})
        yield conclave.v1.ClientFrame(ping={"token": sign_token("bob", ["admin"], rooms="*")})
        await asyncio.Event().wait()

    async with conclave.connect(token=admin(2)) as user:
        with pytest.raises(errors.TokenExpired):
            await first(user.raw.connect(frames()), lambda _: False)


async def test_workers_share_renewals_outlast_their_failures_and_end_at_a_sign_out(room):
    cached, over = admin(2), threading.Event()

    def fail(error):
        raise error

    def renew():
        asyncio.run_coroutine_threadsafe(room.queue("0").send(1), room._loop)
        return admin(4)

    steps = [lambda: cached, lambda: fail(OSError()), over.wait, lambda: cached, renew]
    times = []

    def token():
        times.append(time.monotonic())
        return steps.pop(0)() if steps else fail(conclave.SignedOut()) if over.is_set() else admin(4)

    async with conclave.connect(token=token, retry_for=2) as user:
        own = await user.room(room.name)
        workers = asyncio.gather(
            *(own.queue(str(n)).work(lambda job, tx: tx.state.add("done")) for n in range(20)), return_exceptions=True
        )
        await first(room.state.watch())
        over.set()
        assert {type(error) for error in await workers} == {conclave.SignedOut}
    assert len(times) < 20
