"""gRPC-Web for short calls, and a WebSocket for each other call (docs/resume.md)."""

import asyncio
import base64
import re
import ssl
import struct
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from typing import Any
from urllib.parse import unquote
from urllib.request import getproxies, proxy_bypass

import aiohttp

from conclave import _status, _tasks, errors
from conclave._transport.base import CONNECT_SECONDS, MAX_RESPONSE_BYTES, Metadata, Stream, Target

#: By default, nginx refuses a body above 1 MiB, and waits a minute for a response. A WebSocket has neither limit.
MAX_POST_BYTES = 960 << 10
MAX_POST_SECONDS = 45
#: Each takes a connection.
MAX_POSTS = 32
MAX_PIECE_BYTES = 64 << 10
#: The gateway pings every 15 seconds.
SILENCE_SECONDS = 40
TRAILERS = 0x80
_PREFIX = struct.Struct(">BI")


class Web:
    def __init__(self, target: Target) -> None:
        self.address = target.address
        self._posts = asyncio.Semaphore(MAX_POSTS)
        uses_proxy = target.is_remote and not proxy_bypass(target.authority)
        self._http = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(limit=0, ssl=_tls(target) if target.is_secure else True),
            timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_SECONDS),
            proxy=getproxies().get("https" if target.is_secure else "http") if uses_proxy else None,
            max_field_size=MAX_PIECE_BYTES,
        )

    async def call(self, path: str, request: bytes, metadata: Metadata, timeout: float | None) -> bytes:
        with self.translated_errors():
            if len(request) <= MAX_POST_BYTES and timeout and timeout <= MAX_POST_SECONDS:
                async with self._post(path, request, metadata, timeout) as body:
                    return await _only_message(body)
            async with asyncio.timeout(timeout):
                stream = await self.open(path, request, metadata)
                try:
                    return await _only_message(stream)
                finally:
                    stream.cancel()

    async def responses(self, path: str, request: bytes, metadata: Metadata, timeout: float) -> AsyncGenerator[bytes]:
        """The reader must not wait between two responses, because the timeout cancels its task."""
        with self.translated_errors():
            async with self._post(path, request, metadata, timeout) as body:
                while (message := await body.read()) is not None:
                    yield message

    async def open(self, path: str, request: bytes | None, metadata: Metadata) -> Stream:
        with self.translated_errors():
            async with asyncio.timeout(2 * CONNECT_SECONDS):
                socket = await self._http.ws_connect(f"{self.address}/socket{path}", max_msg_size=MAX_RESPONSE_BYTES)
            stream = _Socket(self, socket)
            try:
                await socket.send_bytes("".join(f"{name}: {value}\r\n" for name, value in metadata).encode())
                if request is not None:
                    await stream.write(request)
                    await stream.done_writing()
            except ConnectionError:
                # The gateway may have refused the call, which the reader learns.
                pass
            except BaseException:
                stream.cancel()
                raise
            return stream

    async def close(self) -> None:
        await self._http.close()

    @contextmanager
    def translated_errors(self) -> Iterator[None]:
        try:
            yield
        except (aiohttp.ClientError, OSError, RuntimeError) as error:
            if self._http.closed:
                raise errors.Closed("the client was closed during the call") from None
            cause = str(error) or type(error).__name__
            if isinstance(error, aiohttp.WSServerHandshakeError):
                cause = f"HTTP status {error.status}; a proxy must pass WebSockets below /socket/"
            raise _status.lost(f"no gateway answers at {self.address}: {cause}") from None

    @asynccontextmanager
    async def _post(self, path: str, request: bytes, metadata: Metadata, timeout: float) -> AsyncGenerator[_Body]:
        headers = [*metadata, ("content-type", "application/grpc-web+proto")]
        body = _PREFIX.pack(0, len(request)) + request
        async with (
            self._posts,
            asyncio.timeout(timeout),
            self._http.post(self.address + path, data=body, headers=headers, allow_redirects=False) as response,
        ):
            if response.status != 200:
                raise ConnectionError(f"HTTP status {response.status}")
            if "grpc-status" in response.headers:
                await response.read()
                _check_status(response.headers, self.address)
            yield _Posted(self, response.content)
            # Only a response that was read to its end leaves the connection open.
            await response.content.read()


class _Body(ABC):
    """Finds the messages and the status in a response."""

    def __init__(self, web: Web) -> None:
        self._web = web
        self._unread = bytearray()

    async def read(self) -> bytes | None:
        with self._web.translated_errors():
            flag, size = _PREFIX.unpack(await self._take(_PREFIX.size))
            if size > MAX_RESPONSE_BYTES:
                raise ConnectionError("the response is not gRPC")
            message = await self._take(size)
            if flag != TRAILERS:
                return message
            _check_status(dict(re.findall(r"([\w-]+): *([^\r\n]*)", message.decode("latin-1"))), self._web.address)
            return None

    async def _take(self, size: int) -> bytes:
        while len(self._unread) < size:
            self._unread += await self._receive()
        taken = bytes(self._unread[:size])
        del self._unread[:size]
        return taken

    @abstractmethod
    async def _receive(self) -> bytes: ...


class _Posted(_Body):
    def __init__(self, web: Web, content: aiohttp.StreamReader) -> None:
        super().__init__(web)
        self._content = content

    async def _receive(self) -> bytes:
        if piece := await self._content.readany():
            return piece
        raise ConnectionError("the response has no status")


class _Socket(_Body):
    def __init__(self, web: Web, socket: Any) -> None:
        super().__init__(web)
        self._socket = socket

    async def write(self, message: bytes) -> None:
        framed = _PREFIX.pack(0, len(message)) + message
        for start in range(0, len(framed), MAX_PIECE_BYTES):
            await self._socket.send_bytes(framed[start : start + MAX_PIECE_BYTES])

    async def done_writing(self) -> None:
        await self._socket.send_bytes(b"")

    def cancel(self) -> None:
        _tasks.clean_up(self._socket.close())

    async def _receive(self) -> bytes:
        piece = await self._socket.receive(SILENCE_SECONDS)
        if piece.type != aiohttp.WSMsgType.BINARY:
            raise ConnectionError("the WebSocket has closed")
        return bytes(piece.data)


async def _only_message(body: _Body | Stream) -> bytes:
    message = await body.read()
    if message is None or await body.read() is not None:
        raise ConnectionError("the response is not one message")
    return message


def _check_status(fields: Mapping[str, str], address: str) -> None:
    if code := int(fields.get("grpc-status", _status.UNKNOWN)):
        lowered = ((name.lower(), value) for name, value in fields.items())
        binary = {name: base64.b64decode(f"{value}==") for name, value in lowered if name.endswith("-bin")}
        raise _status.from_trailers(code, unquote(fields.get("grpc-message", "")), binary, address)


def _tls(target: Target) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=target.ca)
    # gRPC accepts certificates without the extensions that this flag requires.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if target.cert:
        context.load_cert_chain(target.cert, target.key)
    return context
