"""What one attempt of a job has written to its streams, and which step wrote it.

A retry starts a stream anew, but skips its finished steps. So a step keeps its appends, and the retry repeats them.
A step that cannot keep them is not stored, and runs again.
"""

import asyncio
from contextvars import ContextVar
from dataclasses import dataclass, field

from conclave import v1
lazy from conclave.streams import Writer

#: The type of a step's value that has appends: a `CommitRequest` with them, and last an `update_job` with the result.
STEP_WITH_APPENDS = "application/vnd.conclave.step+protobuf"
MAX_STEP_BYTES = 256 << 10


@dataclass(slots=True, eq=False)
class Output:
    step_names: set[str] = field(default_factory=set)
    running: set[Step] = field(default_factory=set)
    open_writers: dict[str, Writer] = field(default_factory=dict)
    #: Streams that a writer has finished. Further writers continue them.
    written: set[str] = field(default_factory=set)
    #: Streams whose writers have failed. They must not become complete with the job.
    broken: set[str] = field(default_factory=set)
    newest_progress: v1.JobValue | None = None
    reporting: asyncio.Lock = field(default_factory=asyncio.Lock)

    def enclosing(self) -> list[Step]:
        return [step for step in enclosing_steps.get() if step in self.running]


@dataclass(slots=True, eq=False)
class Step:
    output: Output
    #: The streams whose writers were open when the step began.
    reachable: set[str]
    #: True if one of them got data from outside all steps, which may have come from a callback of this step.
    is_unclear: bool = False
    #: By path: the request that opens the stream again, and the data.
    appends: dict[str, tuple[v1.AppendToStreamRequest, bytearray]] = field(default_factory=dict)

    async def value_to_store(self, result: v1.JobValue) -> v1.JobValue | None:
        if self.is_unclear:
            return None
        if not self.appends:
            return result
        commit = v1.CommitRequest()
        for path, (opening, data) in self.appends.items():
            if writer := self.output.open_writers.get(path):
                await writer.flush()
            append = commit.writes.add(append_to_stream=opening).append_to_stream
            append.name, append.data = f"streams/{path}", bytes(data)
        commit.writes.add(update_job=v1.UpdateJobRequest(result=result))
        if commit.ByteSize() > MAX_STEP_BYTES:
            return None
        return v1.JobValue(data=commit.SerializeToString(), content_type=STEP_WITH_APPENDS)


enclosing_steps: ContextVar[tuple[Step, ...]] = ContextVar("conclave_steps", default=())


def unpack(stored: v1.JobValue) -> tuple[list[v1.AppendToStreamRequest], v1.JobValue]:
    """Returns the appends and the result of a step."""
    if stored.content_type != STEP_WITH_APPENDS:
        return [], stored
    *appends, last = v1.CommitRequest.FromString(stored.data).writes
    return [write.append_to_stream for write in appends], last.update_job.result
