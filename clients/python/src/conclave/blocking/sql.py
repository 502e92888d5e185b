"""The blocking forms of databases and tables.

Iterables are read in the caller's thread, so that they may use the client.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from conclave import database, tables
from conclave.blocking._loop import Blocking, listing, run, waiting


class Database(Blocking[database.Database]):
    """See `conclave.Database`."""

    query = listing(database.Database.query)
    execute = waiting(database.Database.execute)
    describe = waiting(database.Database.describe)
    delete = waiting(database.Database.delete)

    def transaction(self, statements: Iterable[database.Statement]) -> list[database.SqlResult]:
        return run(self._inner.transaction(tuple(statements)))


class Tables(Blocking[tables.Tables]):
    """See `conclave.tables.Tables`."""

    query = listing(tables.Tables.query)
    execute = waiting(tables.Tables.execute)
    list = listing(tables.Tables.list)

    def insert(self, table: str, rows: Iterable[Mapping[str, Any]]) -> int:
        return run(self._inner.insert(table, tuple(rows)))
