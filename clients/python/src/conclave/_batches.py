"""Joins the writes that are ready at the same time into one request. No write waits for a timer."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from contextvars import Context
from dataclasses import dataclass

from conclave.errors import ConclaveError

#: A commit holds 512 KiB, of which the envelope needs a part.
MAX_BATCH_BYTES = 480 << 10


@dataclass(slots=True)
class _Waiting[W, R]:
    write: W
    count: int
    size: int
    result: asyncio.Future[R]


class Batches[W, R]:
    """Calls `send`, which applies all its writes or none. With one request in flight, writes keep their order."""

    def __init__(self, send: Callable[[list[W]], Awaitable[Sequence[R]]], max_count: int, max_requests: int) -> None:
        self._send = send
        self._max_count = max_count
        self._max_requests = max_requests
        self._waiting: deque[_Waiting[W, R]] = deque()
        self._senders: set[asyncio.Task[None] | None] = set()

    def add(self, write: W, count: int, size: int) -> asyncio.Future[R]:
        result: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._waiting.append(_Waiting(write, count, size, result))
        if len(self._senders) < self._max_requests:
            # A batch belongs to the trace of no single caller.
            self._senders.add(asyncio.create_task(self._drain(), context=Context()))
        return result

    async def _drain(self) -> None:
        try:
            while batch := self._take():
                await self._deliver(batch)
        finally:
            self._senders.discard(asyncio.current_task())

    def _take(self) -> list[_Waiting[W, R]]:
        batch: list[_Waiting[W, R]] = []
        count = size = 0
        while self._waiting:
            first = self._waiting[0]
            if not first.result.cancelled():
                count += first.count
                size += first.size
                if batch and (count > self._max_count or size > MAX_BATCH_BYTES):
                    break
                batch.append(first)
            self._waiting.popleft()
        return batch

    async def _deliver(self, batch: list[_Waiting[W, R]]) -> None:
        try:
            results = await self._send([waiting.write for waiting in batch])
        except Exception as error:  # noqa: BLE001 - the callers get the error
            if len(batch) > 1 and is_refusal(error):
                # One bad write must not fail the others.
                await self._deliver(batch[: len(batch) // 2])
                await self._deliver(batch[len(batch) // 2 :])
            for waiting in batch:
                if not waiting.result.done():
                    waiting.result.set_exception(error)
        else:
            for waiting, result in zip(batch, results, strict=True):
                if not waiting.result.done():
                    waiting.result.set_result(result)


def is_refusal(error: Exception) -> bool:
    """True if the request certainly had no effect, and its content may be the cause."""
    if not isinstance(error, ConclaveError) or error.is_transient or error.reason.startswith("TOKEN_"):
        return False
    return error.reason not in ("", "OUTCOME_UNKNOWN", "NOT_YET_AVAILABLE")
