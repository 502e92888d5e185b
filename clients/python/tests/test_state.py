import asyncio

import pytest
from pydantic import BaseModel
from relay import first, relayed

from conclave import ConditionFailed, LockLost, errors, v1


async def test_values_come_back_as_they_were_written(room):
    for value in [{"a": [1, None]}, "12", "", 2**63 - 1, b"12", b"\xff", b"", False]:
        await room.state.put("key", value)
        assert await room.state.get("key") == value
    with pytest.raises(errors.WrongType, match="'key'"):
        await room.state.get("key", int)
    with pytest.raises(errors.WrongType):
        await room.state.put("key", object())


async def test_concurrent_updates_all_count(room):
    await asyncio.gather(*(room.state.update("count", lambda count: count + 1, default=0) for _ in range(8)))
    assert await room.state.get("count") == 8


async def test_list_and_deletion_pass_the_size_of_a_page(room):
    for start in range(0, 1300, 100):
        async with room.transaction() as tx:
            for number in range(start, start + 100):
                tx.state.put(f"n/{number:04}", number)
    assert [entry.value async for entry in room.state.list("n/")] == list(range(1300))
    assert [entry.value async for entry in room.state.list("n/", reverse=True, start="n/0005", limit=2)] == [5, 4]
    assert await room.state.delete_prefix("n/") == 1300


async def test_failed_transaction_writes_nothing(room):
    with pytest.raises(ConditionFailed):
        async with room.transaction() as tx:
            tx.state.put("a", 1)
            tx.state.require("b", 1)
    with pytest.raises(KeyError):
        async with room.transaction() as tx:
            tx.state.put("a", 1)
            raise KeyError
    assert await room.state.entry("a") is None


async def test_watch_yields_whole_snapshots_and_whole_commits(room):
    large = {f"large/{number}": bytes(60_000) for number in range(4)}
    await asyncio.gather(*(room.state.put(key, value) for key, value in large.items()))
    watch = room.state.watch()
    assert await anext(watch) == large
    async with room.transaction() as tx:
        for key in large:
            tx.state.delete(key)
        tx.state.put("a", 1)
    await room.state.add("a")
    assert [await anext(watch), await anext(watch)] == [{"a": 1}, {"a": 2}]


async def test_watch_drops_a_key_that_was_deleted_in_a_gap(room):
    await room.raw.update_state_limits(v1.UpdateStateLimitsRequest(parent=room.path, limits={"max_changes": 1}))
    await room.state.put("old", 1)
    async with relayed(room) as (remote, relay):
        watch = remote.state.watch()
        assert await anext(watch) == {"old": 1}
        relay.drops_replies = True
        await room.state.delete("old")
        await room.state.put("new", 1)
        await room.state.put("new", 2)
        relay.cut()
        assert await first(watch, lambda values: values.get("new") == 2) == {"new": 2}


async def test_lock_admits_one_holder_at_a_time_with_rising_tokens(room):
    async def append():
        async with room.lock("list") as lock:
            await room.state.put("tokens", [*(await room.state.get("tokens") or []), lock.token], fence=lock)

    await asyncio.gather(*(append() for _ in range(4)))
    tokens = await room.state.get("tokens")
    assert len(tokens) == 4 and tokens == sorted(set(tokens))


async def test_lost_lock_cancels_its_block_and_spares_the_next_holder(room):
    with pytest.raises(LockLost):
        async with room.lock("report", ttl=1):
            async with room.transaction() as tx:
                tx.state.delete("locks/report")
                tx.state.put("locks/report", "next")
            await asyncio.Event().wait()
    assert asyncio.current_task().cancelling() == 0
    with pytest.raises(TimeoutError):
        await room.lock("report", wait=0).__aenter__()


def test_blocking_holder_of_a_lost_lock_cannot_write(blocking_room):
    with pytest.raises(LockLost, match="nothing was written"), blocking_room.lock("report") as lock:
        blocking_room.state.delete("locks/report")
        blocking_room.state.put("report", "late", fence=lock)
    assert blocking_room.state.get("report") is None


async def test_cancelled_acquisition_frees_its_lock(room):
    async with relayed(room) as (remote, relay):
        relay.drops_replies = True
        acquiring = asyncio.create_task(remote.lock("chat", ttl=3600).__aenter__())
        await first(room.state.watch())
        acquiring.cancel()
        relay.cut()
        async with room.lock("chat", wait=30) as lock:
            assert lock.is_held


async def test_watch_is_in_key_order_and_updates_in_the_order_of_their_calls(room):
    await room.state.put("b", 1)
    watch = room.state.watch()
    await anext(watch)
    await asyncio.gather(*(room.state.update("a", lambda old, n=n: [*old, n], default=[]) for n in range(8)))
    assert list(await anext(watch)) == ["a", "b"]
    assert await room.state.get("a") == list(range(8))


class Line(BaseModel):
    count: int


class Cart(BaseModel):
    lines: list[Line]


async def test_update_keeps_the_expiry_and_the_fields_that_its_type_lacks(room):
    await room.state.put("cart", {"lines": [{"count": 1, "gift": True}, {"count": 2}], "coupon": "A"}, ttl=600)
    expires = (await room.state.entry("cart")).expire_time
    await room.state.update("cart", lambda cart: Cart(lines=[Line(count=3), cart.lines[1]]), Cart)
    await room.state.update("cart", lambda cart: Cart(lines=cart.lines[::-1]), Cart)
    entry = await room.state.entry("cart")
    assert entry.value == {"lines": [{"count": 2}, {"count": 3, "gift": True}], "coupon": "A"}
    assert entry.expire_time == expires
    with pytest.raises(errors.WrongType, match="their type lacks"):
        await room.state.update("cart", lambda _: Cart(lines=[Line(count=7), Line(count=8)]), Cart)
