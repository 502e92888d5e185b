"""Converts between Python's values and those of tables."""

import struct
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID

from conclave import v1

#: A list of this many floating-point numbers is converted as a whole, without a Python object for each message.
MIN_VECTOR_LENGTH = 8
#: Each such number is encoded as the same prefix and its own bytes.
ENCODED_ZERO = v1.TableList(values=[v1.TableValue(real=0.0)]).SerializeToString()
REAL_BYTES = 8
PREFIX_BYTES = len(ENCODED_ZERO) - REAL_BYTES


def encode_record(row: Mapping[str, Any]) -> v1.TableRecord:
    record = v1.TableRecord()
    _fill_record(record, row)
    return record


def encode_records(rows: Iterable[Mapping[str, Any]]) -> bytes:
    encoded = bytearray()
    for row in rows:
        # Encoded messages can be joined, and one for each row keeps only that row's numbers in memory as messages.
        one = v1.TableRecords()
        _fill_record(one.records.add(), row)
        encoded += one.SerializeToString()
    return bytes(encoded)


def decode_record(record: v1.TableRecord) -> dict[str, Any]:
    return {field.name: _decode(field.value) for field in record.fields}


def decode_records(data: bytes) -> list[dict[str, Any]]:
    return [decode_record(record) for record in v1.TableRecords.FromString(data).records]


def _fill_record(record: v1.TableRecord, row: Mapping[str, Any]) -> None:
    record.SetInParent()
    for name, value in row.items():
        _fill(record.fields.add(name=name).value, value)


def _fill(target: v1.TableValue, value: Any) -> None:
    """Writes in place, because a message that is passed to another one is copied."""
    match value:
        case None:
            target.SetInParent()
        case bool():
            target.boolean = value
        case int():
            target.integer = value
        case float():
            target.real = value
        case str():
            target.text = value
        case Decimal():
            target.text = f"{value:f}"
        case bytes():
            target.binary = value
        case datetime():
            target.timestamp = value.isoformat()
        case date():
            target.date = value.isoformat()
        case UUID():
            target.uuid = value.hex
        case list() | tuple() if len(value) >= MIN_VECTOR_LENGTH and set(map(type, value)) == {float}:
            target.list.MergeFromString(_encode_vector(value))
        case list() | tuple():
            target.list.SetInParent()
            for item in value:
                _fill(target.list.values.add(), item)
        case Mapping():
            _fill_record(target.record, value)
        # NumPy's numbers and arrays, as embedding models return them.
        case _ if getattr(getattr(value, "dtype", None), "kind", None) in ("b", "i", "u", "f"):
            _fill(target, value.tolist())
        case _:
            name = type(value).__name__
            raise TypeError(f"a table cannot hold {name}; convert it to a number, text, a list or a mapping")


def _encode_vector(numbers: Sequence[float]) -> bytes:
    packed = struct.pack(f"<{len(numbers)}d", *numbers)
    encoded = bytearray(ENCODED_ZERO * len(numbers))
    for byte in range(REAL_BYTES):
        encoded[PREFIX_BYTES + byte :: len(ENCODED_ZERO)] = packed[byte::REAL_BYTES]
    return bytes(encoded)


def _decode_vector(items: v1.TableList) -> list[float] | None:
    """Returns `None` unless the list is long and has only floating-point numbers."""
    count, step = len(items.values), len(ENCODED_ZERO)
    if count < MIN_VECTOR_LENGTH or not items.values[0].HasField("real"):
        return None
    encoded = items.SerializeToString()
    if any(encoded[byte::step] != ENCODED_ZERO[byte : byte + 1] * count for byte in range(PREFIX_BYTES)):
        return None
    packed = bytearray(REAL_BYTES * count)
    for byte in range(REAL_BYTES):
        packed[byte::REAL_BYTES] = encoded[PREFIX_BYTES + byte :: step]
    return list(struct.unpack(f"<{count}d", packed))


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
                return _decode_vector(value.list) or [_decode(item) for item in value.list.values]
            case "record":
                return decode_record(value.record)
    return getattr(value, kind) if kind else None
