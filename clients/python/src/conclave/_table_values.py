"""Converts between Python's values and those of tables."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID

from conclave import v1


def encode_record(row: Mapping[str, Any]) -> v1.TableRecord:
    return v1.TableRecord(fields=[v1.TableField(name=name, value=_encode(value)) for name, value in row.items()])


def decode_record(record: v1.TableRecord) -> dict[str, Any]:
    return {field.name: _decode(field.value) for field in record.fields}


def decode_records(data: bytes) -> list[dict[str, Any]]:
    return [decode_record(record) for record in v1.TableRecords.FromString(data).records]


def _encode(value: Any) -> v1.TableValue:
    match value:
        case None:
            return v1.TableValue()
        case bool():
            return v1.TableValue(boolean=value)
        case int():
            return v1.TableValue(integer=value)
        case float():
            return v1.TableValue(real=value)
        case str():
            return v1.TableValue(text=value)
        case Decimal():
            return v1.TableValue(text=f"{value:f}")
        case bytes():
            return v1.TableValue(binary=value)
        case datetime():
            return v1.TableValue(timestamp=value.isoformat())
        case date():
            return v1.TableValue(date=value.isoformat())
        case UUID():
            return v1.TableValue(uuid=value.hex)
        case list() | tuple():
            return v1.TableValue(list=v1.TableList(values=map(_encode, value)))
        case Mapping():
            return v1.TableValue(record=encode_record(value))
    # NumPy's numbers and arrays, as embedding models return them.
    if getattr(getattr(value, "dtype", None), "kind", None) in ("b", "i", "u", "f"):
        return _encode(value.tolist())
    raise TypeError(f"a table cannot hold {type(value).__name__}; convert it to a number, text, a list or a mapping")


def _decode(value: v1.TableValue) -> Any:
    kind = value.WhichOneof("kind")
    # A value that Python cannot hold, such as a date after the year 9999, stays text.
    with suppress(ValueError):
        match kind:
            case "timestamp":
                return datetime.fromisoformat(value.timestamp)
            case "date":
                return date.fromisoformat(value.date)
            case "uuid":
                return UUID(value.uuid)
            case "list":
                return [_decode(item) for item in value.list.values]
            case "record":
                return decode_record(value.record)
    return getattr(value, kind) if kind else None
