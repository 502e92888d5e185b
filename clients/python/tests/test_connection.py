import asyncio
import os
import re
import socket
import subprocess
from itertools import takewhile

import anyio
import pytest
from relay import first, relayed

import conclave.blocking
from conclave import errors, v1


@pytest.mark.parametrize("address", ["", "127.0.0.1", "http://127.0.0.1:port", "http://127.0.0.1:{port}"])
async def test_wrong_address_fails_without_retries_and_names_the_setting(address):
    with socket.socket() as deaf, pytest.raises(errors.Unreachable, match="CONCLAVE_ADDRESS"):
        deaf.bind(("127.0.0.1", 0))
        await conclave.connect(address.format(port=deaf.getsockname()[1]), retry_for=500)


@pytest.mark.parametrize("token", ["", "wrong", "two\nlines", "é", lambda: "wrong"])
async def test_wrong_token_fails_without_retries_and_names_the_setting(token):
    with pytest.raises((errors.TokenMissing, errors.TokenInvalid), match="CONCLAVE_TOKEN"):
        await conclave.connect(token=token, retry_for=500)


def test_tls_needs_the_clusters_ca(tmp_path):
    command = [os.environ["CONCLAVE_BIN"], "dev", "--tls", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0"]
    with subprocess.Popen(command, cwd=tmp_path, env={}, stdout=subprocess.PIPE, text=True) as dev:
        try:
            greeting = "".join(takewhile(lambda line: "export " not in line, dev.stdout))
            shown = dict(re.findall(r"(?m)^  (\w+) +(\S+)", greeting))
            with pytest.raises(errors.Unreachable, match="CONCLAVE_TLS_CA"):
                conclave.blocking.connect(shown["address"], shown["token"])
            with conclave.blocking.connect(shown["address"], shown["token"], tls_ca=tmp_path / shown["ca"]) as client:
                assert client.room("secure", create=True).queue("jobs").send(1)
        finally:
            dev.kill()


async def test_token_without_the_right_to_read_the_room_watches_its_state(room):
    key = os.environ["CONCLAVE_API_KEY"]
    command = [os.environ["CONCLAVE_BIN"], "token", "create", "--name=guest", "--scope=state", "--api-key", key]
    token = await asyncio.to_thread(subprocess.check_output, command, text=True)
    async with conclave.connect(token=token) as client:
        state = (await client.room(room.name)).state
        await state.put("key", 1)
        assert await first(state.watch()) == {"key": 1}


async def test_errors_are_classes_with_metadata_and_remedy(client, room):
    with pytest.raises(errors.RoomNotFound, match="Create the room"):
        await client.room("python-absent")
    with pytest.raises(errors.TooLarge) as refused:
        await room.state.put("big", bytes(300_000))
    assert refused.value.metadata["limit"] == str(256 << 10)


async def test_write_whose_reply_is_lost_takes_effect_once(room):
    async with relayed(room) as (remote, relay):
        relay.drops_replies = True
        adding = asyncio.create_task(remote.state.add("count"))
        await first(room.state.watch())
        relay.cut()
        assert await adding == await room.state.get("count") == 1


async def test_write_that_cannot_be_retried_has_an_unknown_outcome(room):
    async with relayed(room, retry_for=0) as (remote, relay):
        relay.drops_replies = True
        adding = asyncio.create_task(remote.state.add("count"))
        await first(room.state.watch())
        relay.cut()
        with pytest.raises(conclave.OutcomeUnknown):
            await adding


async def test_raw_leaves_the_request_unchanged_so_that_it_can_be_sent_again(room):
    request = v1.AddToEntryRequest(name=f"{room.path}/state/count", delta=1)
    assert [(await room.raw.add_to_entry(request)).sum for _ in range(2)] == [1, 2]


def test_raw_has_every_method_and_the_gateway_answers_each_read(blocking_client):
    files = {message.DESCRIPTOR.file for name, message in vars(v1).items() if name.endswith("Request")}
    names = [method.name for file in files for service in file.services_by_name.values() for method in service.methods]
    assert "RecallMemory" in names and len(set(names)) == len(names)
    unanswered = {}
    for name in sorted(set(names) - {"Connect"}):
        call = getattr(blocking_client.raw, re.sub(r"\B(?=[A-Z])", "_", name).lower())
        try:
            if name.startswith(("Get", "List", "Read", "Sign")):
                call(getattr(v1, f"{name}Request")())
        except errors.ConclaveError as error:
            # Most methods refuse an empty request, which is an answer too.
            if error.reason in ("", "UNIMPLEMENTED", "INTERNAL"):
                unanswered[name] = error
    assert unanswered == {}


async def test_closing_the_client_ends_its_watches(room):
    async def fetch_token():
        return os.environ["CONCLAVE_TOKEN"]

    async with conclave.connect(token=fetch_token) as client:
        assert [listed.name async for listed in client.rooms(room.name)] == [room.path]
        watch = (await client.room(room.name)).state.watch()
        assert await anext(watch) == {}
        waiting = asyncio.ensure_future(anext(watch))
    with pytest.raises(errors.Closed):
        await waiting


async def test_participant_leaves_when_anyio_cancels_its_client(room):
    with anyio.CancelScope() as scope:
        async with conclave.connect() as client:
            await (await client.room(room.name)).presence.join(lease=300)
            scope.cancel()
            await asyncio.Event().wait()
    assert await first(room.presence.watch(), lambda people: not people) == {}
