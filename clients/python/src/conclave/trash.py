"""Lists, restores and purges what was deleted."""

import dataclasses
from collections.abc import AsyncGenerator, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal, Protocol, TypedDict, Unpack, cast, get_args

from conclave import _status, errors, v1
from conclave._generated.raw import Raw
from conclave._names import ID_ANNOTATION, id_of, room_name
from conclave._pages import pages

TrashKind = Literal["room", "document", "file", "database", "table", "memory"]
WHOLE_PROJECT = "rooms/-"


class TrashFilter(TypedDict, total=False):
    """Selects the entries that meet all its conditions."""

    #: A room's name or id.
    room: str
    id: str
    #: Widens `id` to a range.
    last_id: str
    kind: TrashKind
    path: str
    path_prefix: str
    deleter: str
    since: datetime
    #: Stands in for a condition, without which `restore` and `purge` refuse a call.
    all: Literal[True]


#: Selects exactly the entries that one call has made. It is JSON, and empty if nothing went to the trash.
Deletion = list[TrashFilter]


@dataclass(frozen=True)
class TrashEntry:
    """Something that was deleted, and can be brought back."""

    #: The name of the deleted room, or of the room that held what was deleted.
    room: str
    #: The id from which a deleted room's name derives; otherwise that name.
    room_id: str
    #: The annotations of a deleted room; empty for the other kinds.
    annotations: dict[str, str] = dataclasses.field(hash=False)
    id: str
    kind: TrashKind
    #: A path, or the name of a database, table or memory; empty for a room.
    path: str
    #: A table's branch; empty for `main`.
    branch: str
    size_bytes: int
    deleter: str
    delete_time: datetime
    expire_time: datetime


class Trash:
    """The trash of one room, or of all rooms."""

    def __init__(self, raw: Raw, parent: str = WHOLE_PROJECT) -> None:
        self._raw = raw
        self._parent = parent

    async def list(self, **conditions: Unpack[TrashFilter]) -> AsyncGenerator[TrashEntry]:
        """Lists entries, the newest first."""
        request = v1.ListTrashRequest(parent=self._parent_of(conditions), filter=_encode(conditions))
        async for page in pages(self._raw.list_trash, request):
            for entry in page.entries:
                yield _decode(entry)

    async def restore(
        self, what: Deletion | TrashEntry | None = None, /, *, new_path: str = "", **conditions: Unpack[TrashFilter]
    ) -> int:
        """Brings back the newest selected entry of each path, or with `kind="room"` a room. Returns their number.

        It replaces nothing: it brings back what it can, and then raises the first refusal.
        """
        if not (filters := _checked(what, conditions)):
            raise errors.TrashEntryNotFound("the deletion has put nothing into the trash")
        count, refusals = 0, []
        for one in filters:
            try:
                count += await self._restore(one, new_path)
            except errors.ConclaveError as error:
                if error.is_transient:
                    raise
                refusals.append(error)
        if refusals:
            raise refusals[0]
        return count

    async def purge(self, what: Deletion | TrashEntry | None = None, /, **conditions: Unpack[TrashFilter]) -> int:
        """Erases the selected entries for good, and returns their number. Needs the scope `purge`."""
        count = 0
        for one in _checked(what, conditions):
            request = v1.PurgeTrashRequest(parent=self._parent_of(one), filter=_encode(one))
            count += (await self._raw.purge_trash(request)).purged_count
        return count

    async def _restore(self, conditions: TrashFilter, new_path: str) -> int:
        parent, encoded = self._parent_of(conditions), _encode(conditions)
        if parent == WHOLE_PROJECT:
            raise _invalid("room", "is required, because one call restores in one room")
        if conditions.get("kind") == "room":
            if new_path:
                raise _invalid("new_path", "must be absent, because a room comes back only under its own name")
            await self._raw.undelete_room(v1.UndeleteRoomRequest(name=parent, trash_id=encoded.id))
            return 1
        done = await self._raw.restore_trash(v1.RestoreTrashRequest(parent=parent, filter=encoded, new_path=new_path))
        if done.failures:
            first = done.failures[0]
            message = f"{done.failed_count} of the entries stay in the trash, such as {first.entry.path}"
            raise _status.class_of(first.reason)(f"{message}: {first.message}", path=first.entry.path)
        return done.restored_count

    def _parent_of(self, conditions: TrashFilter) -> str:
        return f"rooms/{room_name(conditions['room'])}" if "room" in conditions else self._parent


class _Response(Protocol):
    trash_id: str


def deletion_of(room: str, kind: TrashKind, responses: Iterable[_Response]) -> Deletion:
    """Describes the entries that responses name. Only adjacent ids share a range, so it holds no other deletion."""
    ranges: Deletion = []
    for id in (response.trash_id for response in responses if response.trash_id):
        if ranges and int(ranges[-1].get("last_id", ranges[-1]["id"])) + 1 == int(id):
            ranges[-1]["last_id"] = id
        else:
            ranges.append(TrashFilter(room=room, kind=kind, id=id))
    return ranges


def _checked(what: Deletion | TrashEntry | None, conditions: TrashFilter) -> list[TrashFilter]:
    """Refuses a filter that would select more than its author meant, through an empty condition."""
    if what is not None and conditions:
        raise TypeError("give either a deletion or an entry, or conditions")
    if isinstance(what, TrashEntry):
        what = [TrashFilter(room=what.room, kind=what.kind, id=what.id)]
    filters = [conditions] if what is None else what
    for one in filters:
        if not one:
            raise _invalid("filter", "needs a condition, or `all=True`")
        if empty := [name for name, value in one.items() if not value]:
            raise _invalid(empty[0], "is empty, so it would select every entry: give a value, or leave it out")
    return filters


def _encode(conditions: TrashFilter) -> v1.TrashFilter:
    if unknown := conditions.keys() - TrashFilter.__optional_keys__:
        raise TypeError(f"the trash has no condition {min(unknown)!r}")
    if (kind := conditions.get("kind")) not in (None, *get_args(TrashKind)):
        raise _invalid("kind", f"must be one of {', '.join(get_args(TrashKind))}")
    since = conditions.get("since")
    return v1.TrashFilter(
        id=conditions.get("id"),
        last_id=conditions.get("last_id"),
        kind=kind and f"TRASH_KIND_{kind.upper()}",
        path=conditions.get("path"),
        path_prefix=conditions.get("path_prefix"),
        deleter=conditions.get("deleter"),
        # Protobuf would take a time without a zone for UTC, and not for local time.
        since_time=since and since.astimezone(UTC),
    )


def _decode(entry: v1.TrashEntry) -> TrashEntry:
    return TrashEntry(
        room=room_name(entry.room),
        room_id=id_of(room_name(entry.room), entry.annotations.get(ID_ANNOTATION, "")),
        annotations=dict(entry.annotations),
        id=entry.id,
        kind=cast(TrashKind, v1.TrashKind.Name(entry.kind).removeprefix("TRASH_KIND_").lower()),
        path=entry.path,
        branch=entry.branch,
        size_bytes=entry.size_bytes,
        deleter=entry.deleter,
        delete_time=entry.delete_time.ToDatetime(UTC),
        expire_time=entry.expire_time.ToDatetime(UTC),
    )


def _invalid(field: str, rule: str) -> errors.FieldInvalid:
    return errors.FieldInvalid(f"`{field}` {rule}", field=field, rule=rule)
