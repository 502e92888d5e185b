"""The works over HTTP, with Python's own client. Lists are read in pages of 1,000."""

import base64
import json
import os
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from itertools import batched, count
from typing import Any
from urllib.parse import urlsplit

from features import QUESTION, SQL, TABLE, Input

connections = threading.local()
callers = ThreadPoolExecutor(16)


def fetch(method: str, path: str, body: bytes | None = None, **headers: str) -> bytes:
    """`path` follows `/v1/rooms`."""
    if not hasattr(connections, "own"):
        connections.own = HTTPConnection(urlsplit(os.environ["CONCLAVE_ADDRESS"]).netloc)
    headers["authorization"] = f"Bearer {os.environ['CONCLAVE_TOKEN']}"
    try:
        connections.own.request(method, f"/v1/rooms{path}", body, headers)
        response = connections.own.getresponse()
    except ConnectionError:  # The gateway has closed an idle connection.
        connections.own.close()
        connections.own.request(method, f"/v1/rooms{path}", body, headers)
        response = connections.own.getresponse()
    content: bytes = response.read()
    if response.status >= 300:
        raise RuntimeError(f"{method} {path}: {content!r}")
    return content


def call(method: str, given: Input, path: str, **fields: object) -> Any:
    return json.loads(fetch(method, f"/{given.room}{path}", json.dumps(fields).encode() if fields else None))


def each[T](items: Iterable[T], work: Callable[[T], object]) -> int:
    return len([*callers.map(work, items)])


def listed(path: str, field: str) -> int:
    total, token = 0, ""
    while True:
        page = json.loads(fetch("GET", f"{path}&pageSize=1000&pageToken={token}"))
        total += len(page[field])
        if not (token := page["nextPageToken"]):
            return total


def watch(given: Input) -> int:
    lines = fetch("GET", f"/{given.room}/state:watch?prefix=k/&values=json&until=live").splitlines()
    responses = [json.loads(line[5:]) for line in lines if line.startswith(b"data: {")]
    events = [event for response in responses for event in response.get("eventBatch", {}).get("events", ())]
    return sum(len(event["entrySnapshot"]["entries"]) for event in events)


def load_state(given: Input) -> None:
    for records in batched(given.records, 128):
        writes = [{"putEntry": {"name": f"rooms/{given.room}/state/k/{r['id']}", "json": r}} for r in records]
        call("POST", given, ":commit", writes=writes)


def clear_state(given: Input) -> None:
    step = {"more": True, "lastKey": ""}
    while step["more"]:
        step = call("POST", given, "/state:delete", prefix="k/", afterKey=step["lastKey"])


def drain(given: Input) -> int:
    total = 0
    while deliveries := call("POST", given, "/queues/q:receive?values=json", maxItems=128)["deliveries"]:
        total += len(call("POST", given, "/queues/q:ack", deliveries=[one["id"] for one in deliveries])["results"])
    return total


def read_document(given: Input) -> int:
    pages = [call("GET", given, "/documents/d?pointer=/m&pageBytes=1000000")]
    while token := pages[-1]["nextPageToken"]:
        pages.append(call("GET", given, f"/documents/d?pointer=/m&pageBytes=1000000&pageToken={token}"))
    return len(json.loads("".join(page["json"] for page in pages)))


def load_database(given: Input) -> None:
    call("PUT", given, "/databases/db")
    execute(given, TABLE)
    for records in batched(given.records, 10_000):
        sql = "INSERT INTO t SELECT value->>'id', value->>'kind', value->>'text' FROM json_each(?)"
        execute(given, sql, {"text": json.dumps(records)})


def execute(given: Input, sql: str, *parameters: object) -> int:
    [result] = call("POST", given, "/databases/db:execute", statements=[{"sql": sql, "parameters": parameters}])[
        "results"
    ]
    total = len(result["rows"])
    for index in count() if result["spool"] else ():
        page = call("POST", given, "/databases/db:read", spool=result["spool"], index=index)
        total += len(page["rows"])
        if not page["more"]:
            break
    return total


def load_table(given: Input) -> None:
    for records in batched(given.records, 10_000):
        data = base64.b64encode("\n".join(map(json.dumps, records)).encode()).decode()
        call("PUT", given, "/tables/t", mode="MODE_APPEND", rows={"data": data})


def query(given: Input, sql: str) -> int:
    rows = call("POST", given, "/tables:query", sql=sql).get("rows", {"data": "", "spool": ""})
    data = base64.b64decode(rows["data"])
    for index in count() if rows["spool"] else ():
        chunk = call("GET", given, f"/spools/{rows['spool']}?index={index}")
        data += base64.b64decode(chunk["data"])
        if not chunk["more"]:
            break
    return len([*map(json.loads, data.splitlines())])


def load_memory(given: Input) -> None:
    call("PUT", given, "/memories/m")
    call("POST", given, "/memories/m:ingest", sources=[{"text": "\n".join(given.texts)}])


def statement(run: Callable[[Input, str], int], sql: str) -> Callable[[Input], object]:
    return lambda given: run(given, sql)


WORKS: dict[str, Callable[[Input], object]] = {
    "put": lambda given: call("PUT", given, "/state/yardstick", json=1),
    "rooms: load": lambda given: each(range(given.size), lambda number: call("POST", given, f"-{number}")),
    "rooms: read all": lambda given: listed(f"?namePrefix={given.room}-", "rooms"),
    "state: load": load_state,
    "state: read all": lambda given: listed(f"/{given.room}/state?prefix=k/&values=json", "entries"),
    "state: watch": watch,
    "state: read one": lambda given: call("GET", given, "/state/k/1"),
    "state: write one": lambda given: call("PUT", given, "/state/k/1", text="changed"),
    "state: delete all": clear_state,
    "queue: load": lambda given: each(
        batched(given.records, 128),
        lambda records: call("POST", given, "/queues/q/items", items=[{"json": record} for record in records]),
    ),
    "queue: read all": lambda given: listed(f"/{given.room}/queues/q/items?values=json", "items"),
    "queue: drain": drain,
    "queue: write one": lambda given: call("POST", given, "/queues/q/items", items=[{"text": "more"}]),
    "messages: load": lambda given: each(
        given.records, lambda r: call("POST", given, "/messages", message={"json": r})
    ),
    "messages: read all": lambda given: listed(f"/{given.room}/messages?values=json", "messages"),
    "messages: read one": lambda given: call("GET", given, "/messages?newestFirst=true&pageSize=1"),
    "messages: write one": lambda given: call("POST", given, "/messages", message={"text": "more"}),
    "stream: load": lambda given: [
        call("POST", given, "/streams/s", text="".join(texts)) for texts in batched(given.texts, 1_000)
    ],
    "stream: write one": lambda given: call("POST", given, "/streams/s", text="more"),
    "document: read all": read_document,
    "document: read one": lambda given: call("GET", given, "/documents/d?pointer=/m/r1"),
    "document: write one": lambda given: call(
        "POST", given, "/documents/d:edit", root="text", edits=[{"insert": "more"}]
    ),
    "files: load": lambda given: each(
        enumerate(given.texts), lambda file: fetch("PUT", f"/{given.room}/files/in/{file[0]}.txt", file[1].encode())
    ),
    "files: list": lambda given: listed(f"/{given.room}/files?prefix=in/", "files"),
    "files: read all": lambda given: each(range(given.size), lambda n: fetch("GET", f"/{given.room}/files/in/{n}.txt")),
    "files: read one": lambda given: fetch("GET", f"/{given.room}/files/in/1.txt"),
    "files: write one": lambda given: fetch("PUT", f"/{given.room}/files/in/1.txt", b"changed"),
    "files: delete all": lambda given: each(range(given.size), lambda n: call("DELETE", given, f"/files/in/{n}.txt")),
    "large file: load": lambda given: fetch("PUT", f"/{given.room}/files/blob", given.blob),
    "large file: read all": lambda given: len(fetch("GET", f"/{given.room}/files/blob")) >> 10,
    "large file: read one": lambda given: fetch("GET", f"/{given.room}/files/blob", range="bytes=1000-1099"),
    "database: load": load_database,
    **{f"database: {name}": statement(execute, sql) for name, sql in SQL.items()},
    "table: load": load_table,
    **{f"table: {name}": statement(query, sql) for name, sql in SQL.items()},
    "memory: load": load_memory,
    "memory: recall": lambda given: call("POST", given, "/memories/m:recall", query=QUESTION),
    "memory: write one": lambda given: call("POST", given, "/memories/m:ingest", sources=[{"text": "one more fact"}]),
}
