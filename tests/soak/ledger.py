"""Records when values were written and deleted, and compares a read with that record."""

import hashlib
import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

LABEL_CHARACTERS = 40


@dataclass(frozen=True)
class Period:
    """The monotonic times between which a read, or a backup, took its snapshot."""

    start: float
    end: float


@dataclass
class Record:
    """The times of one value. An infinite time stands for an event that did not happen, or has an unknown outcome."""

    label: str
    write_acknowledged: float = math.inf
    deletion_begun: float = math.inf
    deletion_acknowledged: float = math.inf

    def is_required(self, period: Period) -> bool:
        return self.write_acknowledged < period.start and period.end < self.deletion_begun


class Ledger:
    """All values of one feature in one project. Each value is unique, and is written once."""

    def __init__(self) -> None:
        self._records: dict[bytes, Record] = {}

    def add(self, value: str) -> Record:
        """Notes a value before its write is sent."""
        record = self._records[_digest(value)] = Record(value[:LABEL_CHARACTERS])
        return record

    def check(self, found: Iterable[str], period: Period) -> int:
        """Fails if the found values contradict the record. Returns the number of values that had to be there."""
        problems = []
        counts: Counter[bytes] = Counter()
        for value in found:
            digest = _digest(value)
            counts[digest] += 1
            if digest not in self._records:
                problems.append(f"{value[:LABEL_CHARACTERS]!r} is damaged or foreign")
        required = 0
        for digest, record in self._records.items():
            count = counts.get(digest, 0)
            required += record.is_required(period)
            if count == 0 and record.is_required(period):
                problems.append(f"{record.label!r} is lost")
            if count > 0 and record.deletion_acknowledged < period.start:
                problems.append(f"{record.label!r} is back after its deletion")
            if count > 1:
                problems.append(f"{record.label!r} exists {count} times")
        assert not problems, f"{len(problems)} wrong values: {'; '.join(problems[:5])}"
        return required


def _digest(value: str) -> bytes:
    return hashlib.sha256(value.encode()).digest()
