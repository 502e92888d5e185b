"""Stores records of any size in a room's state.

A small record is one entry of MessagePack. A large one is a JSON manifest that names its chunks.
Invariant: chunks are written before their manifest and deleted after it, and their keys contain their record's hash.
An interrupted write therefore damages nothing.
"""

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Mapping
from typing import Any
from urllib.parse import quote

import ormsgpack

from conclave import Room, Transaction, errors
from conclave.transaction import MAX_COMMIT_WRITES

CHUNK_BYTES = 200 << 10
MAX_REQUESTS_IN_FLIGHT = 8
#: Keeps the longest key within 512 bytes.
MAX_SEGMENT_BYTES = 80


def key_of(*segments: object) -> str:
    """Returns a key that ends with `/`, so it is also the prefix of exactly the keys with more segments."""
    quoted = (quote(str(segment), safe=":|") for segment in segments)
    return "".join(f"{text}/" if len(text) <= MAX_SEGMENT_BYTES else f"#{_hash(text.encode())}/" for text in quoted)


async def each[A, R](function: Callable[[A], Awaitable[R]], arguments: Iterable[A]) -> list[R]:
    listed = list(arguments)
    results: list[R] = []
    for start in range(0, len(listed), MAX_REQUESTS_IN_FLIGHT):
        results += await asyncio.gather(*map(function, listed[start : start + MAX_REQUESTS_IN_FLIGHT]))
    return results


class Records:
    def __init__(self, room: Room, prefix: str) -> None:
        self._room = room
        self._prefix = prefix

    async def get(self, key: str) -> Any:
        return await self._load(key, await self._room.state.get(self._prefix + key))

    async def get_with_revision(self, key: str) -> tuple[Any, int]:
        entry = await self._room.state.entry(self._prefix + key)
        return (await self._load(key, entry.value), entry.revision) if entry else (None, 0)

    async def scan(self, prefix: str, start: str = "", limit: int | None = None) -> AsyncGenerator[tuple[str, Any]]:
        """Yields keys and records in descending order."""
        start = start and self._prefix + start
        async for entry in self._room.state.list(self._prefix + prefix, reverse=True, start=start, limit=limit):
            key = entry.key.removeprefix(self._prefix)
            yield key, await self._load(key, entry.value)

    async def put(self, records: Mapping[str, object], unchanged: tuple[str, int] | None = None) -> None:
        """Writes records in order, in as few commits as they fit, while the key in `unchanged` has its revision."""
        tx, size = Transaction(), 0
        for key, record in records.items():
            if unchanged and not tx.conditions:
                tx.state.require(self._prefix + unchanged[0], unchanged[1])
            tx.state.put(self._prefix + key, await self._store(key, record))
            size += tx.writes[-1].ByteSize()
            if size > CHUNK_BYTES or len(tx.writes) == MAX_COMMIT_WRITES:
                await self._room.commit(tx)
                tx, size = Transaction(), 0
        await self._room.commit(tx)

    async def merge(self, key: str, change: Callable[[Any], object]) -> None:
        """Replaces a record with `change(record)`. An absent record is `None`, and takes only one round trip."""

        async def change_value(value: Any) -> Any:
            return await self._store(key, change(await self._load(key, value)))

        try:
            await self._room.state.put(self._prefix + key, await change_value(None), if_revision=0)
        except errors.ConditionFailed:
            await self._room.state.update(self._prefix + key, change_value)

    async def delete(self, prefix: str) -> None:
        await self._room.state.delete_prefix(self._prefix + prefix)
        await self._room.state.delete_prefix(f"{self._prefix}chunks/{prefix}")

    async def _store(self, key: str, record: object) -> object:
        data = ormsgpack.packb(record)
        if len(data) <= CHUNK_BYTES:
            return data
        manifest = {"sha256": _hash(data), "size": len(data)}
        chunks = self._chunks(key, manifest)
        await each(lambda start: self._room.state.put(chunks[start], data[start : start + CHUNK_BYTES]), chunks)
        return manifest

    async def _load(self, key: str, value: Any) -> Any:
        if isinstance(value, dict):
            chunks = await each(lambda chunk: self._room.state.get(chunk, bytes), self._chunks(key, value).values())
            data = b"".join(chunk or b"" for chunk in chunks)
            if _hash(data) != value["sha256"]:
                raise errors.ContentDamaged(f"chunks of {self._prefix}{key} were changed or deleted")
            value = data
        return None if value is None else ormsgpack.unpackb(value)

    def _chunks(self, key: str, manifest: Mapping[str, Any]) -> dict[int, str]:
        """Returns the keys of a record's chunks by offset."""
        folder = f"{self._prefix}chunks/{key}{manifest['sha256']}"
        return {start: f"{folder}/{start}" for start in range(0, manifest["size"], CHUNK_BYTES)}


def _hash(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
