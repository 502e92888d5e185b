"""The tables of a room."""

from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import aclosing
from typing import Any, Literal, TypedDict, Unpack

from conclave import _frames, _spools, v1
from conclave._pages import pages
from conclave._table_values import decode_records, encode_record, encode_records
from conclave.database import Row
from conclave.trash import Deletion, deletion_of
lazy from conclave.room import Room

#: A sequence for `$1`, `$2` and so on, or a mapping for `$name`.
Parameters = Sequence[Any] | Mapping[str, Any]
Rows = Iterable[Mapping[str, Any]] | _frames.Frame
FORMAT = "records"
#: Larger rows travel in a spool.
INLINE_BYTES = 3 << 20


class Search(TypedDict, total=False):
    """The fields of `SearchTableRequest`."""

    filter: str
    text: str
    text_columns: Sequence[str]
    vector: Iterable[float]
    vector_column: str
    effort: int
    exact: bool
    columns: Sequence[str]
    offset: int
    limit: int
    version: int


class Tables:
    """Each call is one transaction. `raw` has versions, branches and changes of columns."""

    def __init__(self, room: Room) -> None:
        self._room = room

    async def query(self, sql: str, parameters: Parameters = ()) -> AsyncGenerator[Row]:
        """Yields the rows of a statement that only reads, part by part. Later writes do not affect them."""
        rows = (await self._run(sql, parameters, read_only=True)).rows
        async with aclosing(_spools.parts(self._room, rows)) as parts:
            async for part in parts:
                for row in decode_records(part):
                    yield row

    async def query_arrow(self, sql: str, parameters: Parameters = ()) -> Any:
        """Returns the rows of a statement that only reads, as a `pyarrow.Table`."""
        return await self._arrow((await self._run(sql, parameters, read_only=True, format="arrow")).rows)

    async def query_frame(self, sql: str, parameters: Parameters = ()) -> Any:
        """Returns the rows of a statement that only reads, as a `pandas.DataFrame`."""
        return _frames.to_pandas(await self.query_arrow(sql, parameters))

    async def search(self, table: str, **search: Unpack[Search]) -> AsyncGenerator[Row]:
        """Yields the rows that a condition, words or a vector select, with `_score` or `_distance`."""
        async with aclosing(_spools.parts(self._room, await self._search(table, FORMAT, search))) as parts:
            async for part in parts:
                for row in decode_records(part):
                    yield row

    async def search_frame(self, table: str, **search: Unpack[Search]) -> Any:
        """Returns the rows of `search` as a `pandas.DataFrame`."""
        return _frames.to_pandas(await self._arrow(await self._search(table, "arrow", search)))

    async def execute(self, sql: str, parameters: Parameters = ()) -> int:
        """Runs INSERT, UPDATE, DELETE, CREATE TABLE or DROP TABLE, and returns the number of affected rows."""
        response = await self._run(sql, parameters, read_only=False)
        await _spools.discard(self._room, response.rows.spool)
        return response.row_count

    async def insert(self, table: str, rows: Rows, *, evolve: bool = False) -> int:
        """Adds rows, and returns their number. Creates a missing table; `evolve` also adds and widens columns."""
        if evolve:
            return await self._merge(table, rows, (), evolve=True)
        if (data := await self._data(rows)) is None:
            return 0
        request = v1.CreateTableRequest(name=self._path(table), mode=v1.CreateTableRequest.MODE_APPEND, rows=data)
        return (await self._room.raw.create_table(request)).row_count

    async def merge(self, table: str, rows: Rows, *, on: str | Sequence[str], evolve: bool = False) -> int:
        """Like `insert`, but a row whose key exists updates the columns that it names."""
        if not on:
            raise ValueError("on must name at least one column")
        return await self._merge(table, rows, [on] if isinstance(on, str) else on, evolve=evolve)

    async def create(self, table: str, columns: Mapping[str, str]) -> None:
        """Creates a table unless it exists. Types are Arrow's, such as `Utf8` or `FixedSizeList(384 x Float32)`."""
        typed = [v1.TableColumn(name=name, data_type=data_type) for name, data_type in columns.items()]
        request = v1.CreateTableRequest(name=self._path(table), mode=v1.CreateTableRequest.MODE_KEEP, columns=typed)
        await self._room.raw.create_table(request)

    async def create_index(
        self,
        table: str,
        column: str,
        kind: Literal["scalar", "text", "vector"] = "scalar",
        *,
        metric: Literal["l2", "cosine", "dot"] = "l2",
    ) -> str:
        """Builds or rebuilds an index, and returns its name."""
        index = v1.TableIndex(index=f"{column}_{kind}", column=column, kind=f"KIND_{kind.upper()}")
        if kind == "vector":
            index.MergeFrom(v1.TableIndex(metric=f"METRIC_{metric.upper()}"))
        request = v1.CreateTableIndexRequest(name=self._path(table), index=index, replace=True)
        return (await self._room.raw.create_table_index(request)).index.index

    async def drop_index(self, table: str, index: str) -> None:
        await self._room.raw.delete_table_index(v1.DeleteTableIndexRequest(name=self._path(table), index=index))

    async def optimize(self, table: str) -> None:
        """Removes expired versions, and completes and stores the vector indexes."""
        await self._room.raw.optimize_table(v1.OptimizeTableRequest(name=self._path(table)))

    async def describe(self, table: str) -> v1.Table:
        """Returns the columns, the indexes and the size."""
        return (await self._room.raw.get_table(v1.GetTableRequest(name=self._path(table)))).table

    async def drop(self, table: str, *, purge: bool = False) -> Deletion:
        """Moves a table with all its versions to the trash, or with `purge` erases it."""
        response = await self._room.raw.delete_table(v1.DeleteTableRequest(name=self._path(table), purge=purge))
        return deletion_of(self._room.name, "table", [response])

    async def list(self, prefix: str = "") -> AsyncGenerator[v1.Table]:
        """Lists the tables by name."""
        request = v1.ListTablesRequest(parent=self._room.path, prefix=prefix)
        async for page in pages(self._room.raw.list_tables, request):
            for table in page.tables:
                yield table

    def _path(self, table: str) -> str:
        return f"{self._room.path}/tables/{table}"

    async def _data(self, rows: Rows) -> v1.TableData | None:
        if isinstance(rows, _frames.Frame):
            format, data = "arrow", _frames.encode(rows)
        else:
            format, data = FORMAT, encode_records(rows)
        if len(data) > INLINE_BYTES:
            return v1.TableData(format=format, spool=await _spools.upload(self._room, data))
        return v1.TableData(format=format, data=data) if data else None

    async def _merge(self, table: str, rows: Rows, keys: Sequence[str], *, evolve: bool) -> int:
        if (data := await self._data(rows)) is None:
            return 0
        request = v1.MergeTableRowsRequest(name=self._path(table), rows=data, key_columns=keys, evolve=evolve)
        return (await self._room.raw.merge_table_rows(request)).row_count

    async def _search(self, table: str, format: str, search: Search) -> v1.TableData:
        request = v1.SearchTableRequest(name=self._path(table), format=format, **search)
        return (await self._room.raw.search_table(request)).rows

    async def _arrow(self, rows: v1.TableData) -> Any:
        return _frames.decode([part async for part in _spools.parts(self._room, rows)])

    async def _run(
        self, sql: str, parameters: Parameters, *, read_only: bool, format: str = FORMAT
    ) -> v1.QueryTablesResponse:
        if isinstance(parameters, str | bytes):
            raise TypeError("parameters must be a list or a mapping; put a single value into a list")
        if not isinstance(parameters, Mapping):
            parameters = {str(number): value for number, value in enumerate(parameters, start=1)}
        request = v1.QueryTablesRequest(parent=self._room.path, sql=sql, read_only=read_only, format=format)
        request.parameters.extend(encode_record(parameters).fields)
        return await self._room.raw.query_tables(request)
