"""The blocking forms of databases, tables and memories.

Iterables are read in the caller's thread, so that they may use the client.
"""

from collections.abc import Iterable, Mapping, Sequence

from conclave import database, memory, tables
from conclave._frames import Frame
from conclave.blocking._loop import Blocking, listing, run, waiting


class Database(Blocking[database.Database]):
    """See `conclave.Database`."""

    query = listing(database.Database.query)
    execute = waiting(database.Database.execute)
    describe = waiting(database.Database.describe)
    delete = waiting(database.Database.delete)

    def insert(self, table: str, rows: Iterable[Mapping[str, database.Value]]) -> int:
        return run(self._inner.insert(table, tuple(map(dict, rows))))

    def transaction(self, statements: Iterable[database.Statement]) -> list[database.SqlResult]:
        return run(self._inner.transaction(tuple(statements)))


class Tables(Blocking[tables.Tables]):
    """See `conclave.tables.Tables`."""

    query = listing(tables.Tables.query)
    execute = waiting(tables.Tables.execute)
    list = listing(tables.Tables.list)
    search = listing(tables.Tables.search)
    query_arrow = waiting(tables.Tables.query_arrow)
    query_frame = waiting(tables.Tables.query_frame)
    search_frame = waiting(tables.Tables.search_frame)
    create = waiting(tables.Tables.create)
    create_index = waiting(tables.Tables.create_index)
    drop_index = waiting(tables.Tables.drop_index)
    optimize = waiting(tables.Tables.optimize)
    describe = waiting(tables.Tables.describe)
    drop = waiting(tables.Tables.drop)

    def insert(self, table: str, rows: tables.Rows, *, evolve: bool = False) -> int:
        return run(self._inner.insert(table, _read(rows), evolve=evolve))

    def merge(self, table: str, rows: tables.Rows, *, on: str | Sequence[str], evolve: bool = False) -> int:
        return run(self._inner.merge(table, _read(rows), on=on, evolve=evolve))


class Memory(Blocking[memory.Memory]):
    """See `conclave.Memory`."""

    ingest = waiting(memory.Memory.ingest)
    ingest_files = waiting(memory.Memory.ingest_files)
    recall = waiting(memory.Memory.recall)
    query = waiting(memory.Memory.query)
    upsert = waiting(memory.Memory.upsert)
    forget = waiting(memory.Memory.forget)
    forget_source = waiting(memory.Memory.forget_source)
    describe = waiting(memory.Memory.describe)
    delete = waiting(memory.Memory.delete)
    records = listing(memory.Memory.records)
    sources = listing(memory.Memory.sources)


def _read(rows: tables.Rows) -> tables.Rows:
    return rows if isinstance(rows, Frame) else tuple(rows)
