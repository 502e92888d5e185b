"""Carries the fields that a type lacks from a stored value to its successor. A newer program may have written them."""

from typing import Any

from pydantic_core import from_json, to_json

from conclave._values import JSON, decode, encode, lacks_keys
from conclave.errors import WrongType


def with_unknown_fields(new: bytes, stored: bytes, read: object, kind: type[Any]) -> bytes:
    """`read` is what `stored` gives as a `kind`."""
    try:
        before, known, after = from_json(stored), from_json(encode(read)[0]), from_json(new)
    except ValueError:
        return new
    if not lacks_keys(known, before):
        return new
    merged = to_json(_merge(after, before, known))
    if decode(merged, JSON, kind) != decode(new, JSON, kind):
        raise WrongType("the entry has a field under another name than its type writes; use `put` with `if_revision`")
    return merged


def _merge(new: Any, stored: Any, known: Any) -> Any:
    if not lacks_keys(known, stored) or type(new) is not type(stored):
        return new
    if isinstance(new, dict):
        unknown = {key: value for key, value in stored.items() if key not in known}
        return unknown | {key: _merge(value, stored.get(key), known.get(key)) for key, value in new.items()}
    return _merge_lists(new, stored, known)


def _merge_lists(new: list[Any], stored: list[Any], known: list[Any]) -> list[Any]:
    """An element follows its equal. A changed one is recognised only if it is the only one."""
    former: dict[bytes, list[int]] = {}
    for index in reversed(range(len(known))):
        former.setdefault(to_json(known[index]), []).append(index)
    sources = [equal.pop() if (equal := former.get(to_json(element))) else None for element in new]
    left = [index for indexes in former.values() for index in indexes]
    if None in sources and any(lacks_keys(known[index], stored[index]) for index in left):
        if len(left) != 1 or sources.count(None) != 1 or sources.index(None) != left[0]:
            raise WrongType("elements of a list have fields that their type lacks; add them, or use no type")
        sources[left[0]] = left[0]
    pairs = zip(new, sources, strict=True)
    return [element if index is None else _merge(element, stored[index], known[index]) for element, index in pairs]
