"""Compares copies with their original, and lets the original's clients meet a copy."""

import base64
import hashlib
import json
import os
import re
from pathlib import Path
from urllib.request import Request, urlopen

from stage import HERE, ORIGINAL, Refused, api, conclave, data, fetch, refused, start, until

FILES = {"empty": 0, "a/small": 1_000, "embedded": 700_000, "object": (4 << 20) + 5}
SERVICE = {"version": "v1", "kind": "Service", "metadata": {"name": "clerk"}, "external": {"url": ORIGINAL}}


def call(path, method="GET", **body):
    return api(ORIGINAL, path, method, None if method in ("GET", "DELETE") else body)


def answer(path, method="GET", **body):
    """Returns the text of a response, or of an error."""
    try:
        return fetch(f"{ORIGINAL}/v1/rooms/{path}", method, json.dumps(body).encode() if body else None).decode()
    except Refused as refusal:
        return str(refusal)


def type_text(typed, expected):
    editors = os.environ.get("CONCLAVE_EDITORS", HERE / "../editors")
    node = f"node --input-type=module --eval \"$(< '{HERE}/editor.mjs')\" {ORIGINAL.replace('http', 'ws')}/yjs/lab"
    editor = start("editor", f"cd '{editors}' && exec {node} '{Path.cwd()}/notes' {typed}")
    until(lambda: expected in answer("lab/documents/notes"))
    editor.kill()
    editor.wait()


def fill():
    call("lab", "POST", metadata={"team": "a"})
    call("lab/state:limits", "PATCH", limits={"maxEntries": 777})
    # The first edit is large enough for a compaction, so the versions have different bases.
    for label, text in [("first", "x" * 400_000), ("second", "y"), ("third", "z" * 400_000)]:
        edit = {"position": 0, "deleteUnits": int(label != "first"), "insert": text}
        call("lab/documents/plan:edit", "POST", root="text", edits=[edit])
        call("lab/documents/plan:versions", "POST", label=label)
    type_text("before", "before")
    for key in ["a", "a", "lock", "$outbox"]:
        call(f"lab/state/{key}", "PUT", text=key, ttl="3600s", headers={"h": "1"})
        call("lab/messages", "POST", message={"text": key})
    options = [{}, {}, {"group": "g"}, {"group": "g"}, {"delay": "3600s"}, {"messageId": "once"}]
    call("lab/queues/jobs", "POST", settings={"maxAttempts": 3})
    call("lab/queues/jobs/items", "POST", items=[{"text": "job", **one} for one in options])
    call("lab/queues/jobs:receive", "POST")
    call("lab/queues/jobs:nack", "POST", deliveries=[{"item": 1, "attempt": 1}], reject=True, reason="bad")
    for path, size in FILES.items():
        fetch(f"{ORIGINAL}/v1/rooms/lab/files/{path}", "PUT", os.urandom(size))
    call("lab/secrets/password", "PUT", text="swordfish")
    call("lab/keys", "POST", participant="guest", scopes=["state"])
    call("lab/schedules/yearly", "POST", settings={"cron": "0 0 1 1 *", "queue": "jobs"})
    call("lab/services", "POST", source={"text": json.dumps(SERVICE)}, paused=True)
    until(lambda: call("lab/databases/shop", "PUT"))
    sql("lab", "CREATE TABLE item AS SELECT 'soup' AS name, randomblob(1500000) AS picture")


def sql(room, statement):
    return conclave(f"room sql run {room} shop {statement.replace(' ', '/**/')} --output json")


def without(records, *fields):
    return [{name: value for name, value in record.items() if name not in fields} for record in records]


def with_origin(room, items):
    """Names each item's first room, from which its job's key derives."""
    uid = call(room)["room"]["uid"]
    return [item | {"originRoomUid": item["originRoomUid"] or uid} for item in items]


def content(room):
    versions = call(f"{room}/documents/plan:versions")["versions"]
    saved = [version for version in versions if not version["automatic"]]
    texts = [call(f"{room}/documents/plan?version={version['version']}")["json"] for version in saved]
    return {
        "metadata": call(room)["room"]["metadata"],
        "limits": call(f"{room}/state:describe")["limits"],
        "entries": call(f"{room}/state")["entries"],
        "messages": call(f"{room}/messages")["messages"],
        "queues": without(call(f"{room}/queues")["queues"], "name", "totals"),
        "items": with_origin(room, [call(f"{room}/queues/jobs/items/{number}")["item"] for number in range(2, 7)]),
        "dead letters": with_origin(room, call(f"{room}/queues/jobs.dead/items")["items"]),
        "notes": call(f"{room}/documents/notes")["json"],
        "versions": without(saved, "version", "sizeBytes"),
        "texts": [hash(text) for text in [*texts, call(f"{room}/documents/plan")["json"]]],
        "files": without(call(f"{room}/files")["files"], "etag", "object"),
        "bytes": [hashlib.sha256(fetch(f"{ORIGINAL}/v1/rooms/{room}/files/{path}")).digest() for path in FILES],
        "secret": [call(f"{room}/secrets/password")["value"], without(call(f"{room}/secrets")["secrets"], "name")],
        "services": [service["spec"] for service in call(f"{room}/services")["services"]],
        "rows": sql(room, "SELECT name, hex(substr(picture, -16)) FROM item"),
    }


def check_copy(room, original):
    for kind, found in content(room).items():
        assert found and found == original[kind], (room, kind, found, original[kind])
    assert call(f"{room}/schedules/yearly")["schedule"]["settings"]["paused"]
    assert call(f"{room}/services")["services"][0]["paused"]
    assert "guest" not in answer(f"{room}/keys")
    assert "/keys/2" in answer(f"{room}/keys", "POST", participant="other", scopes=["state"])
    assert call(f"{room}/queues/jobs/items", "POST", items=[{"text": "job", "messageId": "once"}])["duplicates"]


def api_copies_one_snapshot_and_shows_it_when_complete(original):
    name = call("by-api/imports", "POST")["roomImport"]["name"].removeprefix("rooms/")
    token = ""
    while True:
        page = call("lab:export", "POST", pageToken=token, secrets=True)
        call("lab/state/later", "PUT", text="not in the snapshot")
        assert "ROOM_NOT_FOUND" in answer("by-api") and "import" not in conclave("rooms list")
        counts = [call(f"{name}:write", "POST", data=page["data"])["roomImport"]["frames"] for _ in range(2)]
        assert counts[0] == counts[1]
        if not (token := page["nextPageToken"]):
            break
    until(lambda: "STATE_DONE" in answer(name))
    call(name, "DELETE")
    check_copy("by-api", original)


def scopes_guard_rooms_and_secrets():
    admin = "--token " + conclave("token create --project shop --name bo --scope admin")
    refused(f"rooms export lab x.room --secrets {admin}", "secrets")
    refused(f"rooms import x lab.room {admin}", "secrets")
    refused(f"rooms fork lab plain {admin}", "ROOM_HAS_SECRETS")
    refused("rooms export lab x.room", "--without-secrets")
    conclave(f"rooms export lab plain.room --without-secrets {admin}")
    conclave(f"rooms import plain-import plain.room {admin}")
    conclave(f"rooms fork lab plain --without-secrets {admin}")
    assert call("plain/secrets")["secrets"] == []
    one_room = conclave("token create --project shop --name bo --scope admin --room mine")
    refused(f"rooms fork lab mine --token {one_room}", "SCOPE_MISSING")
    assert "NAME_INVALID" in answer("x/imports", "POST", source="rooms/_system-imports")
    assert "page_token" in answer("lab:export", "POST", pageToken=base64.b64encode(b"[1]").decode())
    refused("rooms fork lab plain", "ROOM_EXISTS")
    refused("rooms fork missing x", "ROOM_NOT_FOUND")
    refused("rooms export lab lab.room", "exists")


def old_clients_meet_the_imported_room(original):
    early = original["entries"][0]["revision"]
    lock = call("lab/state/lock", "PUT", text="taken after the export")["revision"]
    call("lab/queues/jobs/items", "POST", items=[{"text": "late", "priority": 9}])
    delivery = call("lab/queues/jobs:receive", "POST")["deliveries"][0]["id"]
    type_text("-after", "before-after")
    call("lab", "DELETE")
    conclave("rooms import lab lab.room")
    check_copy("lab", original)

    for path in ["", "/state", "/files", "/messages"]:
        for cursor in [lock] if path == "/messages" else [lock, early]:
            text = answer(f"lab{path}:watch?afterRevision={cursor}&until=live")
            assert re.search('CURSOR_AHEAD|"gap"', text), (path, cursor, text[:500])
    assert "CONDITION_FAILED" in answer("lab/state/lock", "PUT", text="mine", condition={"revision": lock})
    assert int(call("lab/state/lock", "PUT", text="next")["revision"]) > int(lock)
    call("lab/queues/jobs/items", "POST", items=[{"text": "new", "priority": 9}])
    assert call("lab/queues/jobs:receive", "POST")["deliveries"][0]["id"] != delivery
    assert "RESULT_ACKED" not in answer("lab/queues/jobs:ack", "POST", deliveries=[delivery])
    type_text("-offline", "before-after-offline")


def parc(path, body=None):
    method, encoded = ("POST", json.dumps(body).encode()) if body else ("GET", None)
    return json.loads(fetch(f"{ORIGINAL}/parc/rooms{path}", method, encoded))


def edges_serve_forks():
    parc("", {"id": "game"})
    parc("/game/agents", {"id": "ada"})
    conclave("rooms fork game rematch")
    assert parc("/rematch")["id"] == "rematch" and "ada" in parc("/rematch/context")["agents"]

    key = conclave("token create --project shop --name ada --scope mesh")
    account = {"CONCLAVE_MESH_KEY": key, "HOME": os.getcwd()}
    creation = {"name": "meshcode_create_meshwork", "arguments": {"name": "team"}}
    request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": creation}).encode()
    headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
    urlopen(Request(f"{ORIGINAL}/mcp", request, headers), timeout=60).read()
    conclave("mesh task add team Cook", **account)
    conclave("rooms fork team crew")
    conclave("mesh task add crew Serve", **account)
    assert re.search("(?s)Cook.*Serve|Serve.*Cook", conclave("mesh tasks crew", **account))
    assert "Serve" not in conclave("mesh tasks team", **account)
    assert len({call(f"{room}/state/board/identity/meshwork")["entry"]["value"] for room in ["team", "crew"]}) == 2


def run():
    fill()
    original = content("lab")
    conclave("rooms export lab lab.room --secrets")
    assert data("rooms fork lab fork")[0]["state"] == "done"
    api_copies_one_snapshot_and_shows_it_when_complete(original)
    scopes_guard_rooms_and_secrets()
    old_clients_meet_the_imported_room(original)
    # The fork has outlived its original, with the original's objects and databases.
    check_copy("fork", original)
    edges_serve_forks()
