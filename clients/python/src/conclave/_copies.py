"""Copies many files for fsspec's `get` and `put`, with few calls for the small ones.

A large file is copied by itself, as fsspec does it. Local files and callbacks are used in the caller's thread, in the
order of the paths.
"""

import asyncio
import mimetypes
import os
from collections.abc import Callable, Generator, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from conclave import errors, v1
from conclave._batches import MAX_BATCH_BYTES, is_refusal
from conclave._writes import file_condition
from conclave.blocking._loop import run
from conclave.transaction import MAX_COMMIT_WRITES
from conclave.upload import MAX_PUT_BYTES
lazy from conclave.fsspec import ConclaveFileSystem

MAX_READS_IN_FLIGHT = 64
#: The options of `put` that a write in a commit can follow.
COMMIT_OPTIONS = {"mode", "content_type", "metadata"}


@dataclass(frozen=True, slots=True)
class Copy:
    source: str
    target: str
    #: Set for a small file.
    size: int | None


class Copies:
    """Stands in for the file system while fsspec's own `get` or `put` chooses the targets, and then copies."""

    def __init__(self, fs: ConclaveFileSystem) -> None:
        self._fs = fs
        self._listed: dict[str, dict[str, Any]] = {}
        self._copies: list[Copy] = []
        self._strip_protocol = fs._strip_protocol

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **_: Any) -> list[str]:
        self._listed = self._fs._expand(path, recursive, maxdepth)
        return sorted(self._listed)

    def isdir(self, path: str) -> bool:
        details = self._listed.get(path)
        return bool(details["type"] == "directory" if details else self._fs.isdir(path))

    def get_file(self, source: str, target: str, **_: Any) -> None:
        details = self._listed.get(source := self._strip_protocol(source), {})
        is_small = details.get("type") == "file" and details["size"] <= MAX_PUT_BYTES
        if details.get("type") == "directory":
            os.makedirs(target, exist_ok=True)
        else:
            self._copies.append(Copy(source, target, details["size"] if is_small else None))

    def put_file(self, source: str, target: str, **_: Any) -> None:
        is_small = os.path.isfile(source) and (size := os.path.getsize(source)) <= MAX_PUT_BYTES
        if not os.path.isdir(source):
            self._copies.append(Copy(source, self._strip_protocol(target), size if is_small else None))

    def download(self, callback: Any, options: dict[str, Any]) -> None:
        def one(copy: Copy, progress: Any) -> None:
            self._fs.get_file(copy.source, copy.target, callback=progress, **options)

        batches = _batches(self._copies, lambda copy: copy.source, MAX_READS_IN_FLIGHT, None)
        self._run(batches, (lambda _: False) if options else self._download_together, one, callback)

    def upload(self, callback: Any, options: dict[str, Any]) -> None:
        def together(batch: list[Copy]) -> bool:
            # In a transaction of fsspec, the files must not appear yet.
            return not self._fs._intrans and options.keys() <= COMMIT_OPTIONS and self._upload_together(batch, options)

        def one(copy: Copy, progress: Any) -> None:
            self._fs.put_file(copy.source, copy.target, callback=progress, **options)

        batches = _batches(self._copies, lambda copy: copy.target, MAX_COMMIT_WRITES, MAX_BATCH_BYTES)
        self._run(batches, together, one, callback)

    def _run(
        self,
        batches: Iterable[list[Copy]],
        together: Callable[[list[Copy]], bool],
        one: Callable[[Copy, Any], None],
        callback: Any,
    ) -> None:
        """If `together` refuses a batch, its files are copied one by one, so that the error names the right one."""
        callback.set_size(len(self._copies))
        for batch in batches:
            is_copied = batch[0].size is not None and together(batch)
            for copy in callback.wrap(batch):
                with callback.branched(copy.source, copy.target) as progress:
                    if is_copied:
                        progress.set_size(copy.size)
                        progress.relative_update(copy.size)
                    else:
                        one(copy, progress)

    def _download_together(self, batch: list[Copy]) -> bool:
        with self._fs._at(batch[0].source) as (room, _):
            files = room._inner.files

        async def read_all() -> list[bytes | BaseException]:
            # A file may have grown since it was listed.
            reads = (files.read(_split(copy.source)[1], 0, MAX_PUT_BYTES + 1) for copy in batch)
            return await asyncio.gather(*reads, return_exceptions=True)

        for copy, content in zip(batch, run(read_all()), strict=True):
            if isinstance(content, BaseException) and not (isinstance(content, Exception) and is_refusal(content)):
                raise content
            if not isinstance(content, bytes) or len(content) > MAX_PUT_BYTES:
                return False
            Path(copy.target).parent.mkdir(parents=True, exist_ok=True)
            Path(copy.target).write_bytes(content)
        return True

    def _upload_together(self, batch: list[Copy], options: dict[str, Any]) -> bool:
        writes = [
            v1.PutFileRequest(
                name=f"files/{_split(copy.target)[1]}",
                data=Path(copy.source).read_bytes(),
                content_type=options.get("content_type") or mimetypes.guess_type(f"/{copy.target}")[0],
                metadata=options.get("metadata"),
                condition=file_condition(0 if options.get("mode") == "create" else None),
            )
            for copy in batch
        ]
        with self._fs._at(batch[0].target) as (room, _):
            try:
                room.raw.commit(v1.CommitRequest(parent=room.path, writes=[{"put_file": put} for put in writes]))
            except errors.ConclaveError as error:
                if is_refusal(error):
                    return False
                raise
        return True


def _batches(
    copies: list[Copy], remote: Callable[[Copy], str], max_count: int, max_bytes: int | None
) -> Generator[list[Copy]]:
    """Joins consecutive small files of one room."""
    batch: list[Copy] = []
    size = 0
    for copy in copies:
        cost = (copy.size or 0) + len(remote(copy))
        if batch and (
            None in (copy.size, batch[0].size)
            or len(batch) == max_count
            or (max_bytes and size + cost > max_bytes)
            or _split(remote(copy))[0] != _split(remote(batch[0]))[0]
        ):
            yield batch
            batch, size = [], 0
        batch.append(copy)
        size += cost
    if batch:
        yield batch


def _split(path: str) -> tuple[str, str]:
    room, _, inner = path.lstrip("/").partition("/")
    return room, inner
