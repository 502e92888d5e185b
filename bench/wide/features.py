"""The features, their works, and the local equivalent of each work. Every interface has a table with the same names."""

import json
import random
import shutil
import sqlite3
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

type Record = dict[str, int | str]

WORDS = [f"{first}{second}{third}" for first in "bdklmnprst" for second in ("ai", "e", "o", "um") for third in "dgnrx"]
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, kind TEXT, text TEXT)"
INSERT = "INSERT INTO t VALUES (:id, :kind, :text)"
#: The statements of the works on databases and tables. `with_typescript.mjs` gets them with its input.
SQL = {
    "read all": "SELECT * FROM t",
    "read one": "SELECT * FROM t WHERE id = 1",
    "group": "SELECT kind, count(*) AS n FROM t GROUP BY kind",
    "write one": "UPDATE t SET text = 'changed' WHERE id = 1",
    "change all": "UPDATE t SET kind = 'changed'",
    "delete all": "DELETE FROM t WHERE id >= 0",
}
QUESTION = f"{WORDS[7]} {WORDS[99]}"


class Input:
    """`size` records in every form that an interface needs, and local copies for the yardsticks."""

    def __init__(self, feature: str, room: str, size: int, folder: Path) -> None:
        dice = random.Random(size)
        self.room, self.size, self.folder = room, size, folder
        self.records: list[Record] = [
            {"id": number, "kind": f"kind-{number % 20}", "text": " ".join(dice.choices(WORDS, k=16))}
            for number in range(size)
        ]
        self.texts = [f"{record['text']}\n" for record in self.records]
        self.blob = dice.randbytes(size << 10 if feature == "large file" else 0)
        (folder / "in").mkdir(parents=True)
        (folder / "records.jsonl").write_text("".join(f"{json.dumps(record)}\n" for record in self.records))
        (folder / "text.txt").write_text("\n".join(self.texts))
        (folder / "blob").write_bytes(self.blob)
        for number, text in enumerate(self.texts if feature == "files" else ()):
            (folder / "in" / f"{number}.txt").write_text(text)
        self.sqlite = sqlite3.connect(folder / "local.sqlite")
        self.sqlite.execute(TABLE)
        self.sqlite.execute("CREATE VIRTUAL TABLE words USING fts5(text)")
        self.sqlite.row_factory = sqlite3.Row


def insert(given: Input) -> None:
    with given.sqlite:
        given.sqlite.executemany(INSERT, given.records)


def insert_each(given: Input) -> None:
    """Commits 64 at a time, like 64 callers that share their commits."""
    for first in range(0, given.size, 64):
        with given.sqlite:
            given.sqlite.executemany(INSERT, given.records[first : first + 64])


def drain(given: Input) -> None:
    """Reads 64 at a time, and then deletes them."""
    while rows := [dict(row) for row in given.sqlite.execute("SELECT * FROM t ORDER BY id LIMIT 64")]:
        with given.sqlite:
            given.sqlite.executemany("DELETE FROM t WHERE id = :id", rows)


def index(given: Input) -> None:
    with given.sqlite:
        given.sqlite.executemany("INSERT INTO words VALUES (:text)", given.records)
    insert(given)


def sql(statement: str) -> Callable[[Input], object]:
    def run(given: Input) -> object:
        with given.sqlite:
            return [dict(row) for row in given.sqlite.execute(statement)]

    return run


@dataclass(frozen=True)
class Work:
    name: str
    #: The same work with SQLite or a local folder. A request about one record has none.
    local: Callable[[Input], object] | None = None
    #: True if the work must return the size of its input.
    counts: bool = False


LOAD, LOAD_EACH = Work("load", insert), Work("load", insert_each)
READ_ALL = Work("read all", sql(SQL["read all"]), counts=True)
DELETE_ALL = Work("delete all", sql(SQL["delete all"]))
READ_ONE, WRITE_ONE = Work("read one"), Work("write one")
COPY = Work("fork", lambda given: shutil.copy(given.folder / "local.sqlite", given.folder / "fork.sqlite"))
STATEMENTS = [LOAD, READ_ALL, READ_ONE, WRITE_ONE, *(Work(name, sql(SQL[name])) for name in ("group", "change all"))]

#: The size of the large input of each feature, and its works in their order. The first fills the room.
FEATURES: dict[str, tuple[int, list[Work]]] = {
    "rooms": (1_000, [LOAD_EACH, READ_ALL]),
    "state": (20_000, [LOAD, READ_ALL, Work("watch", READ_ALL.local, True), READ_ONE, WRITE_ONE, COPY, DELETE_ALL]),
    "queue": (20_000, [LOAD, READ_ALL, Work("drain", drain, True), WRITE_ONE]),
    "jobs": (2_000, [LOAD_EACH, Work("drain", drain, True), READ_ONE]),
    "messages": (5_000, [LOAD_EACH, READ_ALL, READ_ONE, WRITE_ONE]),
    "stream": (20_000, [LOAD, READ_ALL, WRITE_ONE]),
    "document": (10_000, [LOAD, READ_ALL, Work("open", READ_ALL.local, True), READ_ONE, WRITE_ONE]),
    "tool": (2_000, [Work("load", lambda given: json.loads(json.dumps(given.records)), True)]),
    "files": (
        2_000,
        [
            Work("load", lambda given: shutil.copytree(given.folder / "in", given.folder / "local")),
            Work("list", lambda given: [path.stat() for path in (given.folder / "local").iterdir()], True),
            Work("read all", lambda given: [path.read_bytes() for path in (given.folder / "local").iterdir()], True),
            READ_ONE,
            WRITE_ONE,
            Work("delete all", lambda given: shutil.rmtree(given.folder / "local")),
        ],
    ),
    # Its size counts KiB.
    "large file": (
        40_000,
        [
            Work("load", lambda given: (given.folder / "local").write_bytes(given.blob)),
            Work("read all", lambda given: (given.folder / "local").read_bytes(), True),
            READ_ONE,
        ],
    ),
    "database": (50_000, [*STATEMENTS, DELETE_ALL]),
    "table": (50_000, [*STATEMENTS, DELETE_ALL]),
    "memory": (
        5_000,
        [
            Work("load", index),
            Work("recall", sql(f"SELECT * FROM words('{QUESTION.replace(' ', ' OR ')}') ORDER BY rank LIMIT 5")),
            WRITE_ONE,
        ],
    ),
}
