"""Stands in for a room's streams."""

from dataclasses import dataclass, field

from conclave import errors, v1
from conclave.testing._jobs import Jobs, Record

_State = v1.StreamState
_WITH_JOB = {
    v1.JobState.JOB_STATE_COMPLETE: _State.STREAM_STATE_COMPLETE,
    v1.JobState.JOB_STATE_FAILED: _State.STREAM_STATE_FAILED,
    v1.JobState.JOB_STATE_CANCELLED: _State.STREAM_STATE_CANCELLED,
}


@dataclass
class _Stream:
    data: bytearray = field(default_factory=bytearray)
    owner: Record | None = None
    #: The attempt that wrote last.
    attempt: int = 0
    closed: v1.CloseStreamRequest | None = None

    def state(self) -> v1.StreamState:
        if self.closed is not None:
            return _State.STREAM_STATE_FAILED if self.closed.error else _State.STREAM_STATE_COMPLETE
        if self.owner is None or self.owner.job.state not in _WITH_JOB:
            return _State.STREAM_STATE_OPEN
        state = _WITH_JOB[self.owner.job.state]
        is_stale = state == _State.STREAM_STATE_COMPLETE and self.attempt <= self.owner.failed_in
        return _State.STREAM_STATE_FAILED if is_stale else state


class Streams:
    def __init__(self, jobs: Jobs) -> None:
        self._jobs = jobs
        self._streams: dict[str, _Stream] = {}

    def append(self, request: v1.AppendToStreamRequest) -> v1.AppendToStreamResponse:
        writer = request.writer
        owner = self._jobs.held(writer.job, writer.attempt) if writer.job else None
        stream = self._streams.setdefault(_path(request.name), _Stream())
        if stream.state() != _State.STREAM_STATE_OPEN:
            raise errors.StreamClosed(f"the stream {_path(request.name)} has ended")
        is_kept = owner is not None and owner.failed_in < stream.attempt <= owner.parked_in
        if request.restart and not is_kept:
            stream.data.clear()
        stream.owner, stream.attempt = owner, writer.attempt
        stream.data += request.data
        return v1.AppendToStreamResponse(end_offset=len(stream.data))

    def close(self, request: v1.CloseStreamRequest) -> v1.CloseStreamResponse:
        self._streams.setdefault(_path(request.name), _Stream()).closed = request
        return v1.CloseStreamResponse()

    def read(self, request: v1.ReadStreamRequest) -> v1.ReadStreamResponse:
        if (stream := self._streams.get(path := _path(request.name))) is None:
            raise errors.StreamNotFound(f"the stream {path} does not exist")
        end = len(stream.data)
        piece = v1.StreamPiece(data=bytes(stream.data[request.offset :]), next_offset=end, attempt=stream.attempt)
        return v1.ReadStreamResponse(piece=piece, stream=v1.Stream(path=path, end_offset=end, state=stream.state()))


def _path(name: str) -> str:
    return name.split("/", 3 if name.startswith("rooms/") else 1)[-1]
