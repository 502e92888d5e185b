"""Reads and prepares the records of channels' values, whose keys end with their version."""

from conclave import errors
from conclave.langgraph import _sharing
from conclave.langgraph._records import Records, each


class Channels:
    def __init__(self, records: Records) -> None:
        self._records = records

    async def get(self, key: str) -> tuple[str, bytes] | None:
        record = await self._records.get(key)
        return _sharing.join(record, await self._read_sources(key, record)) if record else None

    async def record_for(self, key: str, value: tuple[str, bytes], earlier_key: str | None) -> _sharing.Record:
        # Later versions may refer to the bytes of a record, so it never changes.
        existing: _sharing.Record | None = await self._records.get(key)
        if existing or not earlier_key or not (earlier := await self._records.get(earlier_key)):
            return existing or value
        pieces = _sharing.pieces_of(_version(earlier_key), earlier)
        return _sharing.share(_version(key), value, pieces, await self._read_sources(earlier_key, earlier))

    async def with_sources(self, keys: set[str]) -> set[str]:
        async def sources(key: str) -> set[str]:
            return {_sibling(key, version) for version in _sharing.sources(await self._records.get(key))}

        return keys.union(*await each(sources, keys))

    async def _read_sources(self, key: str, record: _sharing.Record) -> dict[str, bytes]:
        async def read(version: str) -> tuple[str, bytes]:
            if not (source := await self._records.get(_sibling(key, version))):
                raise errors.ContentDamaged(f"{key} needs its version {version}, which was deleted")
            return version, source[1]

        return dict([(_version(key), record[1]), *await each(read, _sharing.sources(record) - {_version(key)})])


def _version(key: str) -> str:
    return key.split("/")[-2]


def _sibling(key: str, version: str) -> str:
    return f"{key.rsplit('/', 2)[0]}/{version}/"
