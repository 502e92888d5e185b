"""Presence, messages and streams between participants."""

import asyncio

from kit import check, equal, scenario


def inbox(room):
    """Everything the participant receives from now on."""
    got = []
    room.messaging.on("message", lambda message: got.append(message))
    return got


@scenario("messaging", "participants see each other come, change and leave")
async def _(stage):
    from contextlib import AsyncExitStack

    alice = await stage.join("alice", messaging=True)
    seen = []
    alice.messaging.on("participant_added", lambda participant: seen.append(("came", participant.id)))
    alice.messaging.on("participant_removed", lambda participant: seen.append(("left", participant.id)))
    async with AsyncExitStack() as exits:
        outer, stage.exits = stage.exits, exits
        bob = await stage.join("bob", messaging=True)
        stage.exits = outer
        me = bob.local_participant
        shown = await stage.sees(alice, bob)
        equal(shown.get_attribute("name"), me.get_attribute("name"), "name")
        check(shown.role != "unknown", "the role is told")
        await stage.sees(bob, alice)
        me.set_attribute("mood", {"is": "fine", "level": 3})
        await stage.until(lambda: shown.get_attribute("mood"), "the changed attribute arrives")
        equal(shown.get_attribute("mood"), {"is": "fine", "level": 3}, "attribute")
    await stage.until(lambda: ("left", me.id) in seen, "alice hears that bob left")
    check(("came", me.id) in seen, "alice heard that bob came")


@scenario("messaging", "a message reaches its recipient alone, attachment and all")
async def _(stage):
    alice, bob = await stage.pair()
    carol = await stage.join("carol", messaging=True)
    at_bob, at_carol = inbox(bob), inbox(carol)
    body, attachment = {"text": "grüß dich 👋", "n": [1, 2.5, None]}, bytes(range(256)) * 20
    await alice.messaging.send_message(to=await stage.sees(alice, bob), type="chat.sent", message=body, attachment=attachment)
    await alice.messaging.send_message(to=await stage.sees(alice, carol), type="last", message={})
    await stage.until(lambda: at_bob and at_carol, "the messages arrive")
    equal([m.type for m in at_carol], ["last"], "what carol got")
    (m,) = at_bob
    equal((m.type, m.message, m.from_participant_id), ("chat.sent", body, alice.local_participant.id), "message")
    equal(m.attachment, attachment, "attachment")


@scenario("messaging", "a broadcast reaches everybody else")
async def _(stage):
    alice, bob = await stage.pair()
    carol = await stage.join("carol", messaging=True)
    boxes, own = [inbox(bob), inbox(carol)], inbox(alice)
    await alice.messaging.broadcast_message(type=stage.name("news"), message={"a": 1}, attachment=b"x")
    for box in boxes:
        await stage.until(lambda box=box: [m for m in box if m.type == stage.name("news")], "the broadcast arrives")
        equal((box[-1].message, box[-1].attachment), ({"a": 1}, b"x"), "broadcast")
    equal([m.type for m in own], [], "what the sender gets")


@scenario("messaging", "500 messages sent without waiting arrive in order")
async def _(stage):
    alice, bob = await stage.pair()
    got, to = inbox(bob), await stage.sees(alice, bob)
    for i in range(500):
        alice.messaging.send_message_nowait(to=to, type="count", message={"i": i})
    await stage.until(lambda: len(got) >= 500, "500 messages arrive")
    equal([m.message["i"] for m in got], list(range(500)), "order")


@scenario("messaging", "a message to somebody who is gone fails with not found")
async def _(stage):
    alice = await stage.join("alice", messaging=True)
    gone = {"to_participant_id": stage.name("gone"), "type": "x", "message_json": "{}", "attachment_base64": None}
    await stage.refused(alice.invoke(toolkit="messaging", tool="send", input=gone), "a message to nobody", 1003)


@scenario("messaging", "a stream is accepted, carries both ways and ends")
async def _(stage):
    from meshagent.api import MessagingStreamClientDisconnected, RoomMessage

    alice, bob = await stage.pair()
    asked = []
    bob.messaging.on("stream_requested", lambda request: asked.append(request))
    to = await stage.sees(alice, bob)
    opening = asyncio.create_task(alice.messaging.stream(to=to, type="call", message={"topic": "tea"}, attachment=b"hi"))
    await stage.until(lambda: asked, "bob is asked for a stream")
    request = asked[0]
    equal((request.type, request.message, request.attachment), ("call", {"topic": "tea"}, b"hi"), "request")
    equal(request.from_participant_id, alice.local_participant.id, "who asks")
    there = await request.accept()
    stage.waiting = "alice's stream is accepted"
    here = await opening
    for i in range(20):
        await here.send_message(type="up", message={"i": i})
        await there.send_message(type="down", message={"i": i}, attachment=b"%d" % i)
    stage.waiting = "messages arrive on the stream"
    for i in range(20):
        up, down = await there.receive(), await here.receive()
        check(isinstance(up, RoomMessage) and isinstance(down, RoomMessage), f"messages, not {up} and {down}")
        equal((up.message["i"], down.message["i"], down.attachment), (i, i, b"%d" % i), "stream message")
    await here.close()
    stage.waiting = "bob hears that the stream ended"
    check(isinstance(await there.receive(), MessagingStreamClientDisconnected), "bob hears that alice closed")


@scenario("messaging", "a rejected stream fails with the reason")
async def _(stage):
    alice, bob = await stage.pair()
    bob.messaging.on("stream_requested", lambda request: asyncio.ensure_future(request.reject(message="not now")))
    to = await stage.sees(alice, bob)
    e = await stage.refused(alice.messaging.stream(to=to, type="call", message={}), "a rejected stream")
    check("not now" in str(e), f"the reason is told: {e}")
