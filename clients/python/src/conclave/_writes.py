"""Builds the requests that single calls and transactions share."""

from collections.abc import Mapping
from typing import Protocol, TypedDict, cast

from conclave import _tracing, errors, v1
from conclave._values import JSON, duration, encode

TEXT = "text/plain"
#: The header that marks an entry whose value is not JSON.
CONTENT_TYPE = "content-type"


class ItemOptions(TypedDict, total=False):
    """Options of a queue item. Times are seconds."""

    #: 0 (the default) to 9 (delivered first).
    priority: int
    delay: float
    ttl: float
    #: Items of one group are delivered one at a time, in order.
    group: str
    headers: Mapping[str, str]
    #: Time for which the result is kept after the job's end. `submit` and `spawn` have a default of one day.
    keep_result: float


class SendOptions(ItemOptions, total=False):
    """Options of an item that is not a child."""

    #: The queue skips an item whose id it has seen within its deduplication window.
    message_id: str


class Attempt(Protocol):
    """A running job."""

    @property
    def id(self) -> str: ...

    @property
    def attempt(self) -> int: ...


def fence(job: Attempt | None) -> v1.JobAttempt | None:
    return None if job is None else v1.JobAttempt(job=job.id, attempt=job.attempt)


def item(value: object, options: SendOptions | ItemOptions) -> v1.NewItem:
    if unknown := options.keys() - SendOptions.__optional_keys__:
        raise TypeError(f"send() has no argument {min(unknown)!r}")
    body, content_type = encode(value)
    return v1.NewItem(
        body=body,
        content_type=content_type,
        headers=_tracing.headers(options.get("headers")),
        priority=options.get("priority"),
        delay=duration(options.get("delay")),
        time_to_live=duration(options.get("ttl")),
        group=options.get("group"),
        message_id=cast(SendOptions, options).get("message_id"),
        keep_result=duration(options.get("keep_result")),
    )


def message(value: object, type: str, headers: Mapping[str, str] | None) -> v1.NewMessage:
    body, content_type = encode(value)
    return v1.NewMessage(type=type, body=body, content_type=content_type, headers=_tracing.headers(headers))


def entry(name: str, value: object, ttl: float | None, if_revision: int | None) -> v1.PutEntryRequest:
    data, content_type = encode(value)
    headers = None if content_type == JSON else {CONTENT_TYPE: content_type}
    condition = entry_condition(if_revision)
    return v1.PutEntryRequest(name=name, value=data, headers=headers, ttl=duration(ttl), condition=condition)


def job_value(value: object) -> v1.JobValue:
    data, content_type = encode(value)
    return v1.JobValue(data=data, content_type=content_type)


def is_json(content_type: str) -> bool:
    media_type = content_type.partition(";")[0].strip().lower()
    return media_type == JSON or media_type.endswith("+json")


def stream_data(value: object, content_type: str) -> bytes:
    if is_json(content_type):
        return encode(value)[0] + b"\n"
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise errors.WrongType(f"a stream of {content_type} takes str or bytes; for other values, use {JSON}")


def entry_condition(revision: int | None) -> v1.EntryCondition | None:
    return None if revision is None else v1.EntryCondition(revision=revision)


def file_condition(revision: int | None) -> v1.FileCondition | None:
    return None if revision is None else v1.FileCondition(revision=revision)
