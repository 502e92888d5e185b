"""Derives the names of rooms from an application's ids. This is a data format, which docs/applications.md defines."""

import hashlib
import logging
import re
from contextlib import suppress

from conclave.errors import FieldInvalid

ID_ANNOTATION = "id"
MAX_ID_BYTES = 512
_NAME = re.compile(r"(?:rooms/)?([a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)")
_START = re.compile(r"[a-z0-9][a-z0-9-]*|")
_MARK = "0z0"
#: Number of characters of its start that the name of an id in a group keeps.
_KEPT_OF_GROUP = 12
#: One warning is enough for a process, which may sign a token for each user.
_warned: set[str] = set()


def room_name(id: str) -> str:
    """Returns the name of the room for any id, such as `Org:42/Chat_7`. A valid name stands for itself."""
    if not isinstance(id, str) or re.search("[\ud800-\udfff]", id) or not 0 < len(id.encode()) <= MAX_ID_BYTES:
        raise FieldInvalid(f"a room's id must be a text of 1 to {MAX_ID_BYTES} bytes", field="name")
    if valid := _NAME.fullmatch(id):
        return valid[1]
    group, slash, _ = id.partition("/")
    return _hashed(group, _KEPT_OF_GROUP, 24) + _hash(id)[:24] if slash else _hashed(id, 28, 32)


def id_of(name: str, claimed: str) -> str:
    """Returns the id that a room's annotation claims, if it leads to that room. Any writer can set an annotation."""
    with suppress(FieldInvalid):
        if room_name(claimed) == name:
            return claimed
    return name


def name_prefix(prefix: str) -> str:
    if _START.fullmatch(prefix):
        check_start(prefix)
        return prefix
    if not re.fullmatch("[^/]*/", prefix):
        rule = "must be the start of a name, such as `chat-`, or of ids up to their first slash, such as `Org:42/`"
        raise FieldInvalid(f"the prefix {prefix!r} {rule}", field="prefix", rule=rule)
    return _hashed(prefix[:-1], _KEPT_OF_GROUP, 24)


def check_start(prefix: str) -> None:
    """Warns if the start of names is longer than what the names of ids in a group keep."""
    if len(prefix) > _KEPT_OF_GROUP and _MARK not in prefix and not _warned:
        _warned.add(prefix)
        logging.getLogger("conclave").warning(
            "`%s*` misses ids with a slash, whose names keep only %d characters: use `%s*`, or a group such as `%s/*`",
            prefix,
            _KEPT_OF_GROUP,
            prefix[:_KEPT_OF_GROUP],
            prefix,
        )


def is_alias(id: str) -> bool:
    """True if the text leads to the room of another id."""
    return bool(_NAME.fullmatch(id) and re.search(f"^rooms/|{_MARK}[0-9a-f]{{32,}}$", id))


def _hashed(text: str, kept: int, digits: int) -> str:
    # Only a literal start is kept, so that a token for `ada-*` does not cover `Ada.Smith`.
    return f"{_START.findall(text)[0][:kept]}{_MARK}{_hash(text)[:digits]}"


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def room_pattern(rooms: str) -> str:
    """Returns the API's form of a room's id, or of a pattern such as `Org:42/*`."""
    return f"{name_prefix(rooms[:-1])}*" if rooms.endswith("*") else rooms and room_name(rooms)
