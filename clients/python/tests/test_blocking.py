import pytest


def test_blocking_api_has_every_name_of_the_asynchronous_one(blocking_client, blocking_room):
    room = blocking_room
    parts = [room.state, room.messages, room.presence, room.documents, room.files, room.tools]
    parts += [room.tables, room.database("a", create=True)]
    for blocking in [blocking_client, room, *parts, room.queue("a"), room.lock("a"), room.files.upload("a")]:
        assert {name for name in dir(blocking._inner) if not name.startswith("_")} <= set(dir(blocking))


def test_callbacks_and_iterables_may_use_the_client(blocking_room):
    state = blocking_room.state
    assert state.update("a", lambda _: state.add("b")) == 1
    assert len(blocking_room.queue("jobs").send_many(entry.key for entry in state.list())) == 2


async def test_blocking_call_on_the_clients_own_loop_fails_instead_of_hanging(blocking_room):
    with pytest.raises(RuntimeError, match="asynchronous"):
        blocking_room.state.get("a")
