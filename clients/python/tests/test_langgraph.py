import asyncio
import os
from typing import Annotated, TypedDict

from langgraph.channels import DeltaChannel
from langgraph.checkpoint.conformance import checkpointer_test, validate
from langgraph.graph import START, StateGraph
from langgraph.types import Command, interrupt

from conclave.langgraph import ConclaveSaver


def one_step(state, node, saver):
    return StateGraph(state).add_node("step", node).add_edge(START, "step").compile(checkpointer=saver)


async def test_conformance_suite_passes_with_its_optional_methods(room):
    @checkpointer_test("ConclaveSaver")
    async def saver():
        yield ConclaveSaver(room, prefix=f"{os.urandom(4).hex()}/")

    results = (await validate(saver)).results.values()
    assert [failure for result in results for failure in result.failures] == []
    assert sum(result.tests_passed for result in results) == 81


def test_interrupted_graph_resumes_and_its_deletion_leaves_nothing(blocking_room):
    class State(TypedDict):
        data: bytes

    saver = ConclaveSaver(blocking_room)
    graph = one_step(State, lambda state: {"data": state["data"] + interrupt("more?")}, saver)
    thread = "a/é\n" * 200
    config = {"configurable": {"thread_id": thread}}
    graph.invoke({"data": bytes(300_000)}, config)
    assert asyncio.run(graph.ainvoke(Command(resume=b"!"), config)) == {"data": bytes(300_000) + b"!"}
    saver.delete_thread(thread)
    assert list(blocking_room.state.list()) == []


def test_pruning_keeps_the_history_that_a_delta_channel_needs(blocking_room):
    class State(TypedDict):
        log: Annotated[list, DeltaChannel(lambda log, writes: log + [line for lines in writes for line in lines])]

    saver = ConclaveSaver(blocking_room)
    graph = one_step(State, lambda state: {"log": [len(state["log"])]}, saver)
    config = {"configurable": {"thread_id": "1"}}
    for _ in range(2):
        graph.invoke({"log": []}, config)
    saver.prune(["1"])
    assert graph.get_state(config).values == {"log": [0, 1]}
