"""Encodes values: as JSON unless they are bytes."""

import functools
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

import pydantic_core
from google.protobuf.duration_pb2 import Duration
from typing_extensions import TypeVar

from conclave.errors import WrongType

if TYPE_CHECKING:
    from pydantic import TypeAdapter

T = TypeVar("T", default=Any)
JSON = "application/json"
BYTES = "application/octet-stream"
MAX_CACHED_TYPES = 256


@dataclass(frozen=True, slots=True)
class Payload:
    """Bytes with their media type. Write one to choose the media type, and ask for this type to skip decoding."""

    data: bytes
    content_type: str


def encode(value: object) -> tuple[bytes, str]:
    """Returns the bytes and their media type."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value), BYTES
    if isinstance(value, Payload):
        return value.data, value.content_type
    try:
        return pydantic_core.to_json(value, inf_nan_mode="null"), JSON
    except pydantic_core.PydanticSerializationError as error:
        raise WrongType(f"the value is neither JSON nor bytes: {error}") from None


def decode(data: bytes, content_type: str, kind: type[T] | None = None) -> T:
    return cast(T, _decode(data, content_type, kind))


def _decode(data: bytes, content_type: str, kind: Any) -> object:
    if kind is Payload:
        return Payload(data, content_type)
    if kind is bytes:
        return data
    if kind is None or kind is Any:
        if content_type != BYTES:
            with suppress(ValueError):
                return pydantic_core.from_json(data, allow_inf_nan=False)
            with suppress(ValueError):
                return data.decode()
        return data
    try:
        # The command line writes text without quotes.
        if kind is str and content_type != JSON and not data.startswith(b'"'):
            return data.decode()
        return adapter(kind).validate_json(data, strict=True)
    except UnicodeDecodeError as error:
        raise WrongType(f"not a valid str: {error}") from None
    except pydantic_core.ValidationError as error:
        faults = (f"{'.'.join(map(str, fault['loc'])) or 'value'}: {fault['msg']}" for fault in error.errors())
        raise WrongType(f"not a valid {error.title}: {'; '.join(faults)}") from None


@functools.lru_cache(MAX_CACHED_TYPES)
def adapter(kind: Any) -> "TypeAdapter[Any]":
    # Programs without typed values are spared this slow import.
    from pydantic import TypeAdapter

    return TypeAdapter(kind)


def duration(seconds: float | None) -> Duration | None:
    if seconds is None:
        return None
    result = Duration()
    result.FromMicroseconds(round(seconds * 1e6))
    return result
