"""Runs each durable operation of pydantic-ai as a step."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic_ai.durable_exec import (
    BoundDurableOperation,
    DurableOperation,
    DurableOperationBackend,
    DynamicToolsetCallToolParams,
    EventStreamHandlerParams,
    JournalOperationNamer,
    ModelRequestId,
    ToolsetCallToolId,
    ToolsetCallToolParams,
    durable_unit_scope,
)

from conclave.pydantic_ai._block import current_block


@dataclass(frozen=True)
class Backend(DurableOperationBackend[None]):
    agent: str

    def bind[P, W, R](self, operation: DurableOperation[P, W, R]) -> BoundDurableOperation[P, W, R]:
        return _Bound(self.agent, operation)

    def config_for_tool(self, operation: DurableOperation[Any, Any, Any], *, tool: object, tool_name: str) -> None:
        return None

    def registrations(self) -> Sequence[Callable[..., object]]:
        return ()


class _Bound[P, W, R](BoundDurableOperation[P, W, R]):
    def __init__(self, agent: str, operation: DurableOperation[P, W, R]) -> None:
        self._agent = agent
        self._operation = operation

    @property
    def operation(self) -> DurableOperation[P, W, R]:
        return self._operation

    async def __call__(self, params: P, *, config: object = None) -> R:
        operation = self._operation
        if (block := current_block()) is None:
            return await operation.handler(params)

        async def run() -> object:
            with durable_unit_scope():
                return operation.result_codec.dump(await operation.handler(params))

        step = block.step(block.next_name(self._agent, *self._name_parts(params)), run)
        if not isinstance(operation.operation_id, ToolsetCallToolId):
            return operation.result_codec.load(await step)
        # When a tool fails, pydantic-ai cancels the parallel ones. The end of the run lets them finish and be kept.
        calls = block.runs[self._agent].calls
        calls.add(call := asyncio.create_task(step))
        call.add_done_callback(calls.discard)
        await asyncio.wait([call])
        return operation.result_codec.load(call.result())

    def _name_parts(self, params: object) -> tuple[str, ...]:
        """Parallel calls have no order, so their ids tell them apart. A replay finds those in the stored response."""
        operation_id = self._operation.operation_id
        if isinstance(operation_id, ModelRequestId):
            return ("model",)
        if isinstance(params, ToolsetCallToolParams | DynamicToolsetCallToolParams):
            kind = "tool" if isinstance(operation_id, ToolsetCallToolId) else "validate"
            return kind, params.name, params.ctx.tool_call_id or ""
        if isinstance(params, EventStreamHandlerParams):
            return "event", params.event.event_kind, getattr(params.event, "tool_call_id", None) or ""
        return (JournalOperationNamer("").operation_name(operation_id).lstrip("_"),)
