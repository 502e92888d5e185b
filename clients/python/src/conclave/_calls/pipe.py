"""One end of one call: numbers frames, keeps them until they are confirmed, and counts credit."""

import asyncio
from collections import deque
from collections.abc import Callable

from conclave import errors, v1
from conclave._status import check_size

MAX_ITEM_BYTES = 16 << 20
PART_BYTES = 256 << 10
WINDOW_BYTES = 512 << 10
FRAME_COST = 256
#: Less credit than this waits for a frame that is sent anyway.
REPORT_BYTES = WINDOW_BYTES // 4


class Pipe:
    """Calls `on_ready` whenever `next_frame` may have a frame."""

    def __init__(self, on_ready: Callable[[Pipe], None]) -> None:
        #: The fields `peer`, `call` and `to_caller` of all frames; `None` while the caller looks for a provider.
        self.address: v1.CallFrame | None = None
        #: Copies of the call's first frame that were sent and not returned. While there is none, the tool has not run.
        self.opens_in_doubt = 0
        #: The end of the incoming direction.
        self.end: v1.CallEnd | None = None
        self.error: Exception | None = None
        self._on_ready = on_ready
        self._changed = asyncio.Event()
        # Outgoing frames, each with the total cost of the frames before it.
        self._unconfirmed: deque[tuple[v1.CallFrame, int]] = deque()
        self._next_index = self._sequence = self._written = self._credited = 0
        self._unread: deque[v1.CallFrame] = deque()
        self._parts: list[v1.CallItem] = []
        self._received = self._arrived = self._consumed = self._reported = self._item_bytes = 0
        self._owes_report = False

    def push(self, frame: v1.CallFrame) -> None:
        """Queues a frame whatever the credit is, in parts if its item is large."""
        data = frame.item.data
        check_size("item", len(data), MAX_ITEM_BYTES)
        parts = [frame]
        if len(data) > PART_BYTES:
            frame.item.data = data[:PART_BYTES]
            for start in range(PART_BYTES, len(data), PART_BYTES):
                parts[-1].continued = True
                parts.append(v1.CallFrame(item=v1.CallItem(data=data[start : start + PART_BYTES])))
            if frame.HasField("end"):
                parts[-1].MergeFrom(v1.CallFrame(end=frame.end))
                frame.ClearField("end")
        for part in parts:
            part.sequence = self._sequence = self._sequence + 1
            self._unconfirmed.append((part, self._written))
            self._written += _cost(part)
        self._on_ready(self)

    async def write(self, item: v1.CallItem) -> None:
        while self._written >= self._credited + WINDOW_BYTES:
            await self._wait()
        self.push(v1.CallFrame(item=item))

    async def read(self) -> v1.CallItem | None:
        """Returns the next item, or `None` at the end."""
        while self._unread or self.end is None:
            if not self._unread:
                await self._wait()
                continue
            frame = self._unread.popleft()
            self._parts.append(frame.item)
            self._consumed += _cost(frame)
            if self._consumed - self._reported >= REPORT_BYTES:
                self.report()
            if not frame.continued:
                parts, self._parts = self._parts, []
                parts[0].data = b"".join(part.data for part in parts)
                return parts[0]
        return None

    def next_frame(self) -> v1.CallFrame | None:
        if self.address is None:
            return None
        frame = v1.CallFrame(received=self._received, consumed=self._consumed)
        frame.MergeFrom(self.address)
        if self._next_index < len(self._unconfirmed):
            part, offset = self._unconfirmed[self._next_index]
            if not part.HasField("item") or offset < self._credited + WINDOW_BYTES:
                frame.MergeFrom(part)
                self._next_index += 1
                self.opens_in_doubt += part.HasField("open")
        if not frame.sequence and not self._owes_report:
            return None
        self._owes_report = False
        self._reported = self._consumed
        return frame

    def accept(self, frame: v1.CallFrame) -> None:
        """Takes a frame's confirmations, and its content if it is the next one."""
        self._changed.set()
        while self._unconfirmed and self._unconfirmed[0][0].sequence <= frame.received:
            self._unconfirmed.popleft()
            self._next_index = max(0, self._next_index - 1)
        # Unconfirmed frames earn no credit, or a reader could make them pile up.
        confirmed = self._unconfirmed[0][1] if self._unconfirmed else self._written
        self._credited = max(self._credited, min(frame.consumed, confirmed))
        self._owes_report |= 0 < frame.sequence <= self._received
        self._on_ready(self)
        if frame.sequence != self._received + 1 or self.end or self.error:
            return
        if frame.HasField("item"):
            size = self._item_bytes + len(frame.item.data)
            if self._arrived >= self._consumed + WINDOW_BYTES or size > MAX_ITEM_BYTES:
                return self.fail(errors.OutcomeUnknown("the other end of the call has sent more than it may"))
            self._item_bytes = size if frame.continued else 0
            self._arrived += _cost(frame)
            self._unread.append(frame)
        self._received += 1
        if frame.HasField("end"):
            self.end = frame.end

    def report(self) -> None:
        """Sends the confirmations, in an empty frame if need be."""
        self._owes_report = True
        self._on_ready(self)

    def resend(self) -> None:
        self._next_index = 0
        self.report()

    def fail(self, error: Exception) -> None:
        self.error = self.error or error
        self._changed.set()

    async def _wait(self) -> None:
        if self.error:
            raise self.error
        self._changed.clear()
        await self._changed.wait()


def _cost(frame: v1.CallFrame) -> int:
    if not frame.HasField("item"):
        return 0
    return FRAME_COST + len(frame.item.content_type.encode()) + len(frame.item.metadata) + len(frame.item.data)
