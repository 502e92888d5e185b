"""Stores a channel's value as pieces of its earlier versions, plus the bytes that are new. Does no I/O.

A whole value is the record `[TYPE, BYTES]`. Any other is `["pieces", BYTES, TYPE, PIECES]`, where each piece is a range
of the BYTES of one version. A reader thus needs no chain of records, and an earlier release refuses the unknown type.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

#: A smaller value is not worth the reads of its earlier version.
MIN_VALUE_BYTES = 4 << 10
MIN_PIECE_BYTES = 256
MAX_PIECES = 256
#: Each miss scans the value.
MAX_MISSES = 64
#: About so many versions of a similar size are copied into one. Reads and copies then grow with a logarithm.
FAN_IN = 8

Record = Sequence[Any]


class Piece(NamedTuple):
    version: str
    start: int
    size: int


def sources(record: Record | None) -> set[str]:
    """Returns the versions whose bytes a record needs."""
    return {version for version, _, _ in record[3]} if record and len(record) > 2 else set()


def join(record: Record, stored: Mapping[str, bytes]) -> tuple[str, bytes]:
    if len(record) == 2:
        return record[0], record[1]
    return record[2], b"".join(stored[version][start : start + size] for version, start, size in record[3])


def pieces_of(version: str, record: Record) -> list[Piece]:
    return [Piece(*piece) for piece in record[3]] if len(record) > 2 else [Piece(version, 0, len(record[1]))]


def share(version: str, value: tuple[str, bytes], earlier: list[Piece], stored: Mapping[str, bytes]) -> Record:
    kind, data = value
    found = _without_small_sources(_find(data, earlier, stored), len(data))
    pieces: list[Piece] = []
    own = bytearray()
    position = 0
    for offset, piece in [*found, (len(data), Piece(version, 0, 0))]:
        _append(pieces, Piece(version, len(own), offset - position))
        _append(pieces, piece)
        own += data[position:offset]
        position = offset + piece.size
    return ["pieces", bytes(own), kind, list(map(list, pieces))] if found and len(pieces) <= MAX_PIECES else value


def _find(data: bytes, earlier: list[Piece], stored: Mapping[str, bytes]) -> list[tuple[int, Piece]]:
    """Returns the pieces that occur in `data`, in order and with their offsets. A changed piece is tried in halves."""
    found = []
    rest = earlier[::-1]
    position = misses = 0
    while rest and misses < MAX_MISSES:
        version, start, size = piece = rest.pop()
        if size < MIN_PIECE_BYTES:
            continue
        if (offset := data.find(stored[version][start : start + size], position)) >= 0:
            found.append((offset, piece))
            position = offset + size
        else:
            misses += 1
            rest += [Piece(version, start + size // 2, size - size // 2), Piece(version, start, size // 2)]
    return found


def _without_small_sources(found: list[tuple[int, Piece]], total: int) -> list[tuple[int, Piece]]:
    sizes: Counter[str] = Counter()
    for _, piece in found:
        sizes[piece.version] += piece.size
    kept: set[str] = set()
    for version, size in sizes.most_common():
        if size * FAN_IN <= total and len(sizes) - len(kept) >= FAN_IN:
            break
        kept.add(version)
        total -= size
    return [(offset, piece) for offset, piece in found if piece.version in kept]


def _append(pieces: list[Piece], piece: Piece) -> None:
    if pieces and (last := pieces[-1]).version == piece.version and last.start + last.size == piece.start:
        pieces[-1] = last._replace(size=last.size + piece.size)
    elif piece.size:
        pieces.append(piece)
