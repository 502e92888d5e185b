"""Makes calls as docs/resume.md describes: retries them, resumes streams and renews the token.

A method's `rules` option, its name and its request id decide whether it may be repeated.
"""

import asyncio
import copy
import functools
import logging
import math
import os
import random
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import Any
from weakref import WeakKeyDictionary

from google.protobuf.message import Message

from conclave import _status, _tasks, _tracing, errors, v1
from conclave._credential import Credential, Token
from conclave._transport.base import Metadata, Options, Stream, Target, Transport
from conclave._transport.links import Links
from conclave.v1 import options_pb2

Closer = Callable[[], Awaitable[None]]
log = logging.getLogger("conclave")

#: A gateway looks for a new leader for up to ten seconds.
ANSWER_SECONDS = 12.0
#: An import or an index build may take ten minutes, and a mail waits for its relay. Pings notice a dead connection.
SLOW_ANSWER_SECONDS = 660.0
#: Large requests get more time, or a slow link would never complete one.
SLOWEST_BYTES_PER_SECOND = 64 << 10
#: The cluster remembers a request id for ten minutes. A later retry could apply the write twice.
MAX_RETRY_SECONDS = 500.0
FIRST_PAUSE_SECONDS = 0.05
MAX_PAUSE_SECONDS = 1.0
#: A new cluster refuses newer methods until it has raised its feature level.
NEW_CLUSTER_SECONDS = 10.0

_Rules = v1.MethodRules
#: Resumable streams that have an end.
_ENDING = (v1.FollowStreamRequest, v1.WatchJobRequest, v1.ConsumePoolRequest)
_IN_DOUBT = (errors.Unreachable, errors.OutcomeUnknown, errors.Internal)


class Connection:
    """An address with a token."""

    def __init__(self, address: str, token: Token, options: Options) -> None:
        self.retry_for = options.get("retry_for", 30.0)
        if not 0 <= self.retry_for <= MAX_RETRY_SECONDS:
            raise ValueError(f"retry_for must be 0 to {MAX_RETRY_SECONDS:g} seconds")
        self.address = address
        self.links = Links(Target(address, options))
        self.credential = Credential(token, self.retry_for)
        self._closers: WeakKeyDictionary[asyncio.AbstractEventLoop, set[Closer]] = WeakKeyDictionary()

    @property
    def closers(self) -> set[Closer]:
        """The objects of this event loop to close before the transport."""
        return self._closers.setdefault(asyncio.get_running_loop(), set())

    async def close(self) -> None:
        # anyio cancels every further wait of a cancelled task, which would leave the participants in their rooms.
        await asyncio.shield(_tasks.clean_up(self._close()))

    async def _close(self) -> None:
        try:
            results = await asyncio.gather(*(close() for close in list(self.closers)), return_exceptions=True)
        finally:
            await self.links.close()
        for result in results:
            if result is not None:
                raise result

    async def call[R: Message](self, method: str, request: Any, response: type[R], *, with_id: bool = True) -> R:
        """Makes a unary call. A write takes effect once, or fails with `OutcomeUnknown`.

        Without `with_id`, it is retried in the same way, so the method itself must recognise a repeated write.
        """
        path, rules = _describe(method)
        is_read = rules.effect == _Rules.EFFECT_READ or rules.repeat == _Rules.REPEAT_SAFE or _is_query(request)
        has_id = hasattr(request, "request_id") and not getattr(request, "restarted", False)
        is_remembered = has_id and not getattr(request, "take", False)
        forgotten_at = time.monotonic() + MAX_RETRY_SECONDS
        data = request.SerializeToString()
        if has_id and with_id and not request.request_id:
            # Concatenated messages merge, so the caller's request stays unchanged.
            data += type(request)(request_id=os.urandom(16).hex()).SerializeToString()
        is_tool = rules.kind == _Rules.KIND_CALL
        timeout = None if is_tool else _time_limit(method, request, len(data))
        attempts = Attempts(self, self.retry_for)
        is_in_doubt = False
        while True:
            try:
                is_sent = False
                transport, metadata = await attempts.prepare()
                is_sent = True
                answer = await transport.call(path, data, metadata, timeout)
                self.credential.is_proven = True
                return response.FromString(answer)
            except errors.ConclaveError as error:
                is_in_doubt |= is_sent and not is_read and isinstance(error, _IN_DOUBT)
                is_token = error.reason.startswith("TOKEN_")
                may_repeat = is_read or (is_remembered and time.monotonic() < forgotten_at)
                is_safe = is_token or not is_sent if is_tool else may_repeat or not is_in_doubt
                if is_safe and await attempts.wait(error):
                    continue
                # These errors say nothing about an earlier attempt.
                if is_in_doubt and (error.is_transient or is_token or not error.reason):
                    raise errors.OutcomeUnknown(f"{method} may have taken effect: {error.message}") from error
                raise

    def stream[R: Message](self, method: str, request: Message, response: type[R]) -> AsyncGenerator[R]:
        return self.follow(method, copy.deepcopy(request), response)

    async def follow[R: Message](self, method: str, request: Any, response: type[R]) -> AsyncGenerator[R]:
        """Yields a stream's responses across outages of any length, and keeps the position in `request`."""
        path, rules = _describe(method)
        attempts = Attempts(self, math.inf)
        while True:
            try:
                call = await attempts.open(path, request.SerializeToString())
                async with aclosing(_read(call)) as elements:
                    async for data in elements:
                        attempts.succeed()
                        element: Any = response.FromString(data)
                        if hasattr(request, "after_revision"):
                            request.after_revision = max(request.after_revision, element.revision)
                        if rules.resume == _Rules.RESUME_AFTER_REVISION_WITHOUT_CREATE:
                            request.create = False
                        yield element
                if not rules.resume or isinstance(request, _ENDING):
                    return
                raise _status.lost("the stream has ended")
            except errors.ConclaveError as error:
                if not rules.resume or not await attempts.wait(error):
                    raise

    async def exchange[R: Message](
        self, method: str, frames: AsyncIterator[Message], response: type[R]
    ) -> AsyncGenerator[R]:
        """Runs one stream in both directions, without retries."""
        call = await Attempts(self, 0).open(_describe(method)[0], None)

        async def write() -> None:
            try:
                async for frame in frames:
                    await call.write(frame.SerializeToString())
            finally:
                await call.done_writing()

        writing = asyncio.create_task(write())
        try:
            async with aclosing(_read(call)) as elements:
                async for data in elements:
                    yield response.FromString(data)
            if writing.done():
                writing.result()
        finally:
            await _tasks.cancel(writing)


class Attempts:
    """The backoff of one call or stream since the cluster last answered it."""

    def __init__(self, connection: Connection, limit: float) -> None:
        self._connection = connection
        self._limit = limit
        #: The token of the latest attempt.
        self.token = ""
        self._restart()

    def succeed(self) -> None:
        self._connection.credential.is_proven = True
        self._restart()

    def _restart(self) -> None:
        self._pause = FIRST_PAUSE_SECONDS
        self._first_failure = math.inf
        self._has_warned = False

    async def prepare(self) -> tuple[Transport, Metadata]:
        """Returns the transport and the headers of the next attempt."""
        if self._connection.links.is_closed:
            raise errors.Closed("the client is closed")
        self.token = await self._connection.credential.get()
        metadata = (("authorization", f"Bearer {self.token}"), *_tracing.metadata().items())
        return await self._connection.links.get(metadata), metadata

    async def open(self, path: str, request: bytes | None) -> Stream:
        transport, metadata = await self.prepare()
        return await transport.open(path, request, metadata)

    async def wait(self, error: errors.ConclaveError) -> bool:
        """Waits until the next attempt is due. Returns false if there is none."""
        self._first_failure = min(self._first_failure, time.monotonic())
        elapsed = time.monotonic() - self._first_failure
        pause = max(error.retry_after, self._pause * random.uniform(0.5, 1.5))
        if error.reason.startswith("TOKEN_"):
            self._connection.credential.discard(self.token, error)
        if elapsed + pause > self._limit_for(error):
            return False
        if elapsed > ANSWER_SECONDS and not self._has_warned:
            self._has_warned = True
            log.warning("still retrying: %s", error)
        self._pause = min(2 * self._pause, MAX_PAUSE_SECONDS)
        await asyncio.sleep(pause)
        return True

    def _limit_for(self, error: errors.ConclaveError) -> float:
        credential = self._connection.credential
        may_renew = credential.can_renew and credential.is_proven
        match error:
            case errors.TokenExpired() | errors.TokenInvalid() if may_renew:
                return max(self._limit, MAX_PAUSE_SECONDS)
            case errors.TokenRevoked() if may_renew:
                return max(self._connection.retry_for, MAX_PAUSE_SECONDS)
            case errors.NotYetAvailable():
                return min(self._limit, NEW_CLUSTER_SECONDS)
            case errors.Unreachable() | errors.TokenUnavailable() if not credential.is_proven:
                return 0
            case _:
                return self._limit if error.is_transient else 0


async def _read(call: Stream) -> AsyncGenerator[bytes]:
    try:
        while (data := await call.read()) is not None:
            yield data
    finally:
        call.cancel()


def _is_query(request: Message) -> bool:
    return isinstance(request, v1.ExecuteSqlRequest | v1.QueryTablesRequest) and request.read_only


def _time_limit(method: str, request: Any, request_bytes: int) -> float:
    if _describe(method)[1].slow:
        return SLOW_ANSWER_SECONDS
    wait: int = request.wait.seconds if hasattr(request, "wait") else 0
    response_bytes = request.length if isinstance(request, v1.ReadFileRequest) else 0
    return ANSWER_SECONDS + wait + (request_bytes + response_bytes) / SLOWEST_BYTES_PER_SECOND


@functools.cache
def _describe(method: str) -> tuple[str, v1.MethodRules]:
    """Returns the path and the rules of `Service.Method`."""
    options: Any = options_pb2.DESCRIPTOR.pool.FindMethodByName(f"conclave.v1.{method}").GetOptions()
    return f"/conclave.v1.{method.replace('.', '/')}", options.Extensions[options_pb2.rules]
