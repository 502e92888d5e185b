"""Writes a file in parts."""

import asyncio
import hashlib
import mimetypes
from collections import deque
from collections.abc import Mapping
from contextlib import suppress

from conclave import _tasks, errors, v1
from conclave._generated.raw import Raw
from conclave._writes import file_condition
from conclave.transaction import Transaction

MAX_PUT_BYTES = 256 << 10
MAX_PARTS_IN_FLIGHT = 4


class Upload:
    """A file in the making, which readers do not see before it is finished. A small file takes one call."""

    def __init__(
        self,
        raw: Raw,
        name: str,
        *,
        size: int | None = None,
        content_type: str = "",
        metadata: Mapping[str, str] | None = None,
        if_revision: int | None = None,
    ) -> None:
        self._raw = raw
        self._name = name
        self._condition = file_condition(if_revision)
        self._request = v1.CreateUploadRequest(
            name=name,
            size_bytes=size,
            content_type=content_type or mimetypes.guess_type(name)[0],
            metadata=metadata,
            condition=self._condition,
        )
        self._upload: v1.Upload | None = None
        self._buffer = bytearray()
        self._sent_bytes = 0
        self._hash = hashlib.sha256()
        self._parts: deque[asyncio.Task[v1.UploadPartResponse]] = deque()

    async def write(self, data: bytes) -> None:
        """Appends to the content. Waits while the cluster is behind."""
        for start in range(0, len(data), MAX_PUT_BYTES):
            self._buffer += data[start : start + MAX_PUT_BYTES]
            if self._upload or len(self._buffer) > MAX_PUT_BYTES:
                upload = await self._begin()
                while len(self._buffer) >= upload.part_bytes:
                    await self._send_part(upload)

    async def finish(self) -> v1.File:
        """Creates or replaces the file."""
        is_whole = not self._request.HasField("size_bytes") or self._request.size_bytes == len(self._buffer)
        if self._upload or not is_whole:
            return (await self._raw.finish_upload(await self._flush())).file
        request = v1.PutFileRequest(
            name=self._name,
            data=bytes(self._buffer),
            content_type=self._request.content_type,
            metadata=self._request.metadata,
            condition=self._condition,
        )
        return (await self._raw.put_file(request)).file

    async def finish_in(self, tx: Transaction) -> None:
        """Sends the rest of the content. The file appears when `tx` is committed."""
        tx.writes.append(v1.CommitWrite(finish_upload=await self._flush()))

    async def abort(self) -> None:
        """Removes the parts. If that fails, the room removes them when the upload expires."""
        await _tasks.cancel(*self._parts)
        if self._upload:
            with suppress(errors.ConclaveError):
                await self._raw.delete_upload(v1.DeleteUploadRequest(name=self._name, upload=self._upload.id))

    async def _begin(self) -> v1.Upload:
        self._upload = self._upload or (await self._raw.create_upload(self._request)).upload
        return self._upload

    async def _send_part(self, upload: v1.Upload) -> None:
        if len(self._parts) >= MAX_PARTS_IN_FLIGHT:
            await self._parts.popleft()
        data = bytes(self._buffer[: upload.part_bytes])
        del self._buffer[: upload.part_bytes]
        request = v1.UploadPartRequest(name=self._name, upload=upload.id, offset=self._sent_bytes, data=data)
        self._hash.update(data)
        self._sent_bytes += len(data)
        self._parts.append(asyncio.create_task(self._raw.upload_part(request)))

    async def _flush(self) -> v1.FinishUploadRequest:
        upload = await self._begin()
        while self._buffer:
            await self._send_part(upload)
        while self._parts:
            await self._parts.popleft()
        sha256 = self._hash.hexdigest()
        return v1.FinishUploadRequest(name=self._name, upload=upload.id, size_bytes=self._sent_bytes, sha256=sha256)
