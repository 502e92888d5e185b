"""A user's own rooms. Needs CONCLAVE_API_KEY."""

import asyncio
import uuid
from contextlib import aclosing

import pytest

import conclave
import conclave.blocking
from conclave import errors


@pytest.fixture
def group():
    return f"Org:{uuid.uuid4().hex}/"


@pytest.fixture
def blocking_user(group):
    token = conclave.sign_token("ada", ["rooms.list", "rooms.read", "rooms.write", "state"], rooms=f"{group}*")
    with conclave.blocking.connect(token=token) as user:
        yield user


def chats(rooms):
    return "".join(conclave.room_id(room).partition("/")[2] for room in rooms)


def test_user_lists_their_rooms_by_id_or_activity_and_by_annotation(blocking_user, blocking_client, group):
    user = blocking_user
    tea = user.room(f"{group}B", create=True, annotations={"topic": "tea"})
    user.room(f"{group}C", create=True, annotations={"topic": "cake"})
    user.room(f"{group}A", create=True)
    assert chats(user.rooms(order="id")) == "ABC"
    assert chats(blocking_client.rooms(f"{group}*", order="id", annotations={"topic": None})) == "BC"
    assert chats(user.rooms(annotations={"topic": "tea"})) == "B"
    tea.state.put("n", 1)
    assert chats(user.rooms(order="activity"))[0] == "B"
    assert chats(next(user.watch_rooms(order="id", limit=2))) == "AB"
    with pytest.raises(errors.FieldInvalid, match="id, name or activity"):
        next(user.rooms(order="size"))
    with pytest.raises(TypeError, match="sort"):
        next(user.rooms(sort="id"))


async def test_annotating_keeps_the_other_annotations_and_a_forged_id_does_not_count(client, group):
    room = await client.room(f"{group}A", create=True, annotations={"topic": "tea"})
    await asyncio.gather(room.annotate({"title": "Tea", "topic": None}), room.annotate({"mood": "calm"}))
    assert dict((await room.describe()).annotations) == {"id": f"{group}A", "title": "Tea", "mood": "calm"}
    await room.annotate({"id": f"{group}B"})
    assert conclave.room_id(await room.describe()) == room.name


async def test_watch_follows_the_deletion_of_a_group_which_spares_locked_and_other_rooms(blocking_user, room, group):
    user = blocking_user._inner
    async with aclosing(user.watch_rooms(order="id")) as lists:

        async def shows(expected):
            while chats(await anext(lists)) != expected:
                pass

        assert await anext(lists) == []
        locked, *_ = [await user.room(group + chat, create=True) for chat in "BCA"]
        await shows("ABC")
        await locked.lock_deletion()
        with pytest.raises(errors.FieldInvalid):
            await user.delete_rooms("Org:")
        done = await user.delete_rooms(group)
        assert (done.deleted_count, done.locked) == (2, [locked.path])
        await shows("B")
        await user.trash.restore(room=f"{group}C", kind="room")
        await shows("BC")
    await room.describe()
