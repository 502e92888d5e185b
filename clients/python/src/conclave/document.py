"""Keeps a pycrdt document in step with a document of a room."""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from typing import Any, Self

from conclave import _tasks, errors, v1
from conclave._connection import MAX_PAUSE_SECONDS

try:
    import pycrdt
except ImportError as error:
    raise ImportError("live documents need pycrdt: install conclave-client[documents]") from error

lazy from conclave.room import Room

MAX_MERGED_BYTES = 512 << 10
MAX_MERGED_UPDATES = 256
#: Time in which the stream reports a renaming that a push has run into.
RENAME_SECONDS = 5.0


class Document:
    """A live copy. Edits of `doc` are sent in the background, and wait in memory during an outage."""

    def __init__(self, room: Room, request: v1.OpenDocumentRequest) -> None:
        self.doc: pycrdt.Doc[Any] = pycrdt.Doc()
        self._room = room
        self._request = request
        self._unsent: deque[bytes] = deque()
        self._edit_count = self._saved_count = self._change_count = 0
        self._is_live = self._is_applying = False
        self._error: Exception | None = None
        self._changed = asyncio.Event()
        self._observer: pycrdt.Subscription | None = self.doc.observe(self._record)
        self._tasks = [asyncio.create_task(self._guard(job)) for job in (self._receive, self._send)]
        room._connection.closers.add(self.close)

    @classmethod
    async def open(cls, room: Room, path: str, *, create: bool) -> Self:
        document = cls(room, v1.OpenDocumentRequest(name=f"{room.path}/documents/{path}", create=create))
        try:
            await document._until(lambda: document._is_live)
        except BaseException:
            await document.close()
            raise
        return document

    async def saved(self) -> None:
        """Waits until the edits so far are on a majority of disks. Raises the error if the room refused one."""
        count = self._edit_count
        await self._until(lambda: self._saved_count >= count)

    async def changes(self) -> AsyncGenerator[None]:
        """Yields now, and whenever `doc` has changed since."""
        seen = -1

        def has_changed() -> bool:
            return self._change_count > seen

        while True:
            await self._until(has_changed)
            seen = self._change_count
            yield

    async def close(self) -> None:
        """Saves the edits, and stops following the document."""
        connection = self._room._connection
        try:
            await asyncio.wait_for(self.saved(), connection.retry_for + MAX_PAUSE_SECONDS)
        except TimeoutError:
            raise errors.OutcomeUnknown(f"the last edits of {self._request.name} are not confirmed") from None
        finally:
            connection.closers.discard(self.close)
            if self._observer:
                self.doc.unobserve(self._observer)
                self._observer = None
            self._fail(errors.Closed("the document is closed"))
            await _tasks.cancel(*self._tasks)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _record(self, event: pycrdt.TransactionEvent) -> None:
        if not self._is_applying:
            self._unsent.append(event.update)
            self._edit_count += 1
        self._change_count += 1
        self._changed.set()

    async def _receive(self) -> None:
        parts: list[bytes] = []
        stream = self._room._connection.follow("DocumentService.OpenDocument", self._request, v1.OpenDocumentResponse)
        async with aclosing(stream):
            async for response in stream:
                for event in response.event_batch.events:
                    if event.HasField("document_update"):
                        parts[event.document_update.part :] = [event.document_update.update]
                        if not event.document_update.more:
                            self._apply(b"".join(parts))
                            parts.clear()
                    elif event.document_change.new_document:
                        self._request.name = f"{self._room.path}/documents/{event.document_change.new_document}"
                if response.HasField("live"):
                    # With it, the cluster can tell if this copy belongs to a deleted room of the same name.
                    self._request.state_vector = response.live.state_vector
                    self._is_live = True
                self._changed.set()

    def _apply(self, update: bytes) -> None:
        self._is_applying = True
        try:
            self.doc.apply_update(update)
        finally:
            self._is_applying = False

    async def _send(self) -> None:
        while True:
            await self._until(lambda: bool(self._unsent))
            updates = [self._unsent.popleft()]
            size = len(updates[0])
            while self._unsent and len(updates) < MAX_MERGED_UPDATES:
                size += len(self._unsent[0])
                if size > MAX_MERGED_BYTES:
                    break
                updates.append(self._unsent.popleft())
            merged = pycrdt.merge_updates(*updates)
            while not await self._push(merged):
                await asyncio.sleep(MAX_PAUSE_SECONDS)
            self._saved_count += len(updates)
            self._changed.set()

    async def _push(self, update: bytes) -> bool:
        """Returns false if the update must be sent again, which is harmless in Yjs."""
        name = self._request.name
        try:
            await self._room.raw.push_update(v1.PushUpdateRequest(name=name, update=update, create=False))
        except errors.DocumentNotFound:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._until(lambda: self._request.name != name), RENAME_SECONDS)
                return await self._push(update)
            raise
        except errors.ConclaveError as error:
            if error.is_transient or isinstance(error, errors.OutcomeUnknown):
                return False
            raise
        return True

    async def _guard(self, job: Callable[[], Awaitable[None]]) -> None:
        try:
            await job()
        except Exception as error:  # noqa: BLE001 - `saved` and `changes` raise it
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        self._error = self._error or error
        self._changed.set()

    async def _until(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            if self._error:
                raise self._error
            self._changed.clear()
            await self._changed.wait()
