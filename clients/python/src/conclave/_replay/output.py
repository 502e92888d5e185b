"""What one attempt of a job has written to its streams, and which step wrote it.

A retry starts a stream anew, but skips its finished steps. So a step keeps its appends, and the retry repeats them.
A wake keeps the stream instead, so the replay drops what the handler appends before it passes its wait.
"""

from collections import Counter
from contextvars import ContextVar
from dataclasses import dataclass, field

from conclave import errors, v1
lazy from conclave.streams import Writer

#: The type of a step's value that has appends: a `CommitRequest` with them, then a `close_stream` for each mark, and
#: last an `update_job` with the result.
STEP_WITH_APPENDS = "application/vnd.conclave.step+protobuf"
MAX_STEP_BYTES = 256 << 10
#: Marks a stream whose data did not fit into the step.
TOO_LARGE = "too large"
#: Marks a stream that got data from outside all steps, which may have come from a callback of the step.
UNCLEAR = "unclear"
#: Marks a stream whose writer has failed inside the step.
BROKEN = "broken"


@dataclass(slots=True, eq=False)
class Output:
    running: set[Step] = field(default_factory=set)
    open_writers: dict[str, Writer] = field(default_factory=dict)
    #: Streams that a writer has finished. Further writers continue them.
    written: set[str] = field(default_factory=set)
    #: Streams whose writers have failed. They must not become complete with the job.
    broken: set[str] = field(default_factory=set)
    #: Streams that lack the data of a step. They must not become complete either.
    cut: set[str] = field(default_factory=set)
    #: Streams that still have what the job wrote before it parked.
    kept: set[str] = field(default_factory=set)
    #: True if data was dropped from a stream that a retry would start anew.
    has_dropped: bool = False
    #: By kept stream: the number of its bytes that the replay has not appended again.
    unrepeated: Counter[str] = field(default_factory=Counter)
    #: By kept stream: the number of bytes after the wait that may be those, from a branch that is slow to replay.
    doubtful: Counter[str] = field(default_factory=Counter)

    def enclosing(self) -> list[Step]:
        return [step for step in enclosing_steps.get() if step in self.running]

    def note(self, path: str, opening: v1.AppendToStreamRequest, data: bytes) -> None:
        """Adds an append to the steps that make it."""
        for step in self.enclosing():
            # A resumed stream keeps its data by itself.
            step.appends.setdefault(path, (opening, bytearray()))[1].extend(data if opening.restart else b"")

    def note_outside_steps(self, path: str) -> None:
        for step in self.running:
            if path in step.reachable:
                step.mark(path, UNCLEAR)

    def note_after_wait(self, path: str, data: bytes) -> None:
        if not self.running and len(data) <= self.unrepeated[path]:
            self.doubtful[path] += len(data)

    def check_repeats(self) -> None:
        """Ends the attempt if a stream may have some text twice. The next one starts it anew."""
        if any(0 < self.unrepeated[path] <= count for path, count in self.doubtful.items()):
            raise errors.Retry("a branch has appended after its wait, so the streams start anew", 0, spare=True)

    async def prepare_parking(self) -> None:
        self.check_repeats()
        for writer in list(self.open_writers.values()):
            await writer._sent()


@dataclass(slots=True, eq=False)
class Step:
    """A step that runs, or has run."""

    #: The streams whose writers were open when the step began.
    reachable: set[str] = field(default_factory=set)
    #: By path: the request that opens the stream again, and the data.
    appends: dict[str, tuple[v1.AppendToStreamRequest, bytearray]] = field(default_factory=dict)
    marks: dict[str, str] = field(default_factory=dict)
    #: The names of the steps inside it.
    inner: set[str] = field(default_factory=set)

    def mark(self, path: str, mark: str) -> None:
        """Keeps the gravest mark of a stream."""
        self.marks[path] = max(mark, self.marks.get(path, mark), key=[UNCLEAR, TOO_LARGE, BROKEN].index)

    def pack(self, result: v1.JobValue) -> v1.JobValue:
        if not self.appends and not self.marks:
            return result
        while True:
            commit = self._as_commit(result)
            sizes = {path: len(data) for path, (_, data) in self.appends.items() if data}
            if commit.ByteSize() <= MAX_STEP_BYTES or not sizes:
                return v1.JobValue(data=commit.SerializeToString(), content_type=STEP_WITH_APPENDS)
            largest = max(sizes, key=sizes.__getitem__)
            self.appends[largest][1].clear()
            self.mark(largest, TOO_LARGE)

    def _as_commit(self, result: v1.JobValue) -> v1.CommitRequest:
        commit = v1.CommitRequest()
        for path, (opening, data) in self.appends.items():
            append = commit.writes.add(append_to_stream=opening).append_to_stream
            append.name, append.data = f"streams/{path}", bytes(data)
        for path, mark in self.marks.items():
            commit.writes.add(close_stream=v1.CloseStreamRequest(name=f"streams/{path}", error=mark))
        commit.writes.add(update_job=v1.UpdateJobRequest(result=result))
        return commit


enclosing_steps: ContextVar[tuple[Step, ...]] = ContextVar("conclave_steps", default=())


def unpack(stored: v1.JobValue) -> tuple[Step, v1.JobValue]:
    """Returns the output and the result of a stored step."""
    step = Step()
    if stored.content_type != STEP_WITH_APPENDS:
        return step, stored
    *writes, last = v1.CommitRequest.FromString(stored.data).writes
    for write in writes:
        if write.HasField("close_stream"):
            step.marks[write.close_stream.name.removeprefix("streams/")] = write.close_stream.error
        else:
            append = write.append_to_stream
            step.appends[append.name.removeprefix("streams/")] = append, bytearray(append.data)
    return step, last.update_job.result
