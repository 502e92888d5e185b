"""Files of one part, of several parts and in the object store, unfinished uploads, and signed links."""

import hashlib
from collections.abc import Iterator

from ...expect import differences
from ..client import PARENT, ROOM, Client, Json, encoded
from ..outside import Outside
from ..readings import Recorder

FILES = f"{ROOM}/files"
PART_BYTES = 256 << 10
# A larger file goes to the object store.
LARGEST_EMBEDDED = 1 << 20
UPLOAD_SIZES = {"embedded": PART_BYTES + 99, "object": LARGEST_EMBEDDED + 99}
LABELS = {"content_type": "text/plain", "metadata": {"author": "ada"}}


def content(size: int) -> bytes:
    """Returns text that compresses well, and in which no two parts are equal."""
    return b"".join(b"%04d" % block * 4096 for block in range(size // 16384 + 1))[:size]


def write(client: Recorder) -> Json:
    limits = {"max_files": 555, "max_embedded_bytes": 77 << 20, "max_object_bytes": 88 << 20, "download_grace": "99s"}
    client.rpc("FileService/UpdateFileLimits", parent=ROOM, limits=limits)
    for path, size in (("small", 5), ("small", 20), ("empty", 0), ("draft", 70_000), ("deleted", 9)):
        client.rpc("FileService/PutFile", name=f"{FILES}/{path}", data=content(size), **LABELS)
    client.rpc("FileService/MoveFile", name=f"{FILES}/draft", new_path="folder/moved")
    client.rpc("FileService/DeleteFile", name=f"{FILES}/deleted")
    client.rpc("RoomService/Commit", parent=ROOM, writes=[{"put_file": {"name": "files/committed", "data": b"one"}}])
    for path, size in UPLOAD_SIZES.items():
        finish_upload(client, begin_upload(client, path, size), size)
    client.rpc("FileService/DeleteUpload", **begin_upload(client, "abandoned", PART_BYTES + 1))
    uploads = {path: begin_upload(client, f"unfinished/{path}", size) for path, size in UPLOAD_SIZES.items()}

    # A restored cluster has its own prefix in the object store, and its history starts anew.
    listed = client.read("FileService/ListFiles", parent=ROOM).ignoring("prefix", "history_start_revision")
    listed.imported("etag", "revision", "object", "room_create_time")
    for path in ("small", "empty", "folder/moved", "committed", *UPLOAD_SIZES):
        client.read("FileService/ReadFile", name=f"{FILES}/{path}", length=2 << 20).ignoring("file").imported()
    client.read("FileService/ListUploads", parent=ROOM).ignoring("prefix").transient()
    totals = client.read("FileService/DescribeFiles", parent=ROOM).ignoring("retired_bytes", "part_count")
    totals.transient().imported("upload_count", "embedded_bytes", "object_bytes")
    client.read("HistoryService/ListEvents", parent=ROOM, topics=["TOPIC_FILES"]).transient()
    return {"uploads": uploads, **sign_links(client)}


def begin_upload(client: Client, path: str, size: int) -> Json:
    """Uploads the first part, and returns the fields that name the upload."""
    name = f"{FILES}/{path}"
    created = client.rpc(
        "FileService/CreateUpload", name=name, size_bytes=size, ttl="86400s", part_bytes=PART_BYTES, **LABELS
    )
    upload = {"name": name, "upload": created["upload"]["id"]}
    client.rpc("FileService/UploadPart", **upload, data=content(PART_BYTES))
    return upload


def finish_upload(client: Client, upload: Json, size: int) -> Json:
    data = content(size)
    for offset in range(PART_BYTES, size, PART_BYTES):
        client.rpc("FileService/UploadPart", **upload, offset=offset, data=data[offset : offset + PART_BYTES])
    return client.rpc("FileService/FinishUpload", **upload, size_bytes=size, sha256=hashlib.sha256(data).hexdigest())


def sign_links(client: Recorder) -> Json:
    def sign(path: str, ttl: str = "86400s", **fields: object) -> str:
        return client.rpc("FileUrlService/SignFileUrl", name=f"{FILES}/{path}", ttl=ttl, **fields)["path"]

    kept = client.create_token("grace", scopes=["files"])["token"]
    revoked = client.create_token("mallory", scopes=["files"])["token"]
    links = {
        "write_link": sign("by-link", write=True, credential=kept),
        "used_link": sign("once", write=True, once=True, credential=kept),
        "bounded_link": sign("bounded", write=True, once=True, max_bytes=4, credential=kept),
        "read_link": sign("small", credential=kept),
        "revoked_link": sign("small", credential=revoked),
        "expired_link": sign("small", ttl="1200s", download=True),
    }
    client.http(f"PUT {links['used_link']}", b"once", credential="")
    client.rpc("ProjectService/RevokeToken", parent=PARENT, token=revoked)
    for name in ("read_link", "expired_link"):
        client.read(f"GET {links[name]}", "http", credential="").transient()
    return links


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    for path, size in UPLOAD_SIZES.items():
        upload = notes["uploads"][path]
        yield from differences({"file": LABELS}, finish_upload(client, upload, size), path=path)
        found = client.rpc("FileService/ReadFile", name=upload["name"], length=size)
        yield from differences({"data": encoded(content(size))}, found, path=path)
    client.http(f"PUT {notes['write_link']}", b"linked", credential="")
    found = client.rpc("FileService/ReadFile", name=f"{FILES}/by-link")
    yield from differences({"data": encoded(b"linked"), "file": {"writer": "grace"}}, found, path="by-link")
    client.http(f"PUT {notes['read_link']}", b"forbidden", credential="", status=403)
    for name in ("revoked_link", "expired_link"):
        client.http(f"GET {notes[name]}", credential="", status=401)
    if "used_link" in notes:
        client.http(f"PUT {notes['used_link']}", b"twice", credential="", status=401)
        client.http(f"PUT {notes['bounded_link']}", b"too long", credential="", status=413)
        client.http(f"PUT {notes['bounded_link']}", b"fits", credential="")
