import pytest

import conclave
from conclave import errors

# Blanks count against the limit of a write, and cost no time.
HALF_A_WRITE = 1_100_000


async def test_folder_above_the_limits_of_one_write_is_ingested_in_parts(room, monkeypatch):
    memory = await room.memory("m", create=True)
    for name in ["a", "a*"]:
        await room.files.write(f"d/{name}", name)
    await memory.ingest_files("d")
    await room.files.delete("d/a*")
    # Ten thousand paragraphs are the most for one write, however short they are.
    files = {"b": "tea".ljust(HALF_A_WRITE), "c": "rice".ljust(HALF_A_WRITE), "d": "\0", "e": "x\n\n" * 10_001}
    for name, text in files.items():
        await room.files.write(f"d/{name}", text)
    ingest, sent = room.raw.ingest_memory, []
    monkeypatch.setattr(room.raw, "ingest_memory", lambda request: sent.append(request) or ingest(request))

    done = await memory.ingest_files("/d/")
    assert (done.source_count, done.entity_count, sorted(done.skipped_files)) == (3, 3, ["d/d", "d/e"])
    assert ["".join(path[-1] for path in request.files) for request in sent[1:]] == [
        "ab",
        "cde",
        "c",
        "de",
        "d",
        "e",
        "",
    ]
    assert [source async for source in memory.sources()] == ["files/d/a", "files/d/b", "files/d/c"]
    with pytest.raises(errors.TooLarge):
        await memory.ingest_files("d/e")


async def test_ingest_in_parts_keeps_the_files_that_its_token_may_not_read(room):
    memory = await room.memory("m", create=True)
    await room.files.write("d/secret", "coffee")
    await memory.ingest_files("d")
    for name in "ab":
        await room.files.write(f"d/open/{name}", "tea".ljust(HALF_A_WRITE))
    token = conclave.sign_token("ada", ["memory", "files.read=d/open/*"], room=room.id)
    async with conclave.connect(token=token) as user:
        assert (await (await (await user.room(room.id)).memory("m")).ingest_files("d")).source_count == 2
    assert [source async for source in memory.sources()] == ["files/d/open/a", "files/d/open/b", "files/d/secret"]
