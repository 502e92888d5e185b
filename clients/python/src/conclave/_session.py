"""A session, for what lasts only as long as its client: a participant, toolkits, calls and ephemeral messages.

Durable writes are unary calls, and each watch has its own stream. So every frame here is safe to repeat, and a slow
reader delays nothing else.
"""

import asyncio
import itertools
import math
from collections import deque
from collections.abc import AsyncGenerator
from contextlib import suppress
from contextvars import Context

from conclave import _status, _tasks, errors, v1
from conclave._calls.endpoint import Endpoint
from conclave._connection import ANSWER_SECONDS, Attempts, Connection, log
from conclave._transport.base import Stream

PING_SECONDS = 15.0
PINGS_PER_LEASE = 3
SILENCE_SECONDS = 45.0
CLOSE_SECONDS = 2.0
#: A larger frame would end the stream, and be sent again on the next one.
MAX_FRAME_BYTES = 3 << 20
MAX_UNREAD_BATCHES = 1024


class Session:
    """Reconnects until it is closed or refused."""

    def __init__(self, connection: Connection, room: str) -> None:
        self.room = room
        #: The reason why the session has ended.
        self.error: Exception | None = None
        self.calls = Endpoint(self)
        #: Set when there may be frames to send.
        self.has_output = asyncio.Event()
        self._connection = connection
        self._welcome = v1.Welcome()
        self._has_begun = asyncio.Event()
        self._sequence = self._sent_sequence = 0
        self._unanswered: dict[int, tuple[v1.ClientFrame, asyncio.Future[v1.ServerFrame]]] = {}
        self._unsent: deque[v1.ClientFrame] = deque()
        self._attachment: v1.AttachParticipantRequest | None = None
        self._ping_seconds = PING_SECONDS
        self._listeners: dict[int, asyncio.Queue[v1.EventBatch | Exception]] = {}
        self._subscriptions = itertools.count(1)
        self.loop = asyncio.get_running_loop()
        self._running = asyncio.create_task(self._run(), name=f"conclave session of {room}", context=Context())
        connection.closers.add(self.close)

    async def room_uid(self) -> str:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._has_begun.wait(), max(self._connection.retry_for, ANSWER_SECONDS))
        if not self._welcome.room_uid:
            raise self.error or _status.lost(f"cannot open a session in {self.room}")
        return self._welcome.room_uid

    async def ask(self, frame: v1.ClientFrame, wait: float = 0) -> v1.ServerFrame:
        """Sends a request, and returns its reply. The host may hold the request for `wait` seconds."""
        try:
            return await asyncio.wait_for(self.request(frame), max(self._connection.retry_for, ANSWER_SECONDS) + wait)
        except TimeoutError:
            raise _status.lost(f"the session in {self.room} got no reply") from None
        finally:
            self._unanswered.pop(frame.sequence, None)

    def request(self, frame: v1.ClientFrame) -> asyncio.Future[v1.ServerFrame]:
        if self.error:
            raise self.error
        _status.check_size(str(frame.WhichOneof("body")), frame.ByteSize(), MAX_FRAME_BYTES)
        frame.sequence = self._sequence = self._sequence + 1
        reply: asyncio.Future[v1.ServerFrame] = asyncio.get_running_loop().create_future()
        self._unanswered[frame.sequence] = (frame, reply)
        self._send(frame)
        return reply

    async def listen(self) -> AsyncGenerator[v1.Event]:
        number = next(self._subscriptions)
        self._listeners[number] = asyncio.Queue()
        unread = self._listeners[number]
        self._subscribe(number)
        try:
            while not isinstance(batch := await unread.get(), Exception):
                for event in batch.events:
                    yield event
            raise batch
        finally:
            self._listeners.pop(number, None)
            self._send(v1.ClientFrame(subscription=number, unsubscribe=v1.Unsubscribe()))

    async def close(self) -> None:
        """Ends the stream cleanly, so that the room removes the participant and the toolkits at once."""
        try:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.calls.provider.settle(), CLOSE_SECONDS)
            self._end(errors.Closed("the room or its client was closed"))
            await asyncio.wait([self._running], timeout=CLOSE_SECONDS)
        finally:
            await _tasks.cancel(self._running)

    def _send(self, frame: v1.ClientFrame) -> None:
        self._unsent.append(frame)
        self.has_output.set()

    def _subscribe(self, number: int) -> None:
        self._send(v1.ClientFrame(subscription=number, subscribe=v1.Subscribe(resource=f"{self.room}/ephemeral")))

    async def _run(self) -> None:
        attempts = Attempts(self._connection, math.inf)
        try:
            while not self.error:
                self._unsent.clear()
                try:
                    await self._run_stream(attempts)
                except errors.ConclaveError as error:
                    if self.error or not await attempts.wait(error):
                        raise
        except Exception as error:  # noqa: BLE001 - all users of the session get the error
            if self._attachment and not self.error:
                log.warning("the participant has left %s: %s", self.room, error)
            self._end(error)
        except asyncio.CancelledError:
            self._end(errors.Closed("the session's event loop has ended"))
            raise

    async def _run_stream(self, attempts: Attempts) -> None:
        welcomed = asyncio.Event()
        call = await attempts.open("/conclave.v1.SessionService/Connect", None)
        tasks = [asyncio.create_task(self._write(call, welcomed))]
        if self._connection.credential.can_renew:
            tasks.append(asyncio.create_task(self._renew(attempts.token, welcomed)))
        ended = _status.lost("the session's stream has ended")
        try:
            while True:
                async with asyncio.timeout(SILENCE_SECONDS if welcomed.is_set() else ANSWER_SECONDS):
                    data = await call.read()
                if data is None:
                    raise ended
                frame = v1.ServerFrame.FromString(data)
                if not welcomed.is_set():
                    attempts.succeed()
                    self._restore()
                    welcomed.set()
                if frame.HasField("go_away"):
                    ended.retry_after = frame.go_away.reconnect_after.ToMilliseconds() / 1000
                self._receive(frame)
        except TimeoutError:
            raise _status.lost("the session's stream is silent") from None
        except errors.ConclaveError as error:
            self._welcome.resume_token = error._resume_token or self._welcome.resume_token
            if ended.retry_after and error is not ended:
                raise ended from error
            raise
        finally:
            call.cancel()
            await _tasks.cancel(*tasks)

    async def _renew(self, token: str, welcomed: asyncio.Event) -> None:
        await welcomed.wait()
        try:
            while True:
                token = await self._connection.credential.successor(token)
                self._send(v1.ClientFrame(ping=v1.Ping(token=token)))
        except errors.SignedOut as error:
            self._end(error)

    async def _write(self, call: Stream, welcomed: asyncio.Event) -> None:
        """Writes the frames of one stream. If it fails, the reader gets the stream's status."""
        hello = v1.Hello(room=self.room, resume_token=self._welcome.resume_token, sent_sequence=self._sent_sequence)
        await call.write(v1.ClientFrame(hello=hello).SerializeToString())
        await welcomed.wait()
        clock = asyncio.get_running_loop().time
        last_ping = clock()
        while True:
            self.has_output.clear()
            if clock() >= last_ping + self._ping_seconds:
                last_ping = clock()
                self._unsent.append(v1.ClientFrame(ping=v1.Ping()))
            if frame := self._unsent.popleft() if self._unsent else self.calls.next_batch():
                self._sent_sequence = max(self._sent_sequence, frame.sequence)
                await call.write(frame.SerializeToString())
            elif self.error:
                await call.done_writing()
                return
            else:
                with suppress(TimeoutError):
                    async with asyncio.timeout_at(last_ping + self._ping_seconds):
                        await self.has_output.wait()

    def _restore(self) -> None:
        self._unsent.clear()
        if self._attachment:
            self._send(v1.ClientFrame(attach_participant=self._attachment))
        for number in self._listeners:
            self._subscribe(number)
        for frame, _ in self._unanswered.values():
            self._send(frame)

    def _receive(self, frame: v1.ServerFrame) -> None:
        if frame.HasField("welcome"):
            self._welcome = frame.welcome
            self._has_begun.set()
            self.calls.resume()
        elif frame.HasField("call_batch"):
            self.calls.receive(frame.call_batch)
        elif frame.reply_to:
            self._answer(frame)
        elif frame.subscription:
            self._hand_out(frame)
        elif frame.HasField("status"):
            error = _status.from_status(frame.status)
            log.warning("the participant has left %s: %s", self.room, error)
            self._attachment = None
            self.calls.provider.end_offers(error)

    def _answer(self, frame: v1.ServerFrame) -> None:
        request, reply = self._unanswered.pop(frame.reply_to, (None, None))
        if request is None or reply is None or reply.done():
            return
        if frame.HasField("attach_participant"):
            self._attachment = request.attach_participant
            # After a reconnect, the name may still be held by this client's earlier stream.
            self._attachment.replace = True
            self._ping_seconds = min(PING_SECONDS, max(1, frame.attach_participant.lease.seconds / PINGS_PER_LEASE))
            self.has_output.set()
        elif request.HasField("detach_participant"):
            self._attachment = None
        if frame.HasField("status"):
            reply.set_exception(_status.from_status(frame.status))
        else:
            reply.set_result(frame)

    def _hand_out(self, frame: v1.ServerFrame) -> None:
        if (unread := self._listeners.get(frame.subscription)) is None:
            return
        if frame.HasField("status"):
            unread.put_nowait(_status.from_status(frame.status))
        elif frame.HasField("gap") or unread.qsize() >= MAX_UNREAD_BATCHES:
            unread.put_nowait(errors.HistoryGap("the listener was too slow and has missed messages; listen again"))
            del self._listeners[frame.subscription]
        else:
            unread.put_nowait(frame.event_batch)

    def _end(self, error: Exception) -> None:
        if self.error:
            return
        self.error = error
        self._connection.closers.discard(self.close)
        self.calls.end(error)
        for _, reply in self._unanswered.values():
            if not reply.done():
                reply.set_exception(error)
        for unread in self._listeners.values():
            unread.put_nowait(error)
        self._has_begun.set()
        self.has_output.set()
