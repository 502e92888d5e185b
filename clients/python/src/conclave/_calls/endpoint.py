"""Connects the calls of a session to its stream."""

from collections import deque

from conclave import errors, v1
from conclave._calls.caller import Caller
from conclave._calls.pipe import Pipe
from conclave._calls.provider import Provider
from conclave.v1 import CallSignal
lazy from conclave._session import Session

MAX_BATCH_FRAMES = 1024
MAX_BATCH_BYTES = 1 << 20


class Endpoint:
    def __init__(self, session: Session) -> None:
        self.session = session
        self.caller = Caller(self)
        self.provider = Provider(self)
        # The calls that may have frames to send, in the order of their turns.
        self._ready: dict[Pipe, None] = {}
        self._closes: deque[v1.CallFrame] = deque()
        self._is_used = self._owes_greeting = False

    def new_pipe(self) -> Pipe:
        self._is_used = True
        return Pipe(self._schedule)

    def send_close(self, peer: int, call: int, *, to_caller: bool) -> None:
        self._closes.append(
            v1.CallFrame(peer=peer, call=call, to_caller=to_caller, signal=CallSignal.CALL_SIGNAL_CLOSE)
        )
        self.session.has_output.set()

    def next_batch(self) -> v1.ClientFrame | None:
        frames = [self._closes.popleft() for _ in range(min(len(self._closes), MAX_BATCH_FRAMES))]
        size = 0
        while self._ready and len(frames) < MAX_BATCH_FRAMES and size < MAX_BATCH_BYTES:
            pipe = next(iter(self._ready))
            del self._ready[pipe]
            if frame := pipe.next_frame():
                frames.append(frame)
                size += frame.ByteSize()
                self._ready[pipe] = None
        if not frames and not self._owes_greeting:
            return None
        self._owes_greeting = False
        return v1.ClientFrame(call_batch=v1.CallBatch(frames=frames))

    def receive(self, batch: v1.CallBatch) -> None:
        for frame in batch.frames:
            match frame.signal:
                case CallSignal.CALL_SIGNAL_RESEND:
                    for pipe in self._pipes(frame.peer):
                        pipe.resend()
                case CallSignal.CALL_SIGNAL_PROBE:
                    for pipe in self._pipes(frame.peer):
                        pipe.report()
                case CallSignal.CALL_SIGNAL_LEFT | CallSignal.CALL_SIGNAL_LOST:
                    self.caller.forget_peer(frame.peer)
                    self.provider.forget_peer(frame.peer)
                case CallSignal.CALL_SIGNAL_WITHDRAWN:
                    self.provider.end_offers(errors.ParticipantNotFound("the toolkit's participant has left the room"))
                case _:
                    (self.caller if frame.to_caller else self.provider).receive(frame)

    def resume(self) -> None:
        """Restores toolkits and calls after a Welcome, before which any frame may have been lost."""
        self._owes_greeting = self._is_used
        self.caller.routes.clear()
        self.provider.register_again()
        for pipe in self._pipes(None):
            pipe.resend()
        self.session.has_output.set()

    def end(self, error: Exception) -> None:
        self.caller.end(error)
        self.provider.end(error)

    def _pipes(self, peer: int | None) -> list[Pipe]:
        pipes = [*self.caller.pipes.values(), *self.provider.pipes.values()]
        return [pipe for pipe in pipes if pipe.address and peer in (None, pipe.address.peer)]

    def _schedule(self, pipe: Pipe) -> None:
        if pipe.address:
            self._ready[pipe] = None
            self.session.has_output.set()
