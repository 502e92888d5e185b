"""SQLite databases: one that is stored as a log of pages, and one as a snapshot with a log after it."""

from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder

SHOP = f"{ROOM}/databases/shop"
REWRITTEN = f"{ROOM}/databases/nested/rewritten"
SCHEMA = """
CREATE TABLE goods (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, price REAL, photo BLOB);
CREATE TABLE journal (name TEXT);
CREATE INDEX by_price ON goods (price);
CREATE VIEW cheap AS SELECT name FROM goods WHERE price < 2;
CREATE TRIGGER noted AFTER INSERT ON goods BEGIN INSERT INTO journal VALUES (new.name); END;
"""


def execute(client: Client, name: str, sql: str) -> Json:
    return client.rpc("DatabaseService/ExecuteSql", name=name, statements=[{"sql": sql}])["results"][-1]


def write(client: Recorder) -> Json:
    for name in (SHOP, REWRITTEN, f"{ROOM}/databases/deleted"):
        client.rpc("DatabaseService/CreateDatabase", name=name)
        execute(client, name, SCHEMA)
        execute(client, name, "INSERT INTO goods VALUES (1, 'Käse', 4.25, x'00ff'), (7, 'bread', 1.5, NULL)")
    client.rpc("DatabaseService/DeleteDatabase", name=f"{ROOM}/databases/deleted")
    # A table server stores a snapshot once the log exceeds both the file and 1 MiB.
    for letter in "abcdef":
        execute(client, REWRITTEN, f"UPDATE goods SET photo = printf('%.*c', 250000, '{letter}') WHERE id = 7")
    client.read("DatabaseService/ListDatabases", parent=ROOM).imported()
    statements = [{"sql": f"SELECT * FROM {table}"} for table in ("goods", "journal", "cheap")]
    for name in (SHOP, REWRITTEN):
        client.read("DatabaseService/ExecuteSql", name=name, statements=statements, read_only=True).imported()
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    for name in (SHOP, REWRITTEN):
        execute(client, name, "INSERT INTO goods (name) VALUES ('milk')")
        found = execute(client, name, "SELECT id FROM goods JOIN journal USING (name) WHERE name = 'milk'")
        yield from differences([{"values": [{"integer": "8"}]}], found["rows"], path=name)
