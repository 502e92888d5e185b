"""An SQLite database of a room."""

from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import KW_ONLY, dataclass
from typing import Any

from conclave import _spools, errors, v1
lazy from conclave.room import Room

Value = int | float | str | bytes | None
#: A sequence for `?`, or a mapping for `:name`.
Parameters = Sequence[Value] | Mapping[str, Value]
Row = dict[str, Any]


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
        statement = _encode_statement(Statement(sql, parameters))
        request = v1.ExecuteSqlRequest(name=self._path, statements=[statement], read_only=True)
        [result] = (await self._room.raw.execute_sql(request)).results
        async with aclosing(self._rows(result)) as rows:
            async for row in rows:
                yield row

    async def execute(self, sql: str, parameters: Parameters = (), *, expected_changes: int | None = None) -> SqlResult:
        """Runs one statement, and returns all its rows at once."""
        [result] = await self.transaction([Statement(sql, parameters, expected_changes=expected_changes)])
        return result

    async def transaction(self, statements: Iterable[Statement]) -> list[SqlResult]:
        """Applies all statements or none. An error's `metadata["index"]` names the one that failed."""
        request = v1.ExecuteSqlRequest(name=self._path, statements=map(_encode_statement, statements))
        if not request.statements:
            return []
        response = await self._room.raw.execute_sql(request)
        try:
            return [
                SqlResult([row async for row in self._rows(result)], result.changes, result.last_insert_rowid)
                for result in response.results
            ]
        except errors.ConclaveError as error:
            # The original error would invite the program to repeat its writes.
            raise errors.ResultNotKept(f"the transaction is committed, but rows were lost: {error.message}") from error

    async def describe(self) -> v1.Database:
        """Returns the database's size and time of creation."""
        return (await self._room.raw.get_database(v1.GetDatabaseRequest(name=self._path))).database

    async def delete(self) -> None:
        """Deletes the database with all its tables."""
        await self._room.raw.delete_database(v1.DeleteDatabaseRequest(name=self._path))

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


def _encode_statement(statement: Statement) -> v1.SqlStatement:
    encoded = v1.SqlStatement(sql=statement.sql, expected_changes=statement.expected_changes)
    if isinstance(statement.parameters, str | bytes):
        raise TypeError("parameters must be a list or a mapping; put a single value into a list")
    if isinstance(statement.parameters, Mapping):
        for name, value in statement.parameters.items():
            encoded.named_parameters[name].CopyFrom(_encode(value))
    else:
        encoded.parameters.extend(map(_encode, statement.parameters))
    return encoded


def _encode(value: object) -> v1.SqlValue:
    match value:
        case None:
            return v1.SqlValue()
        case int():
            return v1.SqlValue(integer=int(value))
        case float():
            return v1.SqlValue(real=value)
        case str():
            return v1.SqlValue(text=value)
        case bytes():
            return v1.SqlValue(blob=value)
    raise TypeError(f"a parameter must be a number, text, bytes or None, and not {type(value).__name__}")


def _decode(value: v1.SqlValue) -> Any:
    kind = value.WhichOneof("kind")
    return getattr(value, kind) if kind else None
