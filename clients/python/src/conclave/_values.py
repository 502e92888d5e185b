"""Encodes values: as JSON unless they are bytes."""

import functools
import json
import math
import sys
from collections import deque
from contextlib import suppress
from dataclasses import dataclass, fields, is_dataclass
from typing import Any, TypeVar, cast

import pydantic_core
from google.protobuf.duration_pb2 import Duration
lazy from pydantic import TypeAdapter

from conclave._shapes import Shape
from conclave.errors import WrongType

T = TypeVar("T", default=Any)
R = TypeVar("R", default=Any)
JSON = "application/json"
BYTES = "application/octet-stream"
MAX_CACHED_TYPES = 256
#: The text that pydantic writes in place of a secret.
MASK = b"**********"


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
        data = pydantic_core.to_json(value, inf_nan_mode="null")
    except ValueError as error:
        raise WrongType(f"the value is neither JSON nor bytes: {error}") from None
    if b"null" in data or MASK in data:
        _refuse_losses(value, is_masked=MASK in data)
    if "pydantic.main" in sys.modules and data.count(b"{") > 1:
        _refuse_cut_subclasses(value, data)
    kind: Any = type(value)
    if hasattr(kind, "__pydantic_validator__") and _shape(kind).has_json_fields and not _reads_as(data, value):
        data = pydantic_core.to_json(value, round_trip=True)
    return data, JSON


def lacks_keys(part: Any, whole: Any) -> bool:
    """True if an object in `whole` has a key that its counterpart in `part` lacks."""
    if isinstance(part, dict) and isinstance(whole, dict):
        return any(key not in part or lacks_keys(part[key], value) for key, value in whole.items())
    if isinstance(part, list) and isinstance(whole, list) and len(part) == len(whole):
        return any(map(lacks_keys, part, whole))
    return False


def _refuse_cut_subclasses(value: object, data: bytes) -> None:
    """Pydantic writes only the fields of the class that a model declares for a member."""
    try:
        whole = pydantic_core.to_json(value, inf_nan_mode="null", serialize_as_any=True)
    except ValueError:
        return
    if whole != data and lacks_keys(_parse(data), _parse(whole)) and (name := _nested_subclass(value)):
        raise WrongType(f"a nested {name} would lose its own fields; declare it in a union, or with SerializeAsAny")


def _nested_subclass(value: object) -> str | None:
    """Names a model inside another that has more fields than its base, and is not declared by that model."""
    rest: list[tuple[Any, Any]] = [(value, None)]
    while rest:
        part, declared = rest.pop()
        if isinstance(part, (dict, list, tuple, set, frozenset, deque)):
            rest += ((element, declared) for element in (part.values() if isinstance(part, dict) else part))
        elif is_dataclass(part) or hasattr(part, "model_dump"):
            kind: Any = type(part)
            if declared is not None and kind not in declared and any(base in declared for base in kind.__mro__):
                return str(kind.__name__)
            declared = _shape(kind).classes if hasattr(kind, "__pydantic_validator__") else declared
            names = [field.name for field in fields(part)] if is_dataclass(part) else kind.model_fields
            rest += ((getattr(part, name, None), declared) for name in names)
    return None


def _reads_as(data: bytes, value: object) -> bool:
    with suppress(WrongType):
        return _decode(data, JSON, type(value)) == value
    return False


def _refuse_losses(value: object, *, is_masked: bool) -> None:
    """Looks for the parts that pydantic replaces in silence."""
    rest: list[tuple[object, Any]] = [("value", value)]
    while rest:
        name, part = rest.pop()
        if part is None or isinstance(part, (str, int)):
            continue
        if isinstance(part, float):
            if not math.isfinite(part):
                raise WrongType(f"{name!r} has {part}, which JSON cannot hold; use None or a text")
        elif isinstance(part, dict):
            rest += part.items()
        elif isinstance(part, (list, tuple, set, frozenset, deque)):
            rest += ((name, element) for element in part)
        elif is_masked and hasattr(part, "get_secret_value"):
            raise WrongType(f"{name!r} is a secret, of which only asterisks would arrive; use get_secret_value()")
        elif is_dataclass(part):
            rest += ((field.name, getattr(part, field.name)) for field in fields(part))
        elif hasattr(part, "model_dump") and (is_masked or "ser_json_inf_nan" not in part.model_config):
            rest.append((name, part.model_dump()))


def decode(data: bytes, content_type: str, kind: type[T] | None = None) -> T:
    return cast(T, _decode(data, content_type, kind))


def _decode(data: bytes, content_type: str, kind: Any) -> object:
    if kind is Payload:
        return Payload(data, content_type)
    if kind is bytes:
        return data
    media_type = content_type.partition(";")[0].strip().lower()
    is_text = media_type.startswith("text/") and not media_type.endswith("json")
    if kind is None or kind is Any:
        if media_type == BYTES:
            return data
        with suppress(ValueError, RecursionError):
            if not is_text or data.lstrip().startswith((b"{", b"[")):
                return _parse(data)
        with suppress(ValueError):
            return data.decode()
        return data
    try:
        if kind is str and not media_type.endswith("json"):
            # An entry has no media type: the libraries write its text with quotes, and the command line without.
            with suppress(ValueError):
                if not is_text and data.startswith(b'"'):
                    return _parse(data)
            return data.decode()
        return _validate(data, kind)
    except UnicodeDecodeError as error:
        raise WrongType(f"not a valid str: {error}") from None
    except pydantic_core.ValidationError as error:
        faults = (f"{'.'.join(map(str, fault['loc'])) or 'value'}: {fault['msg']}" for fault in error.errors())
        raise WrongType(f"not a valid {error.title}: {'; '.join(faults)}") from None


def _parse(data: bytes) -> object:
    try:
        return pydantic_core.from_json(data, allow_inf_nan=False)
    except ValueError:
        # JavaScript can also write half of a character, and any depth. `int` refuses NaN.
        return json.loads(data.decode(), parse_constant=int)


def _validate(data: bytes, kind: Any) -> object:
    shape, checker = _shape(kind), adapter(kind)
    readable = shape.readable(data)
    try:
        return checker.validate_json(readable, strict=True)
    except pydantic_core.ValidationError:
        # Strict checks can refuse what the type itself writes, or what its own validators have passed on.
        with suppress(ValueError):
            value = checker.validate_json(readable)
            if shape.has_early_validators or checker.dump_json(value, by_alias=True) == data:
                return value
        raise


@functools.lru_cache(MAX_CACHED_TYPES)
def _shape(kind: Any) -> Shape:
    return Shape(adapter(kind).core_schema)


@functools.lru_cache(MAX_CACHED_TYPES)
def adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def duration(seconds: float | None) -> Duration | None:
    if seconds is None:
        return None
    result = Duration()
    result.FromMicroseconds(round(seconds * 1e6))
    return result
