"""Tables with many column types, versions, a branch, and an index of each kind."""

import json
from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder, readable

TYPES = f"{ROOM}/tables/types"
BOOKS = f"{ROOM}/tables/books"
EVOLVED = f"{ROOM}/tables/evolved"
SAMPLES = {
    "Boolean": True,
    "Int8": -8,
    "Int32": -32,
    "Int64": -(1 << 62),
    "UInt64": (1 << 64) - 1,
    "Float32": 0.25,
    "Float64": -1e100,
    "Decimal128(10, 2)": 12.34,
    "Utf8": "Grüße",
    "LargeUtf8": "large",
    "Binary": "00ff",
    "LargeBinary": "ff00",
    "Date32": "2020-02-29",
    "Time64(µs)": "12:34:56.789",
    'Timestamp(ms, "+00:00")': "2020-02-29T12:34:56.789Z",
    "List(Utf8)": ["a", None],
    'Struct("x": Int32, "y": Utf8)': {"x": 1, "y": "z"},
}
TITLES = ("running rivers", "silent cafés", "paper boats", "winter gardens")


def rows(*records: Json) -> Json:
    return {"data": "\n".join(map(json.dumps, records)).encode()}


def write(client: Recorder) -> Json:
    columns = [{"name": f"c{number}", "data_type": data_type} for number, data_type in enumerate(SAMPLES)]
    sample = {f"c{number}": value for number, value in enumerate(SAMPLES.values())}
    client.rpc("TableService/CreateTable", name=f"{TYPES}-draft", columns=columns, rows=rows(sample, {"c0": False}))
    client.rpc("TableService/RenameTable", name=f"{TYPES}-draft", new_table="types")
    write_books(client)
    for record in ({"id": 1, "size": 1, "tags": {"a": [1]}}, {"id": 1, "size": 1.5, "tags": {"b": "c"}, "new": True}):
        client.rpc("TableService/MergeTableRows", name=EVOLVED, rows=rows(record), key_columns=["id"], evolve=True)

    client.read("TableService/ListTables", parent=ROOM).imported()
    client.read("TableService/ListTableBranches", parent=ROOM).imported()
    client.read("TableService/ListTableVersions", name=BOOKS).imported()
    for name in (TYPES, BOOKS, EVOLVED):
        client.read("TableService/GetTable", name=name).ignoring("arrow_schema").imported()
    for search in (
        {"name": TYPES},
        {"name": EVOLVED},
        {"name": BOOKS},
        {"name": BOOKS, "filter": "id < 4", "version": 1},
        {"name": BOOKS, "filter": "id < 4", "branch": "trial"},
        {"name": BOOKS, "text": "lighthouses"},
        {"name": BOOKS, "vector": [5, 10, 1], "limit": 3},
    ):
        client.read("TableService/SearchTable", format="jsonl", **search).ignoring("_score", "_distance").imported()
    return {}


def write_books(client: Recorder) -> None:
    columns = [
        {"name": "id", "data_type": "Int64", "required": True, "metadata": {"unit": "none"}},
        {"name": "title", "data_type": "Utf8"},
        {"name": "vector", "data_type": "FixedSizeList(3 x Float32)"},
    ]
    books = [{"id": n, "title": TITLES[n % len(TITLES)], "vector": [n, 10, 1]} for n in range(16)]
    client.rpc("TableService/CreateTable", name=BOOKS, columns=columns, metadata={"shelf": "top"}, rows=rows(*books))
    for index in (
        {"index": "ids", "column": "id", "kind": "KIND_SCALAR", "label": "BTREE"},
        {"index": "words", "column": "title", "kind": "KIND_TEXT"},
        {"index": "near", "column": "vector", "kind": "KIND_VECTOR", "metric": "METRIC_COSINE"},
    ):
        client.rpc("TableService/CreateTableIndex", name=BOOKS, index=index)
    assignment = {"column": "title", "value": {"text": "the lighthouse"}}
    client.rpc("TableService/UpdateTableRows", name=BOOKS, filter="id = 1", assignments=[assignment])
    client.rpc("TableService/CreateTableBranch", parent=ROOM, branch="trial")
    client.rpc("TableService/DeleteTableRows", name=BOOKS, filter="id = 2")
    client.rpc("TableService/AlterTable", name=BOOKS, add_columns=[{"name": "pages", "data_type": "Int32"}])


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    # No old version is read from here on: a write removes expired versions, and engines see the real date.
    book = {"id": 99, "title": "zebras", "vector": [-9, 0, 0], "pages": 12}
    client.rpc("TableService/InsertTableRows", name=BOOKS, rows=rows(book))
    client.rpc("TableService/OptimizeTable", name=BOOKS)
    for search, expected in (
        ({"filter": "id > 14"}, [15, 99]),
        ({"text": "zebra lighthouse"}, [1, 99]),
        ({"vector": book["vector"], "limit": 2}, [0, 99]),
    ):
        found = readable(client.rpc("TableService/SearchTable", name=BOOKS, format="jsonl", **search))
        yield from differences(expected, sorted(row["id"] for row in found["rows"]), path=str(search))
