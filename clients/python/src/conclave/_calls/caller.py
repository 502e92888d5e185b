"""Makes calls. Invariant: a call goes to another provider only if the first one certainly did not run it."""

import asyncio
import itertools
from collections.abc import AsyncGenerator, AsyncIterable

from conclave import _status, _tasks, errors, v1
from conclave._calls.pipe import Pipe
from conclave._values import duration
from conclave.v1 import CallSignal
lazy from conclave._calls.endpoint import Endpoint

MAX_CALLS = 1024
MAX_PROVIDERS_TRIED = 16
MAX_ROUTES = 64
MAX_NAME_BYTES = 256
MAX_METADATA_BYTES = 64 << 10


class Caller:
    def __init__(self, endpoint: Endpoint) -> None:
        self.pipes: dict[int, Pipe] = {}
        #: Addresses by toolkit and provider.
        self.routes: dict[tuple[str, str], int] = {}
        self._endpoint = endpoint
        self._ids = itertools.count(1)
        self._returned: dict[Pipe, asyncio.Event] = {}

    async def call(
        self,
        opening: v1.CallOpen,
        source: v1.CallItem | AsyncIterable[v1.CallItem],
        *,
        provider: str = "",
        wait: float = 0,
        timeout: float | None = None,
        metadata: bytes = b"",
    ) -> AsyncGenerator[v1.CallItem]:
        _status.check_size("tool", len(opening.tool.encode()), MAX_NAME_BYTES)
        _status.check_size("metadata", len(metadata), MAX_METADATA_BYTES)
        if len(self._returned) >= MAX_CALLS:
            raise errors.CallLimit(f"a room makes at most {MAX_CALLS} calls at once", limit=str(MAX_CALLS))
        pipe = self._endpoint.new_pipe()
        opening.metadata = metadata
        tasks = []
        if isinstance(source, v1.CallItem):
            pipe.push(v1.CallFrame(open=opening, item=source, end=v1.CallEnd()))
        else:
            opening.input_stream = True
            pipe.push(v1.CallFrame(open=opening))
            tasks.append(asyncio.create_task(_feed(pipe, source)))
        self._returned[pipe] = asyncio.Event()
        tasks.append(asyncio.create_task(self._route(pipe, (opening.toolkit, provider), wait, timeout)))
        try:
            while item := await pipe.read():
                yield item
            if pipe.end and pipe.end.failure:
                raise _failure(pipe.end, opening)
        finally:
            self._detach(pipe)
            del self._returned[pipe]
            await _tasks.cancel(*tasks)

    def receive(self, frame: v1.CallFrame) -> None:
        pipe = self.pipes.get(frame.call)
        if not pipe or not pipe.address or pipe.address.peer != frame.peer:
            if not frame.signal:
                self._endpoint.send_close(frame.peer, frame.call, to_caller=False)
            return
        match frame.signal:
            case 0 if frame.sequence == 1 and frame.end.failure == v1.CallEnd.FAILURE_NOT_OFFERED:
                self._reroute(pipe)
            case 0:
                pipe.accept(frame)
                if pipe.end:
                    self._detach(pipe)
            case CallSignal.CALL_SIGNAL_UNDELIVERED:
                pipe.opens_in_doubt -= 1
                if not pipe.opens_in_doubt:
                    self._reroute(pipe)
            case CallSignal.CALL_SIGNAL_REFUSED:
                pipe.opens_in_doubt -= frame.sequence == 1
                self._abort(pipe, _status.from_status(frame.status))
            case CallSignal.CALL_SIGNAL_CLOSE:
                self._abort(pipe, errors.CallCancelled("the provider has given up on the call"))

    def forget_peer(self, peer: int) -> None:
        self._forget_routes(peer)
        for pipe in [pipe for pipe in self.pipes.values() if pipe.address and pipe.address.peer == peer]:
            if pipe.opens_in_doubt:
                self._abort(pipe, errors.ConclaveError("the provider is gone"))
            else:
                self._reroute(pipe)

    def end(self, error: Exception) -> None:
        for pipe in self._returned:
            self._abort(pipe, error)

    async def _route(self, pipe: Pipe, target: tuple[str, str], wait: float, seconds: float | None) -> None:
        """Gives the call a provider, and another one each time that it is returned. Also keeps its time limit."""
        failure: Exception = errors.ToolUnavailable(f"no provider offers {target[0]!r}", toolkit=target[0])
        try:
            async with asyncio.timeout(seconds):
                for _ in range(MAX_PROVIDERS_TRIED):
                    pipe.address = v1.CallFrame(peer=await self._look_up(target, wait), call=next(self._ids))
                    self.pipes[pipe.address.call] = pipe
                    pipe.resend()
                    await self._returned[pipe].wait()
                    self._returned[pipe].clear()
        except TimeoutError, errors.ToolkitNotFound:
            if pipe.opens_in_doubt:
                failure = errors.CallTimeout(f"the tool has not finished in {seconds} s")
        except Exception as error:  # noqa: BLE001 - the call's reader raises it
            failure = error
        pipe.fail(failure)
        self._detach(pipe)

    async def _look_up(self, target: tuple[str, str], wait: float) -> int:
        if target not in self.routes:
            session = self._endpoint.session
            request = v1.GetToolkitRequest(
                parent=session.room, toolkit=target[0], provider=target[1], wait=duration(wait), address_only=True
            )
            reply = await session.ask(v1.ClientFrame(get_toolkit=request), wait)
            if len(self.routes) >= MAX_ROUTES:
                del self.routes[next(iter(self.routes))]
            self.routes[target] = reply.get_toolkit.toolkit.address
        return self.routes[target]

    def _forget_routes(self, peer: int) -> None:
        self.routes = {target: address for target, address in self.routes.items() if address != peer}

    def _reroute(self, pipe: Pipe) -> None:
        if pipe.address:
            self._forget_routes(pipe.address.peer)
        self._detach(pipe)
        pipe.opens_in_doubt = 0
        self._returned[pipe].set()

    def _abort(self, pipe: Pipe, error: Exception) -> None:
        pipe.fail(errors.OutcomeUnknown(f"the tool may have run: {error}") if pipe.opens_in_doubt else error)
        self._detach(pipe)

    def _detach(self, pipe: Pipe) -> None:
        """Stops exchanging frames, which confirms the call's end or cancels the call."""
        if address := pipe.address:
            pipe.address = None
            del self.pipes[address.call]
            if pipe.opens_in_doubt:
                self._endpoint.send_close(address.peer, address.call, to_caller=False)


async def _feed(pipe: Pipe, source: AsyncIterable[v1.CallItem]) -> None:
    try:
        async for item in source:
            await pipe.write(item)
        pipe.push(v1.CallFrame(end=v1.CallEnd()))
    except Exception as error:  # noqa: BLE001 - the call's reader raises it
        pipe.fail(error)


def _failure(end: v1.CallEnd, call: v1.CallOpen) -> errors.ConclaveError:
    match end.failure:
        case v1.CallEnd.FAILURE_TOOL:
            return errors.ToolFailed(end.message, code=str(end.code))
        case v1.CallEnd.FAILURE_NO_SUCH_TOOL:
            return errors.ToolNotFound(
                f"{call.toolkit!r} has no tool {call.tool!r}", toolkit=call.toolkit, tool=call.tool
            )
        case v1.CallEnd.FAILURE_BUSY:
            return errors.CallLimit("the provider serves too many calls")
        case _:
            return errors.OutcomeUnknown("the tool has stopped without a result")
