"""Scenarios for the toolkit `storage` and the files API, beyond those of the acceptance kit."""

import asyncio

import aiohttp
from meshagent.api import ApiScope, Meshagent
from meshagent.api.keys import parse_api_key

import kit
from kit import Failed, check, equal, scenario

THREAD = {"thread": {"properties": [{"members": {"items": [{"member": {"name": "ada"}}]}}]}}
LARGE = bytes(range(256)) * 6_000


async def files_of(stage, room=None, token=None):
    """Returns a client of the files API."""
    api = Meshagent(base_url=stage.options.http, token=token or stage.options.api_key)
    await stage.exits.enter_async_context(api)
    project = parse_api_key(stage.options.api_key).project_id
    return api.files.for_room(project_id=project, room_name=room or stage.options.room)


async def fails(stage, awaitable, words):
    error = await stage.refused(awaitable, words)
    check(words in str(error), f"wanted {words!r}, got {error}")


async def names(room, path):
    return [entry.name + "/" * entry.is_folder for entry in await room.storage.list(path=path)]


@scenario("storage", "an upload of the wrong size leaves the old file, and many uploads may start at once")
async def _(stage):
    async def chunks(data):
        yield data

    storage, path = (await stage.join()).storage, stage.name("kept")
    await storage.upload(path=path, data=b"old")
    for data, size in ((b"short", 6), (b"long", 3), (LARGE, len(LARGE) + 1)):
        upload = storage.upload_stream(path=path, chunks=chunks(data), size=size, overwrite=True)
        await fails(stage, upload, f"{size} bytes")
        equal((await storage.download(path=path)).data, b"old", "the content")
    await storage.upload_stream(path=path, chunks=chunks(LARGE), overwrite=True)
    check((await storage.download(path=path)).data == LARGE, "content of unknown size comes back")
    await asyncio.gather(*(storage.upload(path=f"{stage.tag}/{number}", data=b"x") for number in range(70)))
    await storage.move(source_path=stage.tag, destination_path=stage.name("moved"))
    equal(len(await storage.list(path=stage.name("moved"))), 70, "the moved files")


@scenario("storage", "bad paths are refused, and similar names stay apart")
async def _(stage):
    room, top = await stage.join(), stage.tag
    for path in ("", "/", "../a", "a/../b", "a//b", "x" * 513):
        await stage.refused(room.storage.upload(path=path, data=b""), repr(path), 3004)
    await stage.refused(room.storage.delete("/", recursive=True), "the root", 3004)
    similar = ["E", "e", "e\u0301", "\u00e9"]
    for name in similar:
        await room.storage.upload(path=f"/{top}/{name}", data=b"")
    equal(await names(room, f"./{top}/"), similar, "the names")
    await stage.refused(room.storage.move(source_path=top, destination_path=f"{top}/in"), "a move into itself", 3004)
    await stage.refused(room.storage.move(source_path=f"{top}/e", destination_path=f"{top}/E"), "a taken name", 3005)
    equal(await names(room, "missing"), [], "a missing folder")
    await room.storage.delete("missing")


@scenario("storage", "a thread needs no schema, and is listed, moved and deleted like a file")
async def _(stage):
    room, top, moves = await stage.join(), stage.tag, []
    room.storage.on("file.moved", lambda destination_path, **_: moves.append(destination_path))
    await room.sync.create(path=f"{top}/a/talk.thread", json=THREAD)
    equal((await room.sync.open(path=f"{top}/a/talk.thread")).root.to_json(), THREAD, "the thread")
    await room.sync.close(path=f"{top}/a/talk.thread")
    await room.storage.upload(path=f"{top}/a/file.thread", data=b"x")
    await stage.refused(room.storage.upload(path=f"{top}/a/talk.thread", data=b"", overwrite=True), "a file", 3005)
    await stage.refused(room.sync.create(path=f"{top}/a/file.thread"), "a document over a file", 3005)
    creation = {"path": f"{top}/x", "schema_path": f"{top}/a/file.thread"}
    await fails(stage, room.invoke(toolkit="sync", tool="create", input=creation), "is no schema")
    await room.storage.move(source_path=f"{top}/a", destination_path=f"{top}/b")
    equal([await names(room, top), await names(room, f"{top}/b")], [["b/"], ["file.thread", "talk.thread"]], "lists")
    await stage.until(lambda: f"{top}/b/talk.thread" in moves, "the document's move is announced")
    check(b"ada" in (await room.storage.download(path=f"{top}/b/talk.thread")).data, "the download has the content")
    await room.storage.delete(top, recursive=True)
    equal(await room.storage.exists(path=top), False, "the folder")


@scenario("storage", "a grant limits tools, lists, events and the files API alike")
async def _(stage):
    top, seen = stage.tag, []
    scope = ApiScope(storage={"paths": [{"path": f"/{top}/in/fixed", "read_only": True}, {"path": f"{top}/in"}]})
    alice, bob = await stage.join(), await stage.join("bob", scope=scope)
    bob.storage.on("file.updated", lambda path, **_: seen.append(path))
    for path in ("inner", "in/a", "in/fixed"):
        await alice.storage.upload(path=f"{top}/{path}", data=b"x")
    await stage.until(lambda: len(seen) >= 2, "two events arrive")
    equal(seen, [f"{top}/in/a", f"{top}/in/fixed"], "the events")
    await alice.sync.create(path=f"{top}/in/t.thread")
    for tool in (bob.storage.stat, bob.storage.download, bob.storage.download_url, bob.storage.delete):
        await stage.refused(tool(path=f"{top}/inner"), tool.__name__, 1001)
    await stage.refused(bob.storage.upload(path=f"{top}/in/fixed", data=b"", overwrite=True), "an upload", 1001)
    await stage.refused(bob.storage.move(source_path=f"{top}/in/a", destination_path="out"), "a move", 1001)
    await stage.refused(bob.storage.delete(f"{top}/in", recursive=True), "a partly read-only folder", 1001)
    for tool in (bob.storage.download, bob.storage.delete):
        await fails(stage, tool(path=f"{top}/in/t.thread"), "sync")
    equal([await names(bob, top), await names(bob, f"{top}/in")], [["in/"], ["a", "fixed", "t.thread"]], "the lists")
    files = await files_of(stage, token=stage.token("bob", scope=scope))
    await fails(stage, files.download(f"{top}/inner"), "may not read")
    await fails(stage, files.upload(f"{top}/inner", LARGE), "may not write")
    await fails(stage, files.presign(f"{top}/in/a"), "may not presign")
    equal((await files.permissions(f"{top}/in")).recursive_actions, ["list", "read"], "the permissions")
    elsewhere = await files_of(stage, "own", stage.token("bob", room="own"))
    await fails(stage, elsewhere.copy(files.location(f"{top}/inner"), "stolen"), "room grant")


@scenario("files", "folders are made, listed by pages, copied, and moved to another room")
async def _(stage):
    room, files, top = await stage.join(), await files_of(stage), stage.tag
    await files.mkdir(f"{top}/empty")
    await files.upload(f"{top}/both/grüße ?.bin", LARGE)
    await files.upload(f"{top}/file", b"x")
    await room.sync.create(path=f"{top}/both/t.thread", json=THREAD)
    await fails(stage, files.upload(f"{top}/file", b"", overwrite=False), "pass overwrite")
    await fails(stage, files.delete(top), "pass recursive")
    await fails(stage, files.list_page(continuation_token="ä"), "continuation_token")
    await fails(stage, (await files_of(stage, "misspelt")).list_page(), "not found")
    pages = [await files.list_page(top, limit=1)]
    while token := pages[-1].continuation_token:
        pages.append(await files.list_page(top, limit=1, continuation_token=token))
    equal([entry.name for page in pages for entry in page.entries], ["both", "empty", "file"], "the pages")

    second = await stage.join(room="second", url=f"{stage.options.ws}/rooms/second")
    other = await files_of(stage, "second")
    await files.copy(files.location(top), stage.name("copy"))
    await other.move(files.location(stage.name("copy")), top)
    equal([await files.exists(top), await files.exists(stage.name("copy"))], [True, False], "the sources")
    check(await other.download(f"{top}/both/grüße ?.bin") == LARGE, "the file has arrived")
    equal(await second.sync.describe(path=f"{top}/both/t.thread"), THREAD, "the document")
    equal([(await other.stat(f"{top}/file")).size, (await other.stat(f"{top}/empty")).is_folder], [1, True], "stat")
    equal(await names(second, f"{top}/empty"), [], "the empty folder")
    await other.delete(f"{top}/empty")


@scenario("files", "signed URLs allow one method, and a page's scripts cannot run")
async def _(stage):
    files, path, page = await files_of(stage), stage.name("page") + ".html", b"<script>alert(1)</script>"
    async with aiohttp.ClientSession(raise_for_status=True, headers={"Content-Type": "text/html"}) as http:
        await http.put((await files.presign(path, method="PUT")).url, data=page)
        url = (await files.presign(path)).url
        async with http.get(url) as reply:
            equal(await reply.read(), page, "the content")
            check("sandbox" in reply.headers["Content-Security-Policy"], "the page is in a sandbox")
        try:
            await http.put(url, data=b"")
            raise Failed("a URL for reading took an upload")
        except aiohttp.ClientResponseError as error:
            equal(error.status, 403, "the status")


kit.main()
