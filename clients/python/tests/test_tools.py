import asyncio
import json
import os
from collections.abc import AsyncIterator, Iterator

import pytest
from relay import relayed

from conclave import errors, v1


async def echo(items: AsyncIterator[bytes]):
    async for item in items:
        yield item


def invert(number: int) -> float:
    """Divides one by a number."""
    return 1 / number


async def test_tool_is_described_and_serves_the_gateways_own_caller(room):
    async with await room.tools.offer("math", [invert]):
        [tool] = (await anext(room.tools.list())).tools
        assert (tool.description, json.loads(tool.input_schema)) == (invert.__doc__, {"type": "integer"})
        request = v1.CallToolRequest(parent=room.path, toolkit="math", tool="invert", input={"data": b"4"})
        assert (await room.raw.call_tool(request)).output.data == b"0.25"


async def test_failures_have_their_own_classes(room):
    await room.tools.offer("math", [invert])
    for tool, value, error, text in [
        ("invert", 0, errors.ToolFailed, "by zero"),
        ("invert", "4", errors.ToolFailed, "valid integer"),
        ("invert", bytes(17 << 20), errors.TooLarge, "limit"),
        ("absent", 1, errors.ToolNotFound, "absent"),
    ]:
        with pytest.raises(error, match=text):
            await room.tools.call("math", tool, value)
    with pytest.raises(errors.ToolUnavailable):
        await room.tools.call("absent", "invert", timeout=0.05)


@pytest.mark.parametrize("broken", ["caller", "provider"])
async def test_streams_beyond_the_window_lose_nothing_when_a_connection_breaks(room, broken):
    items = [os.urandom(size) for size in [1, 900_000, 0, 900_000, 5]]
    async with relayed(room) as (remote, relay):
        caller, provider = (remote, room) if broken == "caller" else (room, remote)
        await provider.tools.offer("pipe", [echo])
        echoed = []
        async for item in caller.tools.stream("pipe", "echo", iter(items)):
            echoed.append(item)
            if len(echoed) < 3:
                relay.cut()
        assert echoed == items


async def test_cancellation_reaches_the_tool_and_a_lost_provider_leaves_the_outcome_unknown(client, room):
    cancelled = asyncio.Event()

    async def hang():
        try:
            yield "started"
            await asyncio.Event().wait()
        finally:
            cancelled.set()

    provider = await client.room(room.name)
    await provider.tools.offer("slow", [hang])
    dropped, orphaned = room.tools.stream("slow", "hang"), room.tools.stream("slow", "hang")
    assert await anext(dropped) == await anext(orphaned) == "started"
    await dropped.aclose()
    await cancelled.wait()
    await provider.close()
    with pytest.raises(errors.OutcomeUnknown):
        await anext(orphaned)


async def test_caller_moves_on_to_the_provider_that_replaced_another(client, room):
    for version in [1, 2]:
        provider = await client.room(room.name)
        async with await provider.tools.offer("app", {"version": version.__int__}):
            assert await room.tools.call("app", "version") == version


def test_blocking_generator_reads_and_writes_streams(blocking_room):
    def double(numbers: Iterator[int], call):
        for number in numbers:
            yield [call.tool, 2 * number]

    with blocking_room.tools.offer("math", [double]):
        assert list(blocking_room.tools.stream("math", "double", iter([1, 2]))) == [["double", 2], ["double", 4]]
