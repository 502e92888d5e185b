"""Tests the handler without a cluster."""

import asyncio

import services
from desk import DAY, Research, Ticket, desk

from conclave.testing import FakeRoom

ANSWER = "Your order arrived damaged. We refund damaged goods. "


async def large_ticket():
    services.refunds.clear()
    room = FakeRoom()
    room.handle("desk", desk, Ticket | Research)
    handle = await room.queue("desk").submit(Ticket("My samovar is broken", cents=90_000))
    await room.settle()
    assert [wait.name for wait in (await handle.status()).waits] == ["approval"]
    return room, handle


def test_approved_refund_is_paid_once_despite_a_crash():
    async def play():
        room, handle = await large_ticket()
        room.lose_next_commit()
        await handle.signal("approval", True)
        await room.advance(DAY)
        assert (await handle.result(), len(room.failures), len(services.refunds)) == ("refunded", 1, 1)
        assert await room.state.get("refunded-cents") == 90_000
        answer = await room.stream(f"answers/{handle.id}").read()
        assert answer.text == f"{ANSWER}Your refund is on its way. This ticket is closed."

    asyncio.run(play())


def test_refund_without_an_approval_is_declined_after_three_days():
    async def play():
        room, handle = await large_ticket()
        await room.advance(4 * DAY - 1)
        assert (await handle.status()).state == "parked"
        await room.advance(1)
        assert (await handle.result(), services.refunds) == ("declined", [])

    asyncio.run(play())
