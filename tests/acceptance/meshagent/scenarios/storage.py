"""Files of a room."""

import hashlib

from kit import check, equal, scenario


@scenario("storage", "files of any size come back as they went")
async def _(stage):
    alice, bob = await stage.join("alice"), await stage.join("bob")
    for size in (0, 1, 65536, 700_001):
        path, data = f"{stage.tag}/files/{size}.bin", hashlib.shake_128(b"%d" % size).digest(size)
        await alice.storage.upload(path=path, data=data)
        file = await bob.storage.download(path=path)
        check(file.data == data, f"{size} bytes come back unchanged")
        equal(file.name, f"{size}.bin", "name")
        equal((await bob.storage.stat(path=path)).size, size, "size")


@scenario("storage", "folders list, and go only when asked in earnest")
async def _(stage):
    room = await stage.join()
    for path in ("a.txt", "sub/b.txt", "sub/deep/c.txt"):
        await room.storage.upload(path=f"{stage.tag}/{path}", data=b"x")
    listed = {e.name: e.is_folder for e in await room.storage.list(path=stage.tag)}
    equal(listed, {"a.txt": False, "sub": True}, "list")
    await stage.refused(room.storage.delete(f"{stage.tag}/sub"), "deleting a folder without recursive", 3002)
    await room.storage.delete(f"{stage.tag}/sub", recursive=True)
    await room.storage.delete(f"{stage.tag}/a.txt")
    equal(await room.storage.exists(path=f"{stage.tag}/sub/deep/c.txt"), False, "a deleted file")
    equal(await room.storage.stat(path=f"{stage.tag}/a.txt"), None, "stat of a deleted file")


@scenario("storage", "an upload replaces a file only when told to")
async def _(stage):
    room = await stage.join()
    path = stage.name("once")
    await room.storage.upload(path=path, data=b"first")
    await stage.refused(room.storage.upload(path=path, data=b"second"), "an upload over a file", 3005, 1004)
    equal((await room.storage.download(path=path)).data, b"first", "content after the refusal")
    await room.storage.upload(path=path, data=b"third", overwrite=True)
    equal((await room.storage.download(path=path)).data, b"third", "content after overwrite")
    await stage.refused(room.storage.download(path=stage.name("none")), "a missing file", 3001, 1003)


@scenario("storage", "others hear of uploads, moves and deletions")
async def _(stage):
    alice, bob = await stage.join("alice"), await stage.join("bob")
    seen = []
    for event in ("file.updated", "file.moved", "file.deleted"):
        bob.storage.on(event, lambda event=event, **what: seen.append((event, what)))
    old, new, me = stage.name("old"), stage.name("new"), alice.local_participant.id
    await alice.storage.upload(path=old, data=b"x")
    await alice.storage.move(source_path=old, destination_path=new)
    await alice.storage.delete(new)
    wanted = [
        ("file.updated", {"path": old, "participant_id": me}),
        ("file.moved", {"source_path": old, "destination_path": new, "participant_id": me}),
        ("file.deleted", {"path": new, "participant_id": me}),
    ]
    mine = lambda: [s for s in seen if stage.tag in str(s)]
    await stage.until(lambda: len(mine()) >= 3, "three events arrive")
    equal(mine(), wanted, "events")


@scenario("storage", "a download address works without the SDK")
async def _(stage):
    from urllib.parse import urlsplit

    import aiohttp

    room = await stage.join()
    path = stage.name("web")
    await room.storage.upload(path=path, data=b"over http")
    url = await room.storage.download_url(path=path)
    equal(urlsplit(url).hostname, urlsplit(stage.options.http).hostname, "host of the address")
    async with aiohttp.ClientSession() as http, http.get(url) as reply:
        equal((reply.status, await reply.read()), (200, b"over http"), "reply")
