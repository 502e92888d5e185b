"""Tests that concurrent calls share requests, and that each keeps its own outcome."""

import asyncio
import os

import jwt
import pytest
from proxy import failure, proxied

from conclave import _connection, _tracing, errors, sign_token, v1

over_both = pytest.mark.parametrize("protocol", ["grpc", "web"])


def add(client, room, key):
    request = v1.AddToEntryRequest(name=f"{room.path}/state/{key}", delta=1)
    return asyncio.create_task(client.raw.add_to_entry(request))


def adds(client, room, count):
    """Starts the calls of one bundle, after the first call, which goes alone. Each adds 1 to its own entry."""
    return [add(client, room, key) for key in ["alone", *range(count)]]


async def outcomes(calls):
    results = await asyncio.gather(*calls, return_exceptions=True)
    return [type(result) if isinstance(result, BaseException) else result.sum for result in results]


def first_answers(count, then):
    """Returns a plan that passes the answers of a bundle's first calls, and the others after `then`."""

    async def plan(responses):
        answers = [one async for data in responses for one in v1.CallBundleResponse.FromString(data).answers]
        answers.sort(key=lambda one: one.call_index)
        yield v1.CallBundleResponse(answers=answers[:count]).SerializeToString()
        if await then():
            yield v1.CallBundleResponse(answers=answers[count:]).SerializeToString()

    return plan


def refusal(*status):
    async def plan(_):
        raise failure(*status)
        yield

    return plan


@over_both
async def test_concurrent_puts_over_many_rooms_take_few_requests_and_all_arrive(client, room, protocol):
    rooms = [await client.room(f"{room.name}-{number}", create=True) for number in range(10)]
    entries = [(f"{rooms[number % 10].path}/state/{number}", b"%d" % number) for number in range(200)]
    async with proxied(protocol) as (near, proxy):
        await asyncio.gather(*(near.raw.put_entry(v1.PutEntryRequest(name=name, value=data)) for name, data in entries))
        assert sorted(len(bundle.calls) for bundle in proxy.sent("CallBundle")) == [7, 64, 64, 64]
        assert len(proxy.sent("PutEntry")) == 1
        found = await asyncio.gather(*(near.raw.get_entry(v1.GetEntryRequest(name=name)) for name, _ in entries))
    assert [response.entry.value for response in found] == [data for _, data in entries]


async def test_lone_large_and_waiting_calls_go_alone_and_traces_stay_apart(room):
    traces = [f"00-{digit * 32}-{digit * 16}-01" for digit in "1123"]

    async def traced(traceparent):
        _tracing.adopt({"traceparent": traceparent})
        await near.raw.get_room(v1.GetRoomRequest(name=room.path))

    await room.state.put("a", 1)
    async with proxied("grpc") as (near, proxy):
        await add(near, room, "lone")
        large = v1.PutEntryRequest(name=f"{room.path}/state/b", value=bytes(4096))
        locking = v1.GetEntryRequest(name=f"{room.path}/state/a", for_update=True)
        await asyncio.gather(*adds(near, room, 2), near.raw.put_entry(large), near.raw.get_entry(locking))
        assert [len(bundle.calls) for bundle in proxy.sent("CallBundle")] == [2]
        proxy.requests.clear()
        await asyncio.gather(add(near, room, "alone"), *map(traced, traces))
    seen = sorted((headers.get("traceparent", ""), method) for method, headers, _ in proxy.requests)
    assert seen == [("", "AddToEntry"), (traces[0], "CallBundle"), (traces[2], "GetRoom"), (traces[3], "GetRoom")]


@over_both
async def test_failing_slow_and_cancelled_calls_affect_no_other(room, protocol):
    await room.state.put("0", "no number")
    with pytest.raises(errors.ConclaveError) as alone:
        await room.state.add("0")
    released = asyncio.Event()
    async with proxied(protocol, retry_for=0) as (near, proxy):
        proxy.plans["CallBundle"] = first_answers(2, released.wait)
        *quick, cancelled, slow = adds(near, room, 4)
        assert await outcomes(quick) == [1, alone.type, 1]
        cancelled.cancel()
        assert await outcomes([cancelled]) == [asyncio.CancelledError] and not slow.done()
        released.set()
        assert await outcomes([slow]) == [1]


@over_both
@pytest.mark.parametrize("how", ["cancel", "close"])
async def test_stream_ends_when_no_caller_waits(room, protocol, how):
    ended = asyncio.Event()

    async def hang():
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    async with proxied(protocol) as (near, proxy):
        proxy.plans["CallBundle"] = first_answers(1, hang)
        calls = adds(near, room, 3)
        assert await outcomes(calls[:2]) == [1, 1]
        if how == "close":
            await near.close()
            assert await outcomes(calls[2:]) == [errors.Closed] * 2
        for call in calls:
            call.cancel()
        await ended.wait()


@over_both
@pytest.mark.parametrize("status", [None, ("UNAVAILABLE",), ("UNAVAILABLE", "DRAINING")])
@pytest.mark.parametrize(("retry_for", "unanswered"), [(0, errors.OutcomeUnknown), (30, 1)])
async def test_broken_stream_leaves_only_unanswered_calls_in_doubt(room, protocol, status, retry_for, unanswered):
    async def end():
        await asyncio.wait(calls[:3])
        if status:
            raise failure(*status)

    async with proxied(protocol, retry_for=retry_for) as (near, proxy):
        proxy.plans["CallBundle"] = first_answers(2, end)
        calls = adds(near, room, 4)
        assert await outcomes(calls) == [1, 1, 1, unanswered, unanswered]
    assert [await room.state.get(str(key)) for key in range(4)] == [1] * 4


@over_both
async def test_call_without_an_answer_times_out_and_is_retried(room, protocol, monkeypatch):
    async with proxied(protocol) as (near, proxy):
        monkeypatch.setattr(_connection, "ANSWER_SECONDS", 1)
        proxy.plans["CallBundle"] = first_answers(1, asyncio.Event().wait)
        assert await outcomes(adds(near, room, 2)) == [1, 1, 1]


@over_both
@pytest.mark.parametrize(
    ("status", "bundles"),
    [
        (("UNIMPLEMENTED",), 1),
        (("UNIMPLEMENTED", "UNIMPLEMENTED"), 1),
        (("FAILED_PRECONDITION", "NOT_YET_AVAILABLE"), 1),
        (("PERMISSION_DENIED", "SCOPE_MISSING"), 1),
        (("RESOURCE_EXHAUSTED", "OVERLOADED"), 2),
    ],
)
async def test_calls_of_a_refused_bundle_go_alone_and_a_lasting_refusal_pauses_bundles(room, protocol, status, bundles):
    async with proxied(protocol, retry_for=0) as (near, proxy):
        proxy.plans["CallBundle"] = refusal(*status)
        assert await outcomes(adds(near, room, 3)) == [1] * 4
        assert await outcomes(adds(near, room, 3)) == [2] * 4
        assert len(proxy.sent("CallBundle")) == bundles


@over_both
async def test_expired_token_is_renewed_once_for_all_calls(room, protocol):
    tokens = []

    def fetch():
        tokens.append(sign_token(f"ada-{len(tokens)}", ["admin"], rooms="*"))
        return tokens[-1]

    _, kid, secret = os.environ["CONCLAVE_API_KEY"].split("_")
    async with proxied(protocol, token=fetch) as (near, proxy):
        claims = {**jwt.decode(tokens[0], options={"verify_signature": False}), "iat": 1, "exp": 2}
        proxy.swapped[f"Bearer {tokens[0]}"] = f"Bearer {jwt.encode(claims, secret, headers={'kid': kid})}"
        assert await outcomes(adds(near, room, 20)) == [1] * 21
        assert len(tokens) == 2 and proxy.sent("CallBundle")


async def test_plain_ack_of_a_pool_has_no_id_and_is_repeated_when_its_outcome_is_unknown(room, caplog):
    async def lose(responses):
        async for _ in responses:
            raise failure("UNAVAILABLE", "OUTCOME_UNKNOWN")
        yield

    await room.queue("q").send(1)
    async with proxied("grpc") as (near, proxy):
        proxy.plans["AckDeliveries"] = lose
        await near.queue("q", rooms=room.name).work(lambda job, tx: None, limit=1)
    assert [ack.request_id for ack in proxy.sent("AckDeliveries")] == ["", ""]
    assert (await room.queue("q").describe()).totals.acked == 1
    assert "cannot settle" not in caplog.text
