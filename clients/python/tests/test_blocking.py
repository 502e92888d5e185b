import threading

import pytest

from conclave import errors
from conclave.blocking._loop import LIST_BATCH


def test_blocking_api_has_every_name_of_the_asynchronous_one(blocking_client, blocking_room):
    room = blocking_room
    parts = [room.state, room.messages, room.presence, room.documents, room.files, room.tools]
    parts += [room.tables, room.database("a", create=True), room.memory("a", create=True)]
    parts += [room.job("a-1"), blocking_client.queue("a"), room.trash, blocking_client.projects]
    for blocking in [blocking_client, room, *parts, room.queue("a"), room.lock("a"), room.files.upload("a")]:
        assert {name for name in dir(blocking._inner) if not name.startswith("_")} <= set(dir(blocking))


def test_callbacks_and_iterables_may_use_the_client(blocking_room):
    state = blocking_room.state
    assert state.update("a", lambda _: state.add("b")) == 1
    assert len(blocking_room.queue("jobs").send_many(entry.key for entry in state.list())) == 2


def test_long_list_yields_all_elements_before_its_error(blocking_room):
    numbers = list(range(LIST_BATCH + 5))
    with blocking_room.transaction() as tx:
        for number in numbers:
            tx.state.put(f"{number:03}", number)
        tx.state.put("last", "no number")
    assert len(list(blocking_room.state.list(limit=LIST_BATCH))) == LIST_BATCH
    entries = blocking_room.state.list("", int)
    assert [next(entries).value for _ in numbers] == numbers
    with pytest.raises(errors.WrongType, match="last"):
        next(entries)


async def test_blocking_call_on_the_clients_own_loop_fails_instead_of_hanging(blocking_room):
    with pytest.raises(RuntimeError, match="asynchronous"):
        blocking_room.state.get("a")


def test_callbacks_and_iterables_see_the_callers_thread(blocking_room):
    local = threading.local()
    local.text = "mine"
    assert blocking_room.state.update("a", lambda _: local.text) == "mine"
    blocking_room.files.write("a", (local.text.encode() for _ in range(2)))
    with pytest.raises(ZeroDivisionError):
        blocking_room.files.write("a", (bytes(1 // count) for count in (1, 0)))
    assert blocking_room.files.read("a") == b"minemine"
