"""Makes a tool of a Python function, by its signature."""

import asyncio
import inspect
import json
from collections import abc
from concurrent.futures import Executor
from typing import Any, get_args, get_origin

from conclave import _tasks, errors, v1
from conclave._calls.pipe import Pipe
from conclave._values import Payload, adapter, decode, encode

_ASYNC_STREAMS = (abc.AsyncIterable, abc.AsyncIterator, abc.AsyncGenerator)
_STREAMS = (*_ASYNC_STREAMS, abc.Iterator, abc.Generator)


class Function:
    """A function with up to two parameters: the input, and the call's `v1.CallOpen`."""

    def __init__(self, name: str, function: abc.Callable[..., object], threads: Executor) -> None:
        signature = inspect.signature(function, eval_str=True)
        parameters = list(signature.parameters.values())
        if len(parameters) > 2 or (len(parameters) == 2 and parameters[1].name != "call"):
            raise TypeError(f"the tool {name!r} must take one input, and optionally `call`; use a dataclass for more")
        self._function = function
        self._threads = threads
        self._parameter_count = len(parameters)
        self._is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
        self._input_type, reads_stream = _element(parameters[0].annotation if parameters else Any)
        output_type, writes_stream = _element(signature.return_annotation)
        self.tool = v1.Tool(
            name=name,
            description=inspect.getdoc(function),
            input_schema=_schema(self._input_type),
            output_schema=_schema(output_type),
            input_stream=reads_stream,
            output_stream=writes_stream
            or inspect.isgeneratorfunction(function)
            or inspect.isasyncgenfunction(function),
        )

    async def __call__(self, call: v1.CallOpen, pipe: Pipe) -> v1.CallItem | None:
        arguments = [await self._input(pipe), call][: self._parameter_count]
        if self._is_async:
            result = self._function(*arguments)
        else:
            result = await _tasks.in_thread(self._threads, lambda: self._function(*arguments))
        if inspect.isawaitable(result):
            result = await result
        if not isinstance(result, (abc.AsyncIterable, abc.Iterator)):
            return to_item(result)
        async for value in _tasks.iterate(result, self._threads):
            await pipe.write(to_item(value))
        return None

    async def _input(self, pipe: Pipe) -> object:
        loop = asyncio.get_running_loop()

        async def read() -> v1.CallItem | None:
            item = await pipe.read()
            if item is None and pipe.end and pipe.end.failure:
                raise errors.CallCancelled("the caller has broken off its input")
            return item

        async def values() -> abc.AsyncIterator[object]:
            while item := await read():
                yield from_item(item, self._input_type)

        def blocking_values() -> abc.Iterator[object]:
            while item := asyncio.run_coroutine_threadsafe(read(), loop).result():
                yield from_item(item, self._input_type)

        if self.tool.input_stream:
            return values() if self._is_async else blocking_values()
        item = await read()
        if await read():
            raise errors.WrongType("the tool takes one item, not a stream")
        return from_item(item or v1.CallItem(), self._input_type)


def to_item(value: object) -> v1.CallItem:
    data, content_type = encode(value)
    return v1.CallItem(data=data, content_type=content_type)


def from_item(item: v1.CallItem, kind: Any) -> Any:
    if not item.data and not item.content_type and kind not in (bytes, Payload):
        item = to_item(None)
    return decode(item.data, item.content_type, kind)


def _element(annotation: Any) -> tuple[Any, bool]:
    """Returns the type of one item, and whether the annotation is that of a stream."""
    if (get_origin(annotation) or annotation) in _STREAMS:
        return next(iter(get_args(annotation)), Any), True
    return Any if annotation is inspect.Signature.empty else annotation, False


def _schema(kind: Any) -> str:
    return "" if kind in (Any, bytes, Payload) else json.dumps(adapter(kind).json_schema())
