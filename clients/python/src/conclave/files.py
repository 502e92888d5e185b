"""A room's files."""

import functools
import hashlib
from collections.abc import AsyncGenerator, AsyncIterable, Iterable, Mapping, Sequence
from contextlib import aclosing
from itertools import batched
from typing import TypedDict, Unpack

from conclave import _status, _tasks, errors, v1
from conclave._pages import MAX_PAGE_SIZE, pages
from conclave._values import duration
from conclave._writes import file_condition
from conclave.transaction import MAX_COMMIT_WRITES, Transaction
from conclave.trash import Deletion, deletion_of
from conclave.upload import Upload
lazy from conclave.room import Room

MAX_READ_BYTES = 2 << 20


class WriteOptions(TypedDict, total=False):
    """Options of a file to write."""

    #: Default: guessed from the path.
    content_type: str
    metadata: Mapping[str, str]
    #: The revision that the file must have; 0 if it must be absent.
    if_revision: int
    #: Size of the content, with which a file that cannot fit is refused at once.
    size: int


class Files:
    """Bytes by path. A folder exists as long as it has a file."""

    def __init__(self, room: Room) -> None:
        self._room = room
        self._prefix = f"{room.path}/files/"

    async def write(
        self, path: str, content: bytes | str | Iterable[bytes] | AsyncIterable[bytes], **options: Unpack[WriteOptions]
    ) -> v1.File:
        """Creates or replaces a file from bytes, text, an open binary file or a stream of chunks."""
        if isinstance(content, (str, bytes, bytearray, memoryview)):
            content = content.encode() if isinstance(content, str) else bytes(content)
            options["size"] = len(content)
        elif isinstance(content, Iterable) and hasattr(content, "read"):
            content = iter(functools.partial(content.read, MAX_READ_BYTES), content.read(0))
        upload = self.upload(path, **options)
        try:
            if isinstance(content, bytes):
                await upload.write(content)
            else:
                async for chunk in _tasks.iterate(content):
                    await upload.write(chunk)
            return await upload.finish()
        except BaseException:
            await upload.abort()
            raise

    def upload(self, path: str, **options: Unpack[WriteOptions]) -> Upload:
        """Starts a file that the caller writes piece by piece, and then finishes or aborts."""
        return Upload(self._room.raw, self._prefix + path, **options)

    async def read(self, path: str, start: int = 0, end: int | None = None, *, etag: str = "") -> bytes:
        """Returns a file's content, or the bytes from `start` to before `end`."""
        return b"".join([chunk async for chunk in self.stream(path, start, end, etag=etag)])

    async def stream(
        self, path: str, start: int = 0, end: int | None = None, *, etag: str = ""
    ) -> AsyncGenerator[bytes]:
        """Yields the content of one version in chunks. Checks the hash after the last chunk of a whole file."""
        request = v1.ReadFileRequest(name=self._prefix + path, offset=start, etag=etag)
        digest = hashlib.sha256()
        while end is None or request.offset < end:
            request.length = MAX_READ_BYTES if end is None else min(MAX_READ_BYTES, end - request.offset)
            response = await self._room.raw.read_file(request)
            request.etag = response.file.etag
            if data := response.data:
                request.offset += len(data)
                digest.update(data)
                yield data
            if request.offset >= response.file.size_bytes or not data:
                is_intact = start > 0 or response.file.sha256 in ("", digest.hexdigest())
                if request.offset < response.file.size_bytes or not is_intact:
                    raise errors.ContentDamaged(f"{path!r} does not match its size or SHA-256; write it again")
                return

    async def stat(self, path: str) -> v1.File | None:
        """Describes a file, or returns `None` if it is absent."""
        try:
            return (await self._room.raw.get_file(v1.GetFileRequest(name=self._prefix + path))).file
        except errors.FileNotFound:
            return None

    async def list(self, prefix: str = "") -> AsyncGenerator[v1.File]:
        """Lists the files whose paths start with `prefix`, at any depth."""
        request = v1.ListFilesRequest(parent=self._room.path, prefix=prefix, page_size=MAX_PAGE_SIZE)
        async for page in pages(self._room.raw.list_files, request):
            for file in page.files:
                yield file

    async def folder(self, path: str = "") -> AsyncGenerator[v1.File | str]:
        """Lists the files directly in a folder, and the paths of its subfolders."""
        prefix = f"{path.rstrip('/')}/".lstrip("/")
        request = v1.ListFilesRequest(parent=self._room.path, prefix=prefix, delimiter="/", page_size=MAX_PAGE_SIZE)
        async for page in pages(self._room.raw.list_files, request):
            for folder in page.folders:
                yield folder.rstrip("/")
            for file in page.files:
                yield file

    async def move(self, path: str, new_path: str, *, overwrite: bool = False) -> v1.File:
        """Gives a file another path without copying it."""
        request = v1.MoveFileRequest(name=self._prefix + path, new_path=new_path, overwrite=overwrite)
        return (await self._room.raw.move_file(request)).file

    async def delete(self, path: str, *, if_revision: int | None = None, purge: bool = False) -> bool:
        """Moves a file to the trash, or with `purge` erases it. Returns whether it existed."""
        request = v1.DeleteFileRequest(name=self._prefix + path, condition=file_condition(if_revision), purge=purge)
        return (await self._room.raw.delete_file(request)).deleted

    async def delete_many(self, paths: Sequence[str], *, purge: bool = False) -> Deletion:
        """Moves files to the trash, up to 128 in each commit."""
        if isinstance(paths, str):
            raise TypeError("delete_many() takes a list of paths; for one file, use delete()")
        results: list[v1.WriteResult] = []
        for batch in batched(paths, MAX_COMMIT_WRITES, strict=False):
            tx = Transaction()
            for path in batch:
                tx.files.delete(path, purge=purge)
            results += (await self._room.commit(tx)).results
        return deletion_of(self._room.name, "file", results)

    async def delete_folder(self, folder: str, *, purge: bool = False) -> Deletion:
        """Moves all files below a folder to the trash."""
        if not (folder := folder.removesuffix("/")):
            raise errors.FieldInvalid("the folder's path is empty", field="folder")
        return await self.delete_many([file.path async for file in self.list(f"{folder}/")], purge=purge)

    async def watch(self, prefix: str = "", *, after: int | None = None) -> AsyncGenerator[v1.Event]:
        """Yields an event with `file_change` for each change after a revision, or from now. Raises `HistoryGap`."""
        if after is None:
            after = (await self._room.raw.describe_files(v1.DescribeFilesRequest(parent=self._room.path))).revision
        request = v1.WatchFilesRequest(parent=self._room.path, prefix=prefix, after_revision=after)
        async with aclosing(self._room.raw.watch_files(request)) as stream:
            async for response in stream:
                if response.HasField("gap"):
                    raise _status.from_gap(response.gap)
                for event in response.event_batch.events:
                    yield event

    async def url(
        self,
        path: str,
        *,
        ttl: float | None = None,
        write: bool = False,
        max_bytes: int | None = None,
        once: bool = False,
    ) -> str:
        """Returns a URL that allows GET of the file without a token, or PUT if `write` is set.

        `max_bytes` limits the upload, and `once` ends the URL with its first one.
        """
        request = v1.SignFileUrlRequest(
            name=self._prefix + path, ttl=duration(ttl), write=write, max_bytes=max_bytes, once=once
        )
        return self._room._connection.address.rstrip("/") + (await self._room.raw.sign_file_url(request)).path
