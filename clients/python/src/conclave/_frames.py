"""Converts between data frames and Arrow IPC streams. Needs the extra `pandas`."""

import importlib
import sys
from typing import Any, Protocol, runtime_checkable


@runtime_checkable
class Frame(Protocol):
    """A table of pandas, Polars, PyArrow or DuckDB."""

    def __arrow_c_stream__(self, requested_schema: Any = None) -> Any: ...


def encode(frame: Any) -> bytes:
    arrow = _load("pyarrow")
    if "pandas" in sys.modules and isinstance(frame, sys.modules["pandas"].DataFrame):
        # An unnamed index of integers only numbers the rows.
        has_data = any(frame.index.names) or frame.index.dtype.kind != "i"
        frame = arrow.Table.from_pandas(frame.reset_index(drop=not has_data), preserve_index=False)
        frame = frame.replace_schema_metadata()
    table = arrow.table(frame)
    sink = arrow.BufferOutputStream()
    with arrow.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table, max_chunksize=8_192)
    return bytes(sink.getvalue())


def decode(parts: list[bytes]) -> Any:
    arrow = _load("pyarrow")
    return arrow.concat_tables(arrow.ipc.open_stream(part).read_all() for part in parts)


def to_pandas(table: Any) -> Any:
    arrow, pandas = _load("pyarrow"), _load("pandas")
    # With NumPy's types, one null would turn a column's integers into floats.
    exact = {
        column.type: pandas.ArrowDtype(column.type)
        for column in table.columns
        if arrow.types.is_integer(column.type) and column.null_count
    }
    return table.to_pandas(ignore_metadata=True, integer_object_nulls=True, types_mapper=exact.get)


def _load(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ModuleNotFoundError as error:
        raise ImportError(f"data frames need {name}: install conclave-client[pandas]") from error
