"""Stores the exception of a step as JSON, and makes it again. This never imports a module or runs a constructor."""

import json
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from conclave import errors, v1
from conclave._status import shorten
from conclave._values import JSON, decode

#: Limit of the message, and of each argument and attribute.
MAX_PART_BYTES = 4 << 10
MAX_FAILURE_BYTES = 128 << 10
_PYDANTIC_CORE = "pydantic_core._pydantic_core"


class _Worded:
    """Gives an exception its message, if that came from a part that JSON cannot hold."""

    _stored_message: str

    def __str__(self) -> str:
        return self._stored_message


def describe(error: Exception) -> v1.JobValue:
    description = _describe(error)
    if len(text := json.dumps(description)) > MAX_FAILURE_BYTES:
        text = json.dumps({key: description[key] for key in ("type", "module", "message")})
    return v1.JobValue(data=text.encode(), content_type=JSON)


def describe_cancellation(seconds: float) -> v1.JobValue:
    """Describes a step that its handler has cancelled after this time, as by a timeout."""
    description = {"type": "CancelledError", "message": "the handler has cancelled the step", "after": seconds}
    return v1.JobValue(data=json.dumps(description).encode(), content_type=JSON)


def cancelled_after(value: v1.JobValue) -> float | None:
    description = decode(value.data, value.content_type)
    seconds = description.get("after") if isinstance(description, dict) else None
    return seconds if isinstance(seconds, float) else None


def rebuild(step: str, value: v1.JobValue) -> Exception:
    description = decode(value.data, value.content_type)
    return _rebuild(step, description if isinstance(description, dict) else {"message": str(description)})


def causes(error: BaseException) -> list[BaseException]:
    """Returns an exception with its explicit causes and the members of its groups.

    `__context__` is left out: a handler has moved past the exception in whose `except` block it goes on.
    """
    found = [error]
    for each in found:
        nearest = [each.__cause__, *(each.exceptions if isinstance(each, BaseExceptionGroup) else ())]
        found += [cause for cause in nearest if cause is not None and not any(cause is seen for seen in found)]
    return found


def is_among(failure: BaseException, found: list[BaseException]) -> bool:
    # `except*` raises the members of a group in a new one.
    members = failure.exceptions if isinstance(failure, BaseExceptionGroup) else ()
    return any(failure is each for each in found) or any(is_among(member, found) for member in members)


def _describe(error: BaseException) -> dict[str, Any]:
    kind = type(error)
    description: dict[str, Any] = {"type": kind.__qualname__, "module": kind.__module__}
    description["message"] = shorten(_message(error) or "", MAX_PART_BYTES)
    description["attributes"] = {name: value for name, value in vars(error).items() if _is_plain(value)}
    if isinstance(error, BaseExceptionGroup):
        description |= {"message": error.message, "members": [_describe(member) for member in error.exceptions]}
    elif (kind.__module__, kind.__name__) == (_PYDANTIC_CORE, "ValidationError"):
        invalid: Any = error
        problems = [[each["type"], each["msg"], list(each["loc"])] for each in invalid.errors()]
        description |= {"title": invalid.title, "problems": problems}
    elif all(map(_is_plain, error.args)):
        description["args"] = error.args
    return description


def _rebuild(step: str, description: dict[str, Any]) -> Exception:
    name, message = str(description.get("type", "")), str(description.get("message", ""))
    kinds = [
        kind
        for kind in _classes(Exception)
        if (kind.__module__, kind.__qualname__) == (description.get("module"), name)
    ]
    # Only the constructor of a class in native code can tell whether it takes the arguments.
    with suppress(Exception):
        if "members" in description:
            members = [_rebuild(step, member) for member in description["members"]]
            return _make(kinds[-1], [message, members], description)
        if kinds[-1].__module__ == _PYDANTIC_CORE and kinds[-1].__name__ == "ValidationError":
            return _make_validation_error(description)
        arguments = description.get("args", [message])
        error = _make(kinds[-1], arguments, description)
        if _message(error) != message:
            worded = type(kinds[-1].__name__, (_Worded, kinds[-1]), {"_stored_message": message})
            error = _make(worded, arguments, description)
        return error
    return errors.StepFailed(
        f"the step {step!r} has failed before, with a class that cannot be made again: {name}: {message}", type=name
    )


def _make(kind: Any, arguments: list[Any], description: dict[str, Any]) -> Exception:
    error: Exception = kind.__new__(kind, *arguments)
    native = next(base for base in kind.__mro__ if base.__module__ == "builtins" and issubclass(base, Exception))
    with suppress(TypeError):
        native.__init__(error, *arguments)
    vars(error).update(description.get("attributes", {}))
    return error


def _make_validation_error(description: dict[str, Any]) -> Exception:
    """Makes pydantic's error, without the invalid inputs. Handlers often catch it around a model's answer."""
    core = sys.modules[_PYDANTIC_CORE]
    problems = [
        {"type": core.PydanticCustomError(kind, message), "loc": tuple(place), "input": None}
        for kind, message, place in description.get("problems", [])
    ]
    error: Exception = core.ValidationError.from_exception_data(description.get("title", ""), problems)
    return error


def _classes(base: type[Exception]) -> Iterator[type[Exception]]:
    yield base
    for kind in base.__subclasses__():
        yield from _classes(kind)


def _message(error: BaseException) -> str | None:
    with suppress(Exception):
        return str(error)
    return None


def _is_plain(value: object) -> bool:
    with suppress(Exception):
        text = json.dumps(value, allow_nan=False)
        return len(text) <= MAX_PART_BYTES and bool(json.loads(text) == value)
    return False
