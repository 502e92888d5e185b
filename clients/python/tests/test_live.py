"""Messages, presence and documents."""

import asyncio

import pytest
from pycrdt import Text
from relay import first, relayed

from conclave import HistoryGap, errors, v1


async def test_follow_reports_deleted_messages_and_can_continue_behind_them(room):
    retention = {"message_retention": {"max_messages": 2}, "update_mask": {"paths": ["message_retention"]}}
    await room.raw.update_room(v1.UpdateRoomRequest(name=room.path, **retention))
    revisions = [await room.messages.post(number) for number in range(5)]
    # The room deletes old messages in the background.
    while len(await room.messages.last(9)) > 2:
        await asyncio.sleep(0.05)
    with pytest.raises(HistoryGap) as gap:
        await anext(room.messages.follow(after=revisions[0]))
    assert (await anext(room.messages.follow(after=gap.value.resume_after))).data == 3
    assert (await anext(room.messages.follow())).data == 3
    assert [message.data for message in await room.messages.last(9)] == [3, 4]


async def test_follow_repeats_nothing_after_a_reconnect(room):
    async with relayed(room) as (remote, relay):
        messages = remote.messages.follow()
        for number in range(2):
            await room.messages.post(number)
            assert (await anext(messages)).data == number
            relay.cut()


async def test_participant_and_listener_outlast_a_connection_and_end_with_the_client(room):
    async with relayed(room) as (remote, relay):
        await remote.presence.join({"mood": "calm"}, lease=300)
        hearing = asyncio.ensure_future(anext(remote.messages.listen()))
        [(name, person)] = (await room.presence.list()).items()
        relay.cut()
        await remote.messages.send("back")
        assert await room.messages.send("psst", to=name) == 1
        assert ((await hearing).data, person.attributes["mood"]) == ("psst", "calm")
    await first(room.presence.watch(), lambda people: not people)


async def test_copies_of_a_document_converge_across_a_reconnect_and_a_renaming(room):
    await room.documents.insert("notes", "x" * 300_000)
    async with relayed(room) as (remote, relay), await remote.document("notes") as notes:
        text = notes.doc.get("text", type=Text)
        relay.cut()
        del text[1:]
        text.insert(0, "a")
        await notes.saved()
        await room.documents.insert("notes", "z")
        await first(notes.changes(), lambda _: str(text) == "axz")
        await room.documents.rename("notes", "minutes")
        text += "!"
    assert await room.documents.read("minutes") == {"text": "axz!"}


async def test_rich_text_is_read_and_edited_as_markdown(room):
    schema = {"bold": "strong"}
    await room.documents.edit_blocks("notes", v1.BlockEdit(markdown="# Plan\n\n**old**"), schema=schema)
    heading, text = await room.documents.blocks("notes", schema=schema)
    async with room.transaction() as tx:
        tx.documents.edit_blocks("notes", v1.BlockEdit(delete=heading.id), schema=schema)
        tx.documents.edit_blocks("notes", v1.BlockEdit(after=text.id, markdown="- new"), schema=schema)
    with pytest.raises(errors.BlockNotFound):
        await room.documents.edit_blocks("notes", v1.BlockEdit(replace=heading.id, markdown="late"))
    assert await room.documents.markdown("notes", schema=schema) == "**old**\n\n- new"


def test_edit_of_a_deleted_document_is_reported(blocking_room):
    with pytest.raises(errors.DocumentNotFound), blocking_room.document("notes") as notes:
        blocking_room.documents.delete("notes")
        notes.use(lambda doc: doc.get("text", type=Text).insert(0, "late"))
    assert list(blocking_room.documents.list()) == []
