"""Lists and follows the rooms that a token covers."""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping
from contextlib import aclosing
from typing import Any, Literal, TypedDict, get_args

from conclave import errors, v1
from conclave._generated.raw import Raw
from conclave._names import ID_ANNOTATION, check_start, id_of, name_prefix
from conclave._pages import MAX_PAGE_SIZE, pages

Order = Literal["id", "name", "activity"]


class ListingOptions(TypedDict, total=False):
    """Options of a list of rooms."""

    #: `activity` puts the room with the latest change first. Default: any order in a list, and `name` in a watch.
    order: Order
    #: Annotations that a room must all have; `None` stands for any value.
    annotations: Mapping[str, str | None]
    #: Gets the name of each shard that is down. Without it, such a shard fails a list, and delays a watch.
    on_unreachable: Callable[[str], object] | None


def room_id(room: v1.Room) -> str:
    """Returns the id from which the name of a listed room derives, or else that name."""
    return id_of(room.name.removeprefix("rooms/"), room.annotations.get(ID_ANNOTATION, ""))


async def list_rooms(raw: Raw, prefix: str, options: ListingOptions) -> AsyncGenerator[v1.Room]:
    reported: set[str] = set()
    async for page in pages(raw.list_rooms, v1.ListRoomsRequest(**_fields(prefix, options))):
        _report_unreachable([shard for shard in page.unreachable if shard not in reported], options)
        reported.update(page.unreachable)
        for room in page.rooms:
            yield room


async def watch_rooms(raw: Raw, prefix: str, limit: int, options: ListingOptions) -> AsyncGenerator[list[v1.Room]]:
    if not 1 <= limit <= MAX_PAGE_SIZE:
        raise errors.FieldInvalid(f"`limit` must be from 1 to {MAX_PAGE_SIZE}", field="limit")
    seen = None
    async with aclosing(raw.watch_rooms(v1.WatchRoomsRequest(page_size=limit, **_fields(prefix, options)))) as stream:
        async for page in stream:
            _report_unreachable(page.unreachable, options)
            # An idle or resumed stream repeats its answer.
            if (rooms := [*page.rooms]) != seen:
                yield [*rooms]
            seen = rooms


def _fields(prefix: str, options: ListingOptions) -> dict[str, Any]:
    if unknown := options.keys() - ListingOptions.__optional_keys__:
        raise TypeError(f"a list of rooms has no argument {min(unknown)!r}")
    if (order := options.get("order")) not in (None, *get_args(Order)):
        raise errors.FieldInvalid("`order` must be id, name or activity", field="order")
    prefix = name_prefix(prefix.removesuffix("*")) if prefix.endswith(("/", "/*")) else prefix
    check_start(prefix)
    annotations = options.get("annotations", {}).items()
    return {
        "name_prefix": prefix,
        "order": order and f"ROOM_ORDER_{order.upper()}",
        "annotations": [key if value is None else f"{key}={value}" for key, value in annotations],
        "return_partial_success": options.get("on_unreachable") is not None,
    }


def _report_unreachable(shards: Iterable[str], options: ListingOptions) -> None:
    if report := options.get("on_unreachable"):
        for shard in shards:
            report(shard)
