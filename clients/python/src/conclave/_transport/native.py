"""gRPC over HTTP/2, with grpcio."""

import asyncio
import logging
from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager
from typing import Any

import grpc

from conclave import _status, errors
from conclave._transport.base import CONNECT_SECONDS, MAX_RESPONSE_BYTES, Metadata, Stream, Target

#: Proxies allow 100 or 128 calls on a connection. The rest of the first connection is for unary calls.
MAX_STREAMS_PER_CHANNEL = 64
_SETTINGS = [
    ("grpc.max_receive_message_length", MAX_RESPONSE_BYTES),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    # Despite its name, this is the time limit of one attempt to connect.
    ("grpc.min_reconnect_backoff_ms", CONNECT_SECONDS * 1_000),
    # The connections of a failed machine stay open. Only pings detect that.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
    # A new client must not inherit the backoff of another one.
    ("grpc.use_local_subchannel_pool", 1),
]


class Native:
    def __init__(self, target: Target) -> None:
        self._target = target
        self._first = _open_channel(grpc.aio, target)
        self._streams: dict[Any, set[_Stream]] = {self._first: set()}

    async def call(self, path: str, request: bytes, metadata: Metadata, timeout: float | None) -> bytes:
        with _translated_errors(self._target):
            method = self._first.unary_unary(self._target.prefix + path)
            return bytes(await method(request, metadata=metadata, timeout=timeout))

    async def responses(self, path: str, request: bytes, metadata: Metadata, timeout: float) -> AsyncGenerator[bytes]:
        call = self._first.unary_stream(self._target.prefix + path)(request, metadata=metadata, timeout=timeout)
        stream = _Stream(call, self._target, self._streams[self._first])
        try:
            while (message := await stream.read()) is not None:
                yield message
        finally:
            stream.cancel()

    async def open(self, path: str, request: bytes | None, metadata: Metadata) -> Stream:
        free = (channel for channel, streams in self._streams.items() if len(streams) < MAX_STREAMS_PER_CHANNEL)
        channel = next(free, None) or _open_channel(grpc.aio, self._target)
        method = (channel.stream_stream if request is None else channel.unary_stream)(self._target.prefix + path)
        return _Stream(method(request, metadata=metadata), self._target, self._streams.setdefault(channel, set()))

    async def close(self) -> None:
        for channel, streams in list(self._streams.items()):
            # Older versions of grpcio leave a closed channel's streams waiting.
            for stream in list(streams):
                stream.cancel()
            await channel.close(None)


class NativeCalls:
    """Calls for the loop of renewals. With `grpc.aio`, that loop would wake for each event of the program's."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self._channel = _open_channel(grpc, target)

    async def call(self, path: str, request: bytes, metadata: Metadata, timeout: float | None) -> bytes:
        loop, done = asyncio.get_running_loop(), asyncio.Event()
        call = self._channel.unary_unary(self._target.prefix + path).future(request, metadata=metadata, timeout=timeout)
        call.add_done_callback(lambda _: loop.call_soon_threadsafe(done.set))
        try:
            await done.wait()
            with _translated_errors(self._target):
                return bytes(call.result())
        finally:
            call.cancel()

    async def open(self, path: str, request: bytes | None, metadata: Metadata) -> Stream:
        assert request is not None, "renewals only read streams"
        call = self._channel.unary_stream(self._target.prefix + path)(request, metadata=metadata)
        return _BlockingStream(call, self._target, set())

    async def close(self) -> None:
        self._channel.close()


class _Stream:
    def __init__(self, call: Any, target: Target, of_channel: set[_Stream]) -> None:
        self._call = call
        self._target = target
        self._of_channel = of_channel
        of_channel.add(self)

    async def write(self, message: bytes) -> None:
        await self._call.write(message)

    async def done_writing(self) -> None:
        await self._call.done_writing()

    async def read(self) -> bytes | None:
        with _translated_errors(self._target):
            message = await self._call.read()
        return message if isinstance(message, bytes) else None

    def cancel(self) -> None:
        self._call.cancel()
        self._of_channel.discard(self)


class _BlockingStream(_Stream):
    """A stream of `NativeCalls`, such as the list of a pool's held deliveries. Each read waits in a thread."""

    async def read(self) -> bytes | None:
        with _translated_errors(self._target):
            return await asyncio.to_thread(next, self._call, None)


def _open_channel(api: Any, target: Target) -> Any:
    settings = [*_SETTINGS, ("grpc.enable_http_proxy", int(target.is_remote))]
    if target.is_secure:
        return api.secure_channel(target.authority, grpc.ssl_channel_credentials(*target.pems), settings)
    return api.insecure_channel(target.authority, settings)


@contextmanager
def _translated_errors(target: Target) -> Iterator[None]:
    try:
        yield
    except grpc.RpcError as error:
        failed: Any = error
        trailers = dict(list(failed.trailing_metadata() or ()))
        raise _status.from_trailers(failed.code().value[0], failed.details(), trailers, target.address) from None
    except asyncio.CancelledError:
        # gRPC reports a closed channel like a cancellation of the calling task.
        if (task := asyncio.current_task()) and not task.cancelling():
            raise errors.Closed("the client was closed during the call") from None
        raise


def _is_real_failure(record: logging.LogRecord) -> bool:
    """Older versions of grpcio wake all event loops for each event, and log an error in those that come too late."""
    error = record.exc_info[1] if record.exc_info else None
    return not (isinstance(error, BlockingIOError) and "PollerCompletionQueue._handle_events" in record.getMessage())


logging.getLogger("asyncio").addFilter(_is_real_failure)
