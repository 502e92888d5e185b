import io
import os
import urllib.request

import pytest

from conclave import ConditionFailed, errors, v1


@pytest.mark.parametrize("size", [0, 256 << 10, (256 << 10) + 1, 9 * (256 << 10)])
async def test_content_and_ranges_come_back_as_written(room, size):
    content = os.urandom(size)
    assert (await room.files.write("a/b.bin", io.BytesIO(content))).size_bytes == size
    assert await room.files.read("a/b.bin") == content
    assert await room.files.read("a/b.bin", 5, 300_000) == content[5:300_000]


async def test_failed_source_leaves_neither_file_nor_upload(room):
    async def chunks():
        yield bytes(300_000)
        raise KeyError

    with pytest.raises(KeyError):
        await room.files.write("a", chunks())
    assert await room.files.stat("a") is None
    assert not (await room.raw.list_uploads(v1.ListUploadsRequest(parent=room.path))).uploads


async def test_upload_appears_with_its_commit_and_a_wrong_hash_is_noticed(room):
    upload = room.files.upload("a")
    await upload.write(b"content")
    async with room.transaction() as tx:
        await upload.finish_in(tx)
        tx.writes[0].finish_upload.sha256 = "0" * 64
        assert await room.files.stat("a") is None
    with pytest.raises(errors.ContentDamaged):
        await room.files.read("a")


def test_file_is_guarded_moved_watched_signed_and_deleted(blocking_room):
    files = blocking_room.files
    written = files.write("a.txt", "é")
    with pytest.raises(ConditionFailed):
        files.write("a.txt", "again", if_revision=0)
    assert files.move("a.txt", "b/c.txt").content_type == "text/plain"
    assert list(files.folder()) == ["b"]
    assert next(files.watch(after=written.revision)).file_change.new_path == "b/c.txt"
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(files.url("b/c.txt")) as response:
        assert response.read().decode() == "é"
    assert [files.delete("b/c.txt"), files.delete("b/c.txt")] == [True, False]
