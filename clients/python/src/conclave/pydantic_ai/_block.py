"""Ties the agent runs in a `with` block to a job, and names their steps."""

import asyncio
import hashlib
import inspect
from collections import Counter
from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

from pydantic_ai.durable_exec import is_non_retryable, record_durable_unit, replay_scope

from conclave import errors
from conclave._connection import log
from conclave._replay.output import Step, enclosing_steps
from conclave._replay.run import MAX_NAME_BYTES
from conclave.jobs import Job
from conclave.pydantic_ai._approvals import Ask
from conclave.streams import Writer

#: Leaves room for the suffixes that a job adds to the name of a step.
MAX_OWN_NAME_BYTES = MAX_NAME_BYTES - 8
DIGEST_LENGTH = 24


@contextmanager
def steps_of(
    job: Job[Any],
    name: str = "",
    *,
    text: Writer | None = None,
    ask: Ask | None = None,
    approval_timeout: float | None = None,
) -> Generator[None]:
    """Makes agents with `ConclaveDurability` run in steps of `job`. Further blocks of a job each need a `name`.

    `text` gets the models' text while it streams. `ask` gets the calls that need approval, in a step before the job
    parks. A call without a verdict after `approval_timeout` seconds is denied.
    """
    if not inspect.iscoroutinefunction(job.step):
        raise errors.Reject("steps_of needs the job of an asynchronous handler; use conclave.connect")
    token = innermost_block.set(Block(job, name, text, ask, approval_timeout))
    try:
        with replay_scope():
            yield
    except Exception as error:
        if not is_non_retryable(error):
            raise
        # The sender sees the reason of a rejection, and the message may quote a model or a tool.
        log.warning("an agent of the job %s has failed", job.id, exc_info=error)
        raise errors.Reject(f"the agent has failed with {type(error).__name__}; see the worker's log") from error
    finally:
        innermost_block.reset(token)


@dataclass(slots=True, eq=False)
class AgentRun:
    id: str | None
    #: The tool calls that have not ended.
    calls: set[asyncio.Task[object]] = field(default_factory=set)


@dataclass(slots=True, eq=False)
class Block:
    job: Job[Any]
    name: str
    text: Writer | None
    ask: Ask | None
    approval_timeout: float | None
    #: The runs in progress, by the name of their agent.
    runs: dict[str, AgentRun] = field(default_factory=dict)
    _enclosing: tuple[Step, ...] = field(default_factory=enclosing_steps.get)
    _counts: Counter[str] = field(default_factory=Counter)

    @property
    def is_in_step(self) -> bool:
        """True in a step that began in the block. A replay skips that step, so its inside must take no names."""
        return enclosing_steps.get() != self._enclosing

    def next_name(self, *parts: str) -> str:
        """Joins the parts, and numbers the repetitions."""
        stem = ":".join(filter(None, (self.name, *parts)))
        self._counts[stem] += 1
        name = f"{stem}:{self._counts[stem]}"
        if len(data := name.encode()) <= MAX_OWN_NAME_BYTES:
            return name
        start = data[: MAX_OWN_NAME_BYTES - DIGEST_LENGTH - 1].decode(errors="ignore")
        return f"{start}:{hashlib.sha256(data).hexdigest()[:DIGEST_LENGTH]}"

    async def step(self, name: str, function: Callable[[], Awaitable[object]]) -> object:
        has_run = False

        def run() -> Awaitable[object]:
            nonlocal has_run
            has_run = True
            return function()

        try:
            return await self.job.step(name, run)
        finally:
            record_durable_unit(executed=has_run)


innermost_block: ContextVar[Block | None] = ContextVar("conclave_agent_block", default=None)


def current_block() -> Block | None:
    """Returns the block in which an agent would make steps here."""
    block = innermost_block.get()
    return None if block is None or block.is_in_step else block
