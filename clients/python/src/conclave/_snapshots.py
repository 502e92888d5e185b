"""Makes the dictionaries that a watch yields, at a cost that follows the changes and not the entries.

Each dictionary is in key order, belongs to the program, and never changes while the program can see it. Copying and
sorting a large one for each commit would take milliseconds, so:

- A dictionary that the program has dropped unchanged is brought up to date, and yielded again.
- A new key is stored at the end, and the keys are sorted only for a program that asks for their order.

A mapping of our own would be simpler, but `json.dumps` and many libraries take only a `dict`.
"""

import sys
from collections import deque
from collections.abc import Callable
from enum import Enum
from typing import Any, Literal

#: Up to this size, a plain copy costs less than receiving the change.
MAX_PLAIN_ENTRIES = 256
#: A dictionary is reused after this many turns, so a program may keep the present and the previous one for free.
REUSE_TURNS = 3
#: All keys are sorted once one in this many is out of place.
ENTRIES_PER_MISPLACED_KEY = 16


class _Absent(Enum):
    DELETED = 0


type _Changes[T] = list[tuple[str, T | Literal[_Absent.DELETED]]]


class Snapshots[T]:
    """The present values of a watch. The first values must be in key order."""

    def __init__(self, values: dict[str, T]) -> None:
        self._begin(values)

    def _begin(self, values: dict[str, T]) -> None:
        self._values = values
        self._greatest = next(reversed(values), "")
        self._misplaced = 0
        self._changes: _Changes[T] = []
        self._taken: deque[tuple[_Snapshot[T], _Changes[T]]] = deque()

    def put(self, key: str, value: T) -> None:
        if key > self._greatest:
            self._greatest = key
        elif key not in self._values:
            self._misplaced += 1
        self._values[key] = value
        self._changes.append((key, value))

    def delete(self, key: str) -> None:
        self._values.pop(key, None)
        self._changes.append((key, _Absent.DELETED))

    def take(self) -> dict[str, T]:
        """Returns the present values."""
        is_small = len(self._values) <= MAX_PLAIN_ENTRIES
        if self._misplaced > (0 if is_small else len(self._values) // ENTRIES_PER_MISPLACED_KEY):
            self._begin(_sorted(self._values))
        if is_small:
            self._begin(self._values)
            return dict(self._values)
        for _, missed in self._taken:
            missed.extend(self._changes)
        self._changes = []
        snapshot = self._reuse_oldest() or _Snapshot(self._values)
        snapshot.is_sorted, snapshot.sorted_copy = not self._misplaced, None
        self._taken.append((snapshot, []))
        return snapshot

    def _reuse_oldest(self) -> _Snapshot[T] | None:
        if len(self._taken) < REUSE_TURNS:
            return None
        snapshot, missed = self._taken.popleft()
        # The count of a local variable depends on the interpreter. Views and iterators are references too.
        unshared = _Snapshot[T]()
        if snapshot.is_changed or sys.getrefcount(snapshot) > sys.getrefcount(unshared):
            return None
        for key, value in missed:
            if value is _Absent.DELETED:
                dict.pop(snapshot, key, None)
            else:
                dict.__setitem__(snapshot, key, value)
        return snapshot


def _sorted[T](values: dict[str, T]) -> dict[str, T]:
    return {key: values[key] for key in sorted(dict.keys(values))}


def _reading(method: Callable[..., Any]) -> Any:
    def read(self: _Snapshot[Any], /, *args: Any) -> Any:
        return method(self.in_order(), *args)

    return read


def _writing(method: Callable[..., Any]) -> Any:
    def write(self: _Snapshot[Any], /, *args: Any, **kwargs: Any) -> Any:
        if (ordered := self.in_order()) is not self:
            dict.clear(self)
            dict.update(self, ordered)
        self.is_sorted, self.sorted_copy, self.is_changed = True, None, True
        return method(self, *args, **kwargs)

    return write


class _Snapshot[T](dict[str, T]):
    """Holds all its entries like any `dict`, but perhaps in another order than it shows."""

    is_sorted = True
    is_changed = False
    #: Reading sorts a copy, because other threads may be reading too.
    sorted_copy: dict[str, T] | None = None

    __iter__ = _reading(dict.__iter__)
    __reversed__ = _reading(dict.__reversed__)
    __repr__ = _reading(dict.__repr__)
    keys = _reading(dict.keys)
    values = _reading(dict.values)
    items = _reading(dict.items)

    __setitem__ = _writing(dict.__setitem__)
    __delitem__ = _writing(dict.__delitem__)
    __ior__ = _writing(dict.__ior__)
    clear = _writing(dict.clear)
    pop = _writing(dict.pop)
    popitem = _writing(dict.popitem)
    setdefault = _writing(dict.setdefault)
    update = _writing(dict.update)

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)

    def in_order(self) -> dict[str, T]:
        if self.is_sorted:
            return self
        self.sorted_copy = self.sorted_copy or _sorted(self)
        return self.sorted_copy
