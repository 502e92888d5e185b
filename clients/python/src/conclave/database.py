"""An SQLite database of a room."""

from collections.abc import AsyncGenerator, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import KW_ONLY, dataclass
from itertools import batched, groupby
from operator import itemgetter
from typing import Any

from conclave import _spools, errors, v1
from conclave.trash import Deletion, deletion_of
lazy from conclave.room import Room

Value = int | float | str | bytes | None
#: A sequence for `?`, or a mapping for `:name`.
Parameters = Sequence[Value] | Mapping[str, Value]
Row = dict[str, Any]
#: Values in one statement of `insert`. SQLite allows 32,766, and a call has room for fewer than 1,000 such statements.
INSERT_VALUES = 4_000


@dataclass(frozen=True)
class Statement:
    """SQL with its parameters. Without parameters it may be a script, whose last statement gives the rows."""

    sql: str
    parameters: Parameters = ()
    _: KW_ONLY
    #: If the statement changes another number of rows, its transaction fails with `SqlConstraint`.
    expected_changes: int | None = None


@dataclass(frozen=True)
class SqlResult:
    """The result of one statement."""

    rows: list[Row]
    #: Number of rows inserted, updated or deleted.
    changes: int
    last_insert_rowid: int


class Database:
    """A handle from `Room.database`. Each call is one transaction."""

    def __init__(self, room: Room, name: str) -> None:
        self._room = room
        self._path = f"{room.path}/databases/{name}"

    async def query(self, sql: str, parameters: Parameters = ()) -> AsyncGenerator[Row]:
        """Yields the rows of a statement that only reads, page by page. Later writes do not affect them."""
        request = v1.ExecuteSqlRequest(name=self._path, read_only=True)
        _add_statement(request, Statement(sql, parameters))
        [result] = (await self._room.raw.execute_sql(request)).results
        async with aclosing(self._rows(result)) as rows:
            async for row in rows:
                yield row

    async def execute(self, sql: str, parameters: Parameters = (), *, expected_changes: int | None = None) -> SqlResult:
        """Runs one statement, and returns all its rows at once."""
        [result] = await self.transaction([Statement(sql, parameters, expected_changes=expected_changes)])
        return result

    async def insert(self, table: str, rows: Iterable[Mapping[str, Value]]) -> int:
        """Adds up to 4 MiB of rows with a few statements, and returns their number."""
        return sum(result.changes for result in await self.transaction(_inserts(table, rows)))

    async def transaction(self, statements: Iterable[Statement]) -> list[SqlResult]:
        """Applies all statements or none. An error's `metadata["index"]` names the one that failed."""
        request = v1.ExecuteSqlRequest(name=self._path)
        for statement in statements:
            _add_statement(request, statement)
        if not request.statements:
            return []
        response = await self._room.raw.execute_sql(request)
        try:
            return [
                SqlResult(
                    [row async for row in self._rows(result)] if result.columns else [],
                    result.changes,
                    result.last_insert_rowid,
                )
                for result in response.results
            ]
        except errors.ConclaveError as error:
            # The original error would invite the program to repeat its writes.
            raise errors.ResultNotKept(f"the transaction is committed, but rows were lost: {error.message}") from error

    async def describe(self) -> v1.Database:
        """Returns the database's size and time of creation."""
        return (await self._room.raw.get_database(v1.GetDatabaseRequest(name=self._path))).database

    async def delete(self, *, purge: bool = False) -> Deletion:
        """Moves the database to the trash, or with `purge` erases it."""
        response = await self._room.raw.delete_database(v1.DeleteDatabaseRequest(name=self._path, purge=purge))
        return deletion_of(self._room.name, "database", [response])

    async def _open(self, *, create: bool) -> None:
        try:
            await self.describe()
        except errors.RecordNotFound:
            if not create:
                raise
            with suppress(errors.RecordExists):
                await self._room.raw.create_database(v1.CreateDatabaseRequest(name=self._path))

    async def _rows(self, result: v1.SqlResult) -> AsyncGenerator[Row]:
        names = _distinct([column.name for column in result.columns])
        request = v1.ReadSqlRowsRequest(name=self._path, spool=result.spool)
        page = v1.ReadSqlRowsResponse(rows=result.rows, more=bool(result.spool))
        try:
            while True:
                for row in page.rows:
                    yield dict(zip(names, map(_decode, row.values), strict=True))
                if not page.more:
                    return
                page = await self._room.raw.read_sql_rows(request)
                request.index += 1
        finally:
            await _spools.discard(self._room, result.spool)


def _distinct(names: list[str]) -> list[str]:
    """Appends its position to a repeated name, as the command line does."""
    distinct: dict[str, None] = {}
    for position, name in enumerate(names, start=1):
        key = name
        while key in distinct:
            key = f"{key}:{position}"
        distinct[key] = None
    return list(distinct)


def _inserts(table: str, rows: Iterable[Mapping[str, Value]]) -> Iterator[Statement]:
    """Joins only rows that name the same columns, so that the other columns get their defaults."""
    for columns, alike in groupby(((tuple(row), [*row.values()]) for row in rows), itemgetter(0)):
        start = f"INSERT INTO {_quoted(table)} ({','.join(map(_quoted, columns))}) VALUES "
        marks = f"({','.join('?' * len(columns))})"
        for part in batched(alike, INSERT_VALUES // (len(columns) + 1) + 1, strict=False):
            yield Statement(start + ",".join([marks] * len(part)), [value for _, values in part for value in values])


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _add_statement(request: v1.ExecuteSqlRequest, statement: Statement) -> None:
    """Writes in place, because a message that is passed to another one is copied."""
    encoded = request.statements.add(sql=statement.sql, expected_changes=statement.expected_changes)
    if isinstance(statement.parameters, str | bytes):
        raise TypeError("parameters must be a list or a mapping; put a single value into a list")
    if isinstance(statement.parameters, Mapping):
        for name, value in statement.parameters.items():
            _fill(encoded.named_parameters[name], value)
    else:
        add = encoded.parameters.add
        for value in statement.parameters:
            _fill(add(), value)


def _fill(target: v1.SqlValue, value: object) -> None:
    if isinstance(value, int):
        target.integer = int(value)
    elif isinstance(value, str):
        target.text = value
    elif isinstance(value, float):
        target.real = value
    elif isinstance(value, bytes):
        target.blob = value
    elif value is not None:
        raise TypeError(f"a parameter must be a number, text, bytes or None, and not {type(value).__name__}")


def _decode(value: v1.SqlValue) -> Any:
    kind = value.WhichOneof("kind")
    return getattr(value, kind) if kind else None
