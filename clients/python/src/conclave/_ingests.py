"""Ingests files and folders that are too much for one call, in several."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import batched

from conclave import errors, v1
lazy from conclave.memory import Memory
lazy from conclave.room import Room

MAX_FILES = 1_000
MAX_TEXT_BYTES = 2 << 20
#: With these errors, the server too skips a file of a folder.
UNREADABLE = (errors.FieldInvalid, errors.FileNotFound, errors.SqlLimit, errors.TooLarge)


class SplitIngest:
    """Sums up the responses of its calls in `total`."""

    def __init__(self, room: Room, memory: Memory, *, extract: bool) -> None:
        self._room = room
        self._memory = memory
        self._extract = extract
        self.total = v1.IngestMemoryResponse()

    async def add(self, path: str) -> None:
        prefix = f"{path.strip('/')}/".lstrip("/")
        sizes = {file.path: file.size_bytes async for file in self._room.files.list(prefix)}
        remembered = [source.removeprefix("files/") async for source in self._memory.sources(f"files/{prefix}")]
        if not sizes and not remembered:
            await self._send([path])
        for part in _parts(sizes):
            await self._add_members(part)
        gone = [known for known in remembered if known not in sizes and await self._is_gone(known)]
        for paths in batched(gone, MAX_FILES, strict=False):
            # `forget_source` would take a final `*` of a file's name for a pattern.
            empty = [v1.MemorySource(source=f"files/{known}", replace=True) for known in paths]
            await self._room.raw.ingest_memory(v1.IngestMemoryRequest(name=self._memory._path, sources=empty))

    async def _add_members(self, paths: list[str]) -> None:
        """Halves a part that is refused: a size says little about the text, passages and prompts of a file."""
        try:
            await self._send(paths)
        except UNREADABLE as error:
            if len(paths) == 1:
                self.total.skipped_files[paths[0]] = error.message
            elif isinstance(error, errors.TooLarge | errors.FileNotFound):
                await self._add_members(paths[: len(paths) // 2])
                await self._add_members(paths[len(paths) // 2 :])
            else:
                raise

    async def _send(self, paths: list[str]) -> None:
        request = v1.IngestMemoryRequest(name=self._memory._path, files=paths, exact_files=True, extract=self._extract)
        part = await self._room.raw.ingest_memory(request)
        part.entity_count += self.total.entity_count
        part.relationship_count += self.total.relationship_count
        part.source_count += self.total.source_count
        self.total.MergeFrom(part)

    async def _is_gone(self, path: str) -> bool:
        # A listing also leaves out the files that the token may not read.
        with suppress(errors.ScopeMissing, errors.NameInvalid):
            return await self._room.files.stat(path) is None
        return False


def _parts(sizes: dict[str, int]) -> Iterator[list[str]]:
    part: list[str] = []
    total = 0
    for path, size in sizes.items():
        if part and (len(part) == MAX_FILES or total + size > MAX_TEXT_BYTES):
            yield part
            part, total = [], 0
        part.append(path)
        total += size
    if part:
        yield part
