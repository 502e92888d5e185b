"""SQL over the tables of a room."""

from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from conclave import _spools, errors, v1
from conclave._pages import pages
from conclave._table_values import decode_record, encode_record
from conclave.database import Row

if TYPE_CHECKING:
    from conclave.room import Room

#: A sequence for `$1`, `$2` and so on, or a mapping for `$name`.
Parameters = Sequence[Any] | Mapping[str, Any]
FORMAT = "records"


class Tables:
    """Each call is one transaction. `raw` has searches, indexes, versions and branches."""

    def __init__(self, room: "Room") -> None:
        self._room = room

    async def query(self, sql: str, parameters: Parameters = ()) -> AsyncGenerator[Row, None]:
        """Yields the rows of a statement that only reads, part by part. Later writes do not affect them."""
        rows = (await self._run(sql, parameters, read_only=True)).rows
        request = v1.ReadSpoolRequest(parent=self._room.path, spool=rows.spool)
        unread = bytearray(rows.data)
        try:
            for size in rows.part_sizes:
                # The spool's chunks do not end where the parts do.
                while len(unread) < size:
                    chunk = (await self._room.raw.read_spool(request)).data
                    if not chunk:
                        raise errors.Internal("the result is shorter than its parts")
                    unread += chunk
                    request.index += 1
                for record in v1.TableRecords.FromString(bytes(unread[:size])).records:
                    yield decode_record(record)
                del unread[:size]
        finally:
            await _spools.discard(self._room, rows.spool)

    async def execute(self, sql: str, parameters: Parameters = ()) -> int:
        """Runs INSERT, UPDATE, DELETE, CREATE TABLE or DROP TABLE, and returns the number of affected rows."""
        response = await self._run(sql, parameters, read_only=False)
        await _spools.discard(self._room, response.rows.spool)
        return response.row_count

    async def insert(self, table: str, rows: Iterable[Mapping[str, Any]]) -> int:
        """Adds up to 4 MiB of rows, and returns their number. A missing table is created with their columns."""
        data = v1.TableRecords(records=map(encode_record, rows)).SerializeToString()
        if not data:
            return 0
        request = v1.CreateTableRequest(
            name=f"{self._room.path}/tables/{table}",
            mode=v1.CreateTableRequest.MODE_APPEND,
            rows=v1.TableData(format=FORMAT, data=data),
        )
        return (await self._room.raw.create_table(request)).row_count

    async def list(self, prefix: str = "") -> AsyncGenerator[v1.Table, None]:
        """Lists the tables by name."""
        request = v1.ListTablesRequest(parent=self._room.path, prefix=prefix)
        async for page in pages(self._room.raw.list_tables, request):
            for table in page.tables:
                yield table

    async def _run(self, sql: str, parameters: Parameters, *, read_only: bool) -> v1.QueryTablesResponse:
        if isinstance(parameters, str | bytes):
            raise TypeError("parameters must be a list or a mapping; put a single value into a list")
        if not isinstance(parameters, Mapping):
            parameters = {str(number): value for number, value in enumerate(parameters, start=1)}
        request = v1.QueryTablesRequest(parent=self._room.path, sql=sql, read_only=read_only, format=FORMAT)
        request.parameters.extend(encode_record(parameters).fields)
        return await self._room.raw.query_tables(request)
