"""Serves calls. Invariant: a call is remembered for as long as its caller can resend it, so it runs at most once."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Self

from conclave import errors, v1
from conclave._calls.pipe import Pipe
from conclave._connection import log
from conclave._status import shorten
from conclave.v1 import CallSignal
lazy from conclave._calls.endpoint import Endpoint

MAX_RUNNING_CALLS = 4096
#: Includes the finished and refused calls that their callers have not confirmed.
MAX_REMEMBERED_CALLS = 2 * MAX_RUNNING_CALLS
MAX_LOST_CALLERS = 65_536
MAX_MESSAGE_BYTES = 4096
PROBE_SECONDS = 0.02

#: Runs a tool, and returns the item to send with the end of its output.
Serve = Callable[[v1.CallOpen, Pipe], Awaitable[v1.CallItem | None]]
#: The caller's address and the call's id.
Key = tuple[int, int]


class Offer:
    """A toolkit that stays registered across reconnects. `async with` withdraws it at the end."""

    def __init__(self, provider: Provider, toolkit: v1.Toolkit, tools: Mapping[str, Serve]) -> None:
        self.toolkit = toolkit
        self._provider = provider
        self._tools = tools
        self._running: set[asyncio.Task[None]] = set()
        self._has_ended = asyncio.Event()
        self._error: BaseException | None = None

    async def wait(self) -> None:
        """Waits until the offer is withdrawn. Raises the error if something else ends it."""
        await self._has_ended.wait()
        if self._error:
            raise self._error

    async def withdraw(self) -> None:
        """Removes the toolkit, and waits for its running calls."""
        await self._provider.withdraw(self)
        if self._running:
            await asyncio.wait(self._running)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.withdraw()


class Provider:
    def __init__(self, endpoint: Endpoint) -> None:
        self.pipes: dict[Key, Pipe] = {}
        self._endpoint = endpoint
        self._session = endpoint.session
        self._offers: dict[str, Offer] = {}
        self._running: dict[Key, asyncio.Task[None]] = {}
        # For each caller, the highest id among the calls that were dropped without its confirmation.
        self._lost_callers: dict[int, int] = {}

    async def offer(self, toolkit: v1.Toolkit, tools: Mapping[str, Serve]) -> Offer:
        if earlier := self._offers.get(toolkit.name):
            self._end_offer(earlier, errors.Superseded("the toolkit was offered again"))
        offer = self._offers[toolkit.name] = Offer(self, toolkit, tools)
        try:
            await self._session.ask(self._registration(offer))
        except BaseException as error:
            self._end_offer(offer, error)
            raise
        return offer

    async def withdraw(self, offer: Offer) -> None:
        if self._end_offer(offer, None):
            request = v1.UnregisterToolkitRequest(parent=self._session.room, toolkit=offer.toolkit.name)
            await self._session.ask(v1.ClientFrame(unregister_toolkit=request))

    def register_again(self) -> None:
        for offer in self._offers.values():

            def check(reply: asyncio.Future[v1.ServerFrame], offer: Offer = offer) -> None:
                if error := reply.exception():
                    self._end_offer(offer, error)

            self._session.request(self._registration(offer)).add_done_callback(check)

    def receive(self, frame: v1.CallFrame) -> None:
        key = (frame.peer, frame.call)
        if frame.signal == CallSignal.CALL_SIGNAL_REFUSED:
            self._give_up(key)
            self._endpoint.send_close(*key, to_caller=True)
        elif frame.signal == CallSignal.CALL_SIGNAL_CLOSE:
            self._drop(key)
        elif frame.signal:
            return
        elif pipe := self.pipes.get(key):
            pipe.accept(frame)
        elif frame.received or frame.call <= self._lost_callers.get(frame.peer, -1) or self._is_full():
            self._endpoint.send_close(*key, to_caller=True)
        elif frame.HasField("open"):
            self._start(key, frame)

    def forget_peer(self, peer: int) -> None:
        for key in [key for key in self.pipes if key[0] == peer]:
            self._give_up(key)

    async def settle(self) -> None:
        """Waits until the callers have confirmed the finished calls, which an empty frame prompts them to do."""
        while finished := self.pipes.keys() - self._running.keys():
            for key in finished:
                self.pipes[key].report()
            await asyncio.sleep(PROBE_SECONDS)

    def end_offers(self, error: Exception) -> None:
        for offer in list(self._offers.values()):
            self._end_offer(offer, error)

    def end(self, error: Exception) -> None:
        self.end_offers(error)
        for key in list(self.pipes):
            self._drop(key)

    def _is_full(self) -> bool:
        return len(self.pipes) >= MAX_REMEMBERED_CALLS

    def _registration(self, offer: Offer) -> v1.ClientFrame:
        request = v1.RegisterToolkitRequest(parent=self._session.room, toolkit=offer.toolkit)
        return v1.ClientFrame(register_toolkit=request)

    def _end_offer(self, offer: Offer, error: BaseException | None) -> bool:
        if offer._has_ended.is_set():
            return False
        del self._offers[offer.toolkit.name]
        offer._error = error
        offer._has_ended.set()
        return True

    def _start(self, key: Key, frame: v1.CallFrame) -> None:
        pipe = self.pipes[key] = self._endpoint.new_pipe()
        pipe.address = v1.CallFrame(peer=frame.peer, call=frame.call, to_caller=True)
        pipe.accept(frame)
        offer = self._offers.get(frame.open.toolkit)
        if offer is None:
            failure = v1.CallEnd.FAILURE_NOT_OFFERED
        elif frame.open.tool not in offer._tools:
            failure = v1.CallEnd.FAILURE_NO_SUCH_TOOL
        elif len(self._running) >= MAX_RUNNING_CALLS:
            failure = v1.CallEnd.FAILURE_BUSY
        else:
            task = self._running[key] = asyncio.create_task(_run(offer._tools[frame.open.tool], frame.open, pipe))
            offer._running.add(task)
            task.add_done_callback(offer._running.discard)
            task.add_done_callback(lambda _: self._running.pop(key, None))
            return
        pipe.push(v1.CallFrame(end=v1.CallEnd(failure=failure)))

    def _give_up(self, key: Key) -> None:
        peer, call = key
        self._lost_callers[peer] = max(call, self._lost_callers.get(peer, 0))
        if len(self._lost_callers) > MAX_LOST_CALLERS:
            del self._lost_callers[next(iter(self._lost_callers))]
        self._drop(key)

    def _drop(self, key: Key) -> None:
        if pipe := self.pipes.pop(key, None):
            pipe.address = None
            pipe.fail(errors.CallCancelled("the caller has cancelled the call or left"))
        if task := self._running.get(key):
            task.cancel()


async def _run(serve: Serve, call: v1.CallOpen, pipe: Pipe) -> None:
    try:
        pipe.push(v1.CallFrame(item=await serve(call, pipe), end=v1.CallEnd()))
    except asyncio.CancelledError:
        pipe.push(v1.CallFrame(end=v1.CallEnd(failure=v1.CallEnd.FAILURE_ABANDONED)))
        raise
    except Exception as error:  # noqa: BLE001 - the caller gets the error
        end = v1.CallEnd(failure=v1.CallEnd.FAILURE_TOOL)
        text = str(error) or type(error).__name__
        if isinstance(error, (errors.ToolFailed, errors.WrongType)):
            text = error.message
            with suppress(ValueError):
                end.code = int(error.metadata.get("code", 0))
        else:
            log.exception("the tool %r has failed", call.tool)
        end.message = shorten(text, MAX_MESSAGE_BYTES)
        pipe.push(v1.CallFrame(end=end))
