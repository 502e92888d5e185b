"""A room's streams: text, bytes or JSON values that readers follow while they are written."""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import AbstractAsyncContextManager, aclosing, nullcontext, suppress
from dataclasses import dataclass, replace
from typing import Any, Self

from conclave import _tasks, _writes, errors, v1
from conclave._error import hopeless
from conclave._replay.run import Run
from conclave._values import JSON, decode, duration
from conclave.jobs import Job
lazy from conclave.room import Room

MAX_APPEND_BYTES = 256 << 10
#: Readers get this in place of the exception, which may tell too much.
WRITER_FAILED = "the writer has failed"
#: Time that a failed writer takes to tell its readers.
CLOSE_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Piece:
    """Data of a stream, which ends with a whole character or value."""

    data: bytes
    #: The offset from which to go on.
    offset: int
    #: True if the stream has started anew: discard the earlier pieces.
    restarted: bool
    #: The attempt of the job that wrote last, or 0.
    attempt: int

    @property
    def text(self) -> str:
        return self.data.decode()

    @property
    def values(self) -> list[Any]:
        return [decode(line, JSON) for line in self.data.splitlines()]


class Stream:
    """A stream, which its first append creates."""

    def __init__(self, room: Room, path: str, content_type: str) -> None:
        self.path = path
        self._room = room
        self._name = f"{room.path}/streams/{path}"
        self._type = content_type

    def writer(self, job: Job[Any] | None = None, *, resume: bool = False, ttl: float | None = None) -> Writer:
        """Returns a writer for `async with`. The stream ends with `job`, or else with the block.

        Each attempt starts the stream anew, unless `resume` is set. It is deleted `ttl` seconds after its last change.
        """
        if job and job._room().name != self._room.name:
            raise errors.OtherRoom("a job fences only the streams of its own room")
        opening = v1.AppendToStreamRequest(content_type=self._type, restart=bool(job) and not resume, ttl=duration(ttl))
        return Writer(self, job, opening)

    async def append(self, value: object, *, ttl: float | None = None) -> int:
        """Appends up to 256 KiB, and returns the new end's offset."""
        data = _writes.stream_data(value, self._type)
        request = v1.AppendToStreamRequest(name=self._name, data=data, content_type=self._type, ttl=duration(ttl))
        return (await self._room.raw.append_to_stream(request)).end_offset

    async def close(self, error: str = "") -> None:
        await self._room.raw.close_stream(v1.CloseStreamRequest(name=self._name, error=error))

    async def follow(self, *, offset: int = 0, job: str = "", wait: bool = False) -> AsyncGenerator[Piece]:
        """Yields pieces until the stream is complete. Raises `StreamFailed` or `JobCancelled` after the last one.

        A missing stream raises `StreamNotFound`, unless `job` is the id of a job that may yet write it, or `wait` is set.
        """
        request = v1.FollowStreamRequest(name=self._name, offset=offset, job=job, wait=wait)
        async with aclosing(self._room.raw.follow_stream(request)) as responses:
            async for response in responses:
                for piece in (event.stream_piece for event in response.event_batch.events):
                    if piece.data or piece.restarted:
                        yield _piece(piece)
                    if piece.state == v1.StreamState.STREAM_STATE_CANCELLED:
                        raise errors.JobCancelled(f"the job that writes {self.path} was cancelled")
                    if piece.state == v1.StreamState.STREAM_STATE_FAILED:
                        raise errors.StreamFailed(f"the stream {self.path} is incomplete: {piece.error}")

    async def read(self) -> Piece:
        """Returns all that the stream has now, whether or not it has ended."""
        parts: list[bytes] = []
        request = v1.ReadStreamRequest(name=self._name)
        first = page = await self._room.raw.read_stream(request)
        while True:
            parts.append(page.piece.data)
            request.offset = page.piece.next_offset
            if not page.piece.data or request.offset >= first.stream.end_offset:
                return replace(_piece(page.piece), data=b"".join(parts))
            page = await self._room.raw.read_stream(request)
            if page.piece.restarted or page.stream.create_time != first.stream.create_time:
                return await self.read()

    async def describe(self) -> v1.Stream:
        return (await self._room.raw.read_stream(v1.ReadStreamRequest(name=self._name))).stream

    async def delete(self) -> None:
        await self._room.raw.delete_stream(v1.DeleteStreamRequest(name=self._name))


class Writer:
    """Has one request in flight, and joins what is appended meanwhile."""

    def __init__(self, stream: Stream, job: Job[Any] | None, opening: v1.AppendToStreamRequest) -> None:
        #: The stream's size in bytes, including what is not sent yet.
        self.length = 0
        self._stream = stream
        self._job = job
        self._run = job and job._run
        self._opening = opening
        self._follows_a_gap = False
        self._end: int | None = None
        self._is_open = False
        self._unsent: deque[bytes] = deque()
        self._unsent_bytes = 0
        self._sending: asyncio.Task[None] | None = None

    async def append(self, value: object) -> None:
        """Returns before the value is durable, unless much is unsent. Raises the error of an earlier append."""
        if not self._is_open:
            raise errors.Closed("the writer is not open; use it inside its `with` block")
        await self._push(_writes.stream_data(value, self._stream._type))

    async def _push(self, data: bytes, repeats: int | None = None) -> None:
        if run := self._run:
            await run.turns.enter()
            data = data if run.admit(self._stream.path, self._opening, data, repeats) else b""
        step = max(len(data), 1) if _writes.is_json(self._stream._type) else MAX_APPEND_BYTES
        self._unsent.extend(data[start : start + step] for start in range(0, len(data), step))
        self._unsent_bytes += len(data)
        self.length += len(data)
        if self._sending is None or self._sending.done():
            await self._sent()
            self._sending = asyncio.create_task(self._drain())
            if self._run:
                self._sending.add_done_callback(self._run.turns.begin_work())
        await (self.flush() if self._unsent_bytes > MAX_APPEND_BYTES else asyncio.sleep(0))

    async def flush(self) -> None:
        """Waits until all appends are durable."""
        async with self._awaited_call():
            await self._sent()

    async def _sent(self) -> None:
        if self._sending:
            await asyncio.shield(self._sending)

    def _awaited_call(self) -> AbstractAsyncContextManager[None]:
        return self._run.turns.awaited_call() if self._run else nullcontext()

    async def __aenter__(self) -> Self:
        async with self._awaited_call():
            if self._job and self._run:
                await self._open_for(self._job, self._run)
            else:
                await self._open(restart=False)
        self._is_open = True
        return self

    async def _open(self, *, restart: bool) -> None:
        first = v1.AppendToStreamRequest()
        first.CopyFrom(self._opening)
        first.restart = restart
        opened = await self._send(first)
        self.length = opened.end_offset - opened.start_offset

    async def _open_for(self, job: Job[Any], run: Run) -> None:
        path, output = self._stream.path, run.output
        is_continued = path in output.written or (path in output.kept and run.is_muted)
        restart = self._opening.restart and not is_continued
        self._follows_a_gap = self._opening.restart and path in output.written and path in output.broken
        try:
            await self._open(restart=restart)
        except errors.StreamClosed as error:
            error.remedy = "Give each job a path of its own, as with job.id, or delete the stream first."
            hopeless(error)
            raise
        if not is_continued:
            output.kept.discard(path)
            output.cut -= {path} if restart else set()
            # Only a job that has parked finds data after a restart, and parking is an uncounted attempt.
            if self.length and job.delivery.uncounted_attempts:
                await run.turns.load()
                output.kept.add(path)
                output.unrepeated[path] = self.length
        output.broken.add(path)
        output.open_writers[path] = self
        for step in output.enclosing() if restart else []:
            step.appends.pop(path, None)
            step.marks.pop(path, None)
        output.note(path, self._opening, b"")

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._is_open = False
        if self._run:
            self._run.output.open_writers.pop(self._stream.path, None)
        if kind:
            return await self._give_up()
        try:
            await self.flush()
        except BaseException:
            await self._give_up()
            raise
        if not self._run:
            await self._stream.close()
        elif not self._follows_a_gap:
            self._run.output.broken.discard(self._stream.path)
            self._run.output.written.add(self._stream.path)

    async def _give_up(self) -> None:
        try:
            with suppress(errors.ConclaveError, TimeoutError):
                async with asyncio.timeout(CLOSE_SECONDS):
                    with suppress(errors.TooLarge, errors.FieldInvalid, errors.QuotaExceeded, errors.RecordLimit):
                        await self.flush()
                    if not self._job:
                        await self._stream.close(WRITER_FAILED)
        finally:
            if self._sending:
                await _tasks.cancel(self._sending)

    async def _drain(self) -> None:
        while self._unsent:
            data = bytearray(self._unsent.popleft())
            while self._unsent and len(data) + len(self._unsent[0]) <= MAX_APPEND_BYTES:
                data += self._unsent.popleft()
            self._unsent_bytes -= len(data)
            await self._send(v1.AppendToStreamRequest(data=bytes(data), if_end_offset=self._end))

    async def _send(self, request: v1.AppendToStreamRequest) -> v1.AppendToStreamResponse:
        stream, fence = self._stream, _writes.fence(self._job)
        request.MergeFrom(v1.AppendToStreamRequest(name=stream._name, content_type=stream._type, writer=fence))
        response = await stream._room.raw.append_to_stream(request)
        self._end = response.end_offset
        return response


def _piece(piece: v1.StreamPiece) -> Piece:
    return Piece(piece.data, piece.next_offset, piece.restarted, piece.attempt)
