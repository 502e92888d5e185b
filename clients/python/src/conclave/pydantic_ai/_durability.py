"""The capability that hands an agent's work to the job of the enclosing `steps_of`."""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Mapping
from typing import Any

from pydantic_ai import (
    AbstractToolset,
    AgentRunResult,
    AgentStreamEvent,
    DeferredToolRequests,
    DeferredToolResults,
    ExternalToolset,
    FunctionToolset,
    PartDeltaEvent,
    PartStartEvent,
    RunContext,
    TextPart,
    TextPartDelta,
)
from pydantic_ai.agent import EventStreamHandler
from pydantic_ai.capabilities import WrapRunHandler
from pydantic_ai.durable_exec import JSON_CODEC, BaseDurabilityCapability, DurabilityEngineSpec
from pydantic_ai.models import Model

from conclave import _tasks, errors
from conclave._replay.run import GRACE_SECONDS
from conclave.pydantic_ai._approvals import await_approvals
from conclave.pydantic_ai._backend import Backend
from conclave.pydantic_ai._block import AgentRun, current_block, innermost_block
from conclave.streams import Writer


class ConclaveDurability[Deps = Any](BaseDurabilityCapability[Deps]):
    """Makes an agent's model requests and tool calls steps inside `steps_of`, and changes nothing elsewhere."""

    engine_spec = DurabilityEngineSpec(
        engine_name="Conclave",
        durable_unit_noun="step",
        durable_container_noun="job",
        codec=JSON_CODEC,
        serialization_failure=lambda error: errors.Reject(f"the result of an agent's step is not JSON: {error}"),
        unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
        keeps_tasks_across_waits=False,
    )

    def __init__(
        self,
        *,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Deps] | None = None,
        name: str | None = None,
    ) -> None:
        """Takes the arguments of pydantic-ai's own durability capabilities."""
        super().__init__(models=models, event_stream_handler=self._handle_events, name=name)
        self._own_handler = event_stream_handler

    @property
    def in_durable_context(self) -> bool:
        return current_block() is not None

    def get_durable_operation_backend(self) -> Backend:
        return Backend(self.name)

    def get_wrapper_toolset(self, toolset: AbstractToolset[Deps]) -> AbstractToolset[Deps] | None:
        wrapped = super().get_wrapper_toolset(toolset)
        if self.in_durable_context:
            (wrapped or toolset).visit_and_replace(_refuse_custom_toolset)
        return wrapped

    async def wrap_run(self, ctx: RunContext[Deps], *, handler: WrapRunHandler) -> AgentRunResult[Any]:
        if (block := current_block()) is None:
            return await handler()
        if self.name in block.runs:
            raise errors.Reject(f"two runs of the agent {self.name!r} overlap: give each its own steps_of(job, name)")
        run = block.runs[self.name] = AgentRun(ctx.run_id)
        try:
            return await super().wrap_run(ctx, handler=handler)
        except Exception:
            if run.calls:
                await asyncio.wait(run.calls, timeout=GRACE_SECONDS)
            raise
        finally:
            del block.runs[self.name]
            await _tasks.cancel(*run.calls)

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Deps], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        block = current_block()
        return await await_approvals(block, self.name, requests) if block and requests.approvals else None

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """True makes the model stream."""
        block = current_block()
        return self._own_handler is not None or (block is not None and block.text is not None)

    def wrap_run_event_stream(
        self, ctx: RunContext[Deps], *, stream: AsyncIterable[AgentStreamEvent]
    ) -> AsyncIterable[AgentStreamEvent]:
        # The base class makes a step of each event of a tool, which the text does not need.
        return stream if self._own_handler is None else super().wrap_run_event_stream(ctx, stream=stream)

    async def _handle_events(self, ctx: RunContext[Deps], events: AsyncIterable[AgentStreamEvent]) -> None:
        """Runs inside the step of a model request, so that the step keeps the text."""
        block = innermost_block.get()
        if block and block.text and any(run.id == ctx.run_id for run in block.runs.values()):
            events = _appending_text(events, block.text)
        if self._own_handler:
            await self._own_handler(ctx, events)
        async for _ in events:
            pass


async def _appending_text(events: AsyncIterable[AgentStreamEvent], writer: Writer) -> AsyncIterator[AgentStreamEvent]:
    async for event in events:
        match event:
            case PartStartEvent(part=TextPart(content=text)) | PartDeltaEvent(delta=TextPartDelta(content_delta=text)):
                await writer.append(text)
        yield event


def _refuse_custom_toolset[Deps](leaf: AbstractToolset[Deps]) -> AbstractToolset[Deps]:
    """pydantic-ai calls the tools of a class that it does not know outside all steps."""
    kind = type(leaf)
    if isinstance(leaf, ExternalToolset | FunctionToolset) or kind.__module__.startswith("pydantic_ai."):
        return leaf
    raise errors.Reject(f"the tools of {kind.__name__} would run again in each replay: wrap it in a DynamicToolset")
