"""Parks a job until each tool call that needs approval has its signal."""

import asyncio
import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from pydantic_ai import DeferredToolRequests, DeferredToolResults, ToolDenied

from conclave import errors
lazy from conclave.pydantic_ai._block import Block

TIMED_OUT = "The tool call was not approved in time."

type Ask = Callable[[list[Approval]], object]


@dataclass(frozen=True, slots=True)
class Approval:
    """A tool call that waits for a person."""

    #: The signal that approves the call with `True`, and denies it with `False`.
    signal: str
    tool: str
    args: dict[str, Any]
    #: The metadata of the tool's `ApprovalRequired`.
    metadata: dict[str, Any]


async def await_approvals(block: Block, agent: str, requests: DeferredToolRequests) -> DeferredToolResults:
    # Models repeat the ids of calls. With an id as the signal, a second click would approve a later call.
    approvals = {
        call.tool_call_id: Approval(
            block.next_name(agent, "approval", call.tool_name),
            call.tool_name,
            call.args_as_dict(),
            requests.metadata.get(call.tool_call_id, {}),
        )
        for call in requests.approvals
    }
    if ask := block.ask:
        await block.job.step(block.next_name(agent, "ask"), lambda: _ask(ask, [*approvals.values()]))
    verdicts = await asyncio.gather(*(_verdict(block, approval) for approval in approvals.values()))
    return requests.build_results(approvals=dict(zip(approvals, verdicts, strict=True)))


async def _ask(ask: Ask, approvals: list[Approval]) -> None:
    """Drops the result, which a step may be unable to store."""
    if inspect.isawaitable(returned := ask(approvals)):
        await returned


async def _verdict(block: Block, approval: Approval) -> bool | ToolDenied:
    try:
        return await block.job.wait_for(approval.signal, block.approval_timeout, type=bool)
    except errors.WaitTimedOut:
        return ToolDenied(TIMED_OUT)
