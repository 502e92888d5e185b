"""Chooses a client's transport, and opens one for each event loop and process that uses the client."""

import asyncio
import sys
from collections.abc import AsyncGenerator
from typing import Literal

from conclave import _loops, _status, errors
from conclave._transport.base import Metadata, Target, Transport
from conclave._transport.bundles import Bundling

#: Free, and answered for an operator even while most hosts are down.
PROBE = "/conclave.v1.ProjectService/GetCaller"
#: Longer than a gateway waits for its hosts.
PROBE_SECONDS = 15

_Kind = Literal["native", "web"]
_has_inherited_grpc = False


class Links:
    def __init__(self, target: Target) -> None:
        self.is_closed = False
        self._target = target
        self._working: _Kind | None = None
        self._open: dict[tuple[asyncio.AbstractEventLoop, _Kind], tuple[Transport, AsyncGenerator[None]]] = {}

    async def get(self, metadata: Metadata) -> Transport:
        if self._working is None or (self._working == "native" and _obstacle()):
            self._working = await self._probe(metadata)
        return await self._of_kind(self._working)

    async def close(self) -> None:
        self.is_closed = True
        for (loop, _), (_, life) in list(self._open.items()):
            if loop is asyncio.get_running_loop():
                await life.aclose()
            elif _loops.is_alive(loop):
                asyncio.run_coroutine_threadsafe(_loops.awaiting(life.aclose()), loop)

    async def _probe(self, metadata: Metadata) -> _Kind:
        failures = {"native": _obstacle(), "web": ""}
        kinds: list[_Kind] = ["web"] if failures["native"] else ["native", "web"]
        for kind in kinds:
            try:
                await (await self._of_kind(kind)).call(PROBE, b"", metadata, PROBE_SECONDS)
                return kind
            except errors.Unreachable as error:
                failures[kind] = error.message
            except errors.ConclaveError:
                return kind
        raise _status.lost(f"{failures['web']} (over gRPC: {failures['native']})")

    async def _of_kind(self, kind: _Kind) -> Transport:
        if self.is_closed:
            raise errors.Closed("the client is closed")
        key = (asyncio.get_running_loop(), kind)
        if key not in self._open:
            transport = _new(kind, self._target)

            # `asyncio.run` closes its generators last, which closes the transport with its loop.
            async def life() -> AsyncGenerator[None]:
                try:
                    yield
                finally:
                    self._open.pop(key, None)
                    await transport.close()

            self._open[key] = (transport, life())
            _loops.note_running()
            _loops.spare_after_fork(self)
            await anext(self._open[key][1])
        return self._open[key][0]


def _new(kind: _Kind, target: Target) -> Transport:
    # Both libraries are slow to import, and most programs need one.
    if kind == "web":
        from conclave._transport.web import Web

        return Bundling(Web(target))
    from conclave._transport.native import Native, NativeCalls

    return NativeCalls(target) if _loops.RENEWALS.is_current() else Bundling(Native(target))


def _obstacle() -> str:
    if _has_inherited_grpc:
        return "grpcio does not work after a fork"
    return "grpcio does not work with gevent" if _loops.gevent() else ""


def _note_fork() -> None:
    global _has_inherited_grpc
    _has_inherited_grpc = "conclave._transport.native" in sys.modules


_loops.after_fork(_note_fork)
