"""Offers functions to a room as tools, and calls the tools of others."""

from collections.abc import AsyncGenerator, AsyncIterable, Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing
from typing import TypedDict, Unpack

from conclave import _tasks, v1
from conclave._calls.function import Function, from_item, to_item
from conclave._calls.provider import Offer
from conclave._pages import pages
from conclave._values import T
lazy from conclave.room import Room

__all__ = ["CallOptions", "Functions", "Offer", "Tools"]

DEFAULT_TIMEOUT_SECONDS = 60.0
MAX_THREADS = 64

Functions = Mapping[str, Callable[..., object]] | Iterable[Callable[..., object]]


class CallOptions(TypedDict, total=False):
    """Options of a call. Times are seconds."""

    #: The participant that offers the toolkit; required for a private one.
    provider: str
    #: Time to wait for the toolkit to appear; at most 60.
    wait: float
    #: Default: 60 for `call`, and none for `stream`.
    timeout: float | None
    metadata: bytes


class Tools:
    """A call runs at most once, and continues when a host or a gateway fails."""

    def __init__(self, room: Room) -> None:
        self._room = room

    async def offer(self, toolkit: str, functions: Functions, *, description: str = "", private: bool = False) -> Offer:
        """Registers a toolkit. Docstrings describe its tools, and annotations check their inputs.

        A generator streams its output, and an input annotated as an iterator is a stream.
        Functions without `async` run in threads.
        """
        named = functions if isinstance(functions, Mapping) else {function.__name__: function for function in functions}
        threads = ThreadPoolExecutor(MAX_THREADS, "conclave-tool")
        served = {name: Function(name, function, threads) for name, function in named.items()}
        tools = [function.tool for function in served.values()]
        described = v1.Toolkit(name=toolkit, description=description, private=private, tools=tools)
        return await self._room._session().calls.provider.offer(described, served)

    async def call(
        self, toolkit: str, tool: str, input: object = None, type: type[T] | None = None, **options: Unpack[CallOptions]
    ) -> T:
        """Returns the last item of a tool's output. An iterator as `input` is sent as a stream."""
        options.setdefault("timeout", DEFAULT_TIMEOUT_SECONDS)
        last = v1.CallItem()
        async for item in self._open(toolkit, tool, input, options):
            last = item
        result: T = from_item(last, type)
        return result

    async def stream(
        self, toolkit: str, tool: str, input: object = None, type: type[T] | None = None, **options: Unpack[CallOptions]
    ) -> AsyncGenerator[T]:
        """Yields a tool's output. Leaving the loop cancels the call."""
        async with aclosing(self._open(toolkit, tool, input, options)) as items:
            async for item in items:
                yield from_item(item, type)

    async def list(self, *, provider: str = "") -> AsyncGenerator[v1.Toolkit]:
        """Lists the public toolkits, or all toolkits of one participant."""
        request = v1.ListToolkitsRequest(parent=self._room.path, provider=provider)
        async for page in pages(self._room.raw.list_toolkits, request):
            for toolkit in page.toolkits:
                yield toolkit

    def _open(self, toolkit: str, tool: str, input: object, options: CallOptions) -> AsyncGenerator[v1.CallItem]:
        caller = self._room._session().calls.caller
        opening = v1.CallOpen(toolkit=toolkit, tool=tool)
        if isinstance(input, (AsyncIterable, Iterator)):
            return caller.call(opening, (to_item(value) async for value in _tasks.iterate(input)), **options)
        return caller.call(opening, to_item(input), **options)
