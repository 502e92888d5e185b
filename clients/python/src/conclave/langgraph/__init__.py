"""A LangGraph checkpointer: `graph.compile(checkpointer=ConclaveSaver(room))`. Needs the extra `langgraph`."""

from conclave.langgraph._saver import ConclaveSaver

__all__ = ["ConclaveSaver"]
