"""Makes the model requests and tool calls of pydantic-ai agents steps of a job. Needs the extra `pydantic-ai`."""

from conclave.pydantic_ai._approvals import Approval
from conclave.pydantic_ai._block import steps_of
from conclave.pydantic_ai._durability import ConclaveDurability

__all__ = ["Approval", "ConclaveDurability", "steps_of"]
