"""Searches tables and memories."""

from conclave import Room


async def tables(room: Room) -> None:
    await room.tables.create("notes", {"id": "Int64", "body": "Utf8", "v": "FixedSizeList(2 x Float32)"})
    await room.tables.create_index("notes", "body", "text")
    for body in ("black coffee", "green tea"):
        await room.tables.merge("notes", [{"id": 1, "body": body, "v": [1, 0]}], on=["id"])
    found = room.tables.search("notes", text="tea", vector=[1, 0], filter="id > 0", limit=3)
    assert [(row["id"], row["body"]) async for row in found] == [(1, "green tea")]
    await room.tables.drop("notes")


async def memories(room: Room) -> None:
    memory = await room.memory("facts", create=True)
    await memory.ingest("allergic to peanuts", source="chats/7", metadata={"user": "ada"})
    [best] = await memory.recall("peanuts", metadata={"user": "ada"})
    assert best.text == "allergic to peanuts"
    assert [source async for source in memory.sources()] == ["chats/7"]
    assert await memory.forget_source("chats/7") == 1


PROGRAMS = (tables, memories)
