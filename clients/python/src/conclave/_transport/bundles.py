"""Sends the small calls of one turn of the event loop as one `CallBundle`. Each is one attempt: retries happen above.

No timer is involved. A call goes alone and at once if no other is in flight.
"""

import asyncio
import copy
import functools
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from contextvars import Context
from typing import Any, Protocol

from google.rpc import code_pb2

from conclave import _status, _tasks, errors, v1
from conclave._transport.base import Metadata, Stream, Transport
from conclave.v1 import options_pb2

PATH = "/conclave.v1.BundleService/CallBundle"
MAX_CALLS = 64
MAX_REQUEST_BYTES = 4 << 10
#: Time for which calls go alone after a gateway has refused a bundle for good, as during an upgrade.
PAUSE_SECONDS = 60.0

_KINDS = (v1.MethodRules.KIND_READ, v1.MethodRules.KIND_WRITE, v1.MethodRules.KIND_EPHEMERAL)
#: GetToolkit waits for another client, and the parts of a file would delay the answers behind them.
_EXCLUDED = ("GetToolkit", "ReadFile")
#: Gets the encoded response, or `None` if the call has not begun and must be sent alone.
_Answer = asyncio.Future[bytes | None]


class Carrier(Transport, Protocol):
    def responses(self, path: str, request: bytes, metadata: Metadata, timeout: float) -> AsyncGenerator[bytes]:
        """Yields the responses of a short stream, which goes the way of unary calls."""


class Bundling:
    """A transport that bundles the calls of another one."""

    def __init__(self, inner: Carrier) -> None:
        self._inner = inner
        self._in_flight = 0
        self._paused_until = 0.0
        self._is_closed = False
        #: The bundles that still take calls, by their headers and the whole seconds of their timeout.
        self._gathering: dict[tuple[Metadata, int], _Bundle] = {}
        self._bundles: dict[asyncio.Task[None], _Bundle] = {}

    async def call(self, path: str, request: bytes, metadata: Metadata, timeout: float | None) -> bytes:
        if timeout is None or not _can_be_bundled(path, request):
            return await self._inner.call(path, request, metadata, timeout)
        self._in_flight += 1
        try:
            if self._in_flight > 1 and time.monotonic() >= self._paused_until and not self._is_closed:
                response = await self._bundle_for(metadata, timeout).call(path, request, timeout)
                if response is not None:
                    return response
            if self._is_closed:
                raise errors.Closed("the client is closed")
            return await self._inner.call(path, request, metadata, timeout)
        finally:
            self._in_flight -= 1

    async def open(self, path: str, request: bytes | None, metadata: Metadata) -> Stream:
        return await self._inner.open(path, request, metadata)

    async def close(self) -> None:
        self._is_closed = True
        for bundle in self._bundles.values():
            bundle.end(errors.Closed("the client was closed during the call"))
        try:
            if self._bundles:
                await _tasks.cancel(*self._bundles)
        finally:
            await self._inner.close()

    def _bundle_for(self, metadata: Metadata, timeout: float) -> _Bundle:
        key = metadata, int(timeout)
        bundle = self._gathering.get(key)
        if bundle is None or bundle.is_full:
            bundle = self._gathering[key] = _Bundle(self._pause)
            # Not `create_task`, whose factory may be eager. The task starts after those that are ready now.
            task = bundle.task = asyncio.Task(self._send(key, bundle), context=Context())
            self._bundles[task] = bundle
            task.add_done_callback(functools.partial(self._forget, key))
        return bundle

    async def _send(self, key: tuple[Metadata, int], bundle: _Bundle) -> None:
        self._stop_gathering(key, bundle)
        await bundle.send(self._inner, key[0])

    def _forget(self, key: tuple[Metadata, int], task: asyncio.Task[None]) -> None:
        """Also runs for a task that was cancelled before its start."""
        bundle = self._bundles.pop(task)
        self._stop_gathering(key, bundle)
        bundle.task = None
        bundle.end(_status.lost("the bundle ended before the call's answer"))

    def _stop_gathering(self, key: tuple[Metadata, int], bundle: _Bundle) -> None:
        if self._gathering.get(key) is bundle:
            del self._gathering[key]

    def _pause(self) -> None:
        self._paused_until = time.monotonic() + PAUSE_SECONDS


class _Bundle:
    def __init__(self, pause_bundling: Callable[[], None]) -> None:
        self.task: asyncio.Task[None] | None = None
        self._pause_bundling = pause_bundling
        self._timeout = 0.0
        self._gathered: list[tuple[str, bytes, _Answer]] = []
        #: The calls that were sent and have no answer yet, by their positions. Some may be cancelled.
        self._unanswered: dict[int, _Answer] = {}

    @property
    def is_full(self) -> bool:
        return len(self._gathered) == MAX_CALLS

    async def call(self, path: str, request: bytes, timeout: float) -> bytes | None:
        answer: _Answer = asyncio.get_running_loop().create_future()
        self._gathered.append((path, request, answer))
        self._timeout = max(self._timeout, timeout)
        try:
            return await answer
        except asyncio.CancelledError:
            self._cancel_if_abandoned()
            raise

    async def send(self, carrier: Carrier, metadata: Metadata) -> None:
        wanted = [call for call in self._gathered if not call[2].done()]
        if len(wanted) < 2:
            return self.end(None)
        bundle = v1.CallBundleRequest()
        for index, (path, request, answer) in enumerate(wanted):
            bundle.calls.add(method=path, request=request)
            self._unanswered[index] = answer
        try:
            async with aclosing(carrier.responses(PATH, bundle.SerializeToString(), metadata, self._timeout)) as stream:
                async for data in stream:
                    self._receive(v1.CallBundleResponse.FromString(data))
        except errors.ConclaveError as error:
            self.end(self._error_for_calls(error))
        except Exception as error:  # noqa: BLE001 - the callers get the error
            self.end(error)

    def end(self, error: Exception | None) -> None:
        """Fails the unanswered calls, or without an error lets them travel alone."""
        for _, _, answer in self._gathered:
            if answer.done():
                continue
            if error:
                answer.set_exception(copy.copy(error))
            else:
                answer.set_result(None)

    def _receive(self, response: v1.CallBundleResponse) -> None:
        for one in response.answers:
            answer = self._unanswered.pop(one.call_index, None)
            if answer is None or answer.done():
                continue
            if one.HasField("status"):
                answer.set_exception(_status.from_status(one.status))
            else:
                answer.set_result(one.response)
        self._cancel_if_abandoned()

    def _cancel_if_abandoned(self) -> None:
        """A stream whose calls are all answered ends by itself. Cancelling it would cost HTTP/1 its connection."""
        if self.task and self._unanswered and all(answer.done() for answer in self._unanswered.values()):
            self.task.cancel()

    def _error_for_calls(self, error: errors.ConclaveError) -> errors.ConclaveError | None:
        """Returns `None` if the failure of the bundle shows that no call has begun."""
        if error._code == code_pb2.UNIMPLEMENTED or isinstance(error, (errors.NotYetAvailable, errors.ScopeMissing)):
            self._pause_bundling()
            return None
        if isinstance(error, errors.Draining):
            # A single call that gets this reason has not begun, but these calls may have.
            return _status.lost(error.message)
        return error if isinstance(error, errors.Unreachable) or not error.reason else None


def _can_be_bundled(path: str, request: bytes) -> bool:
    if len(request) > MAX_REQUEST_BYTES or not _is_for_bundles(path):
        return False
    return not (path.endswith("/GetEntry") and v1.GetEntryRequest.FromString(request).for_update)


@functools.cache
def _is_for_bundles(path: str) -> bool:
    method: Any = options_pb2.DESCRIPTOR.pool.FindMethodByName(path[1:].replace("/", "."))
    return method.GetOptions().Extensions[options_pb2.rules].kind in _KINDS and method.name not in _EXCLUDED
