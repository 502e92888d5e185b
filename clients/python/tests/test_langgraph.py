import asyncio
import os
import random
from contextvars import Context
from typing import Annotated, TypedDict

import ormsgpack
import pytest
from langgraph.channels import DeltaChannel
from langgraph.checkpoint.conformance import checkpointer_test, validate
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, interrupt

from conclave import HistoryGap
from conclave.langgraph import ConclaveSaver, _sharing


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


@pytest.mark.parametrize("keep_last", [None, 4])
def test_conversation_is_not_stored_again_at_each_step(blocking_room, keep_last):
    saver = ConclaveSaver(blocking_room, keep_last=keep_last)
    answers = [os.urandom(10_000).hex() for _ in range(16)]
    graph = one_step(MessagesState, lambda state: {"messages": [answers[len(state["messages"]) // 2]]}, saver)
    for _ in answers:
        graph.invoke({"messages": ["go on"]}, {"configurable": {"thread_id": "1"}})
    assert sum(len(entry.value) for entry in blocking_room.state.list("", bytes)) < 5 * len("".join(answers))
    saver.copy_thread("1", "2")
    saver.delete_thread("1")
    config = {"configurable": {"thread_id": "2"}}
    history = [state.values["messages"][1::2] for state in graph.get_state_history(config)]
    assert len(history) == (7 if keep_last else 48)
    assert all([message.content for message in messages] == answers[: len(messages)] for messages in history)
    saver.prune(["2"])
    assert [message.content for message in graph.get_state(config).values["messages"][1::2]] == answers


def test_long_and_edited_conversation_needs_few_reads_and_little_space():
    dice, messages, stored, pieces, total = random.Random(1), [], {}, [], 0
    for step in range(1300):
        messages.append(dice.randbytes(dice.choice([100, 2000])))
        if step % 100 == 99:
            del messages[dice.randrange(len(messages))]
        version, value = f"{step:033}", ("msgpack", ormsgpack.packb(messages))
        record = _sharing.share(version, value, pieces, stored)
        stored[version], pieces = record[1], _sharing.pieces_of(version, record)
        total += len(ormsgpack.packb(record))
        assert _sharing.join(record, stored) == value and len(_sharing.sources(record)) < 40
    assert total < 8 * len(value[1])


def test_run_whose_checkpoints_another_has_pruned_keeps_its_values(blocking_room):
    config = {"configurable": {"thread_id": "1"}}

    def overtake(state):
        for _ in range(3 if state["messages"][-1].content == "slow" else 0):
            Context().run(graph.invoke, {"messages": ["fast"]}, config)

    builder = StateGraph(MessagesState).add_sequence([overtake, ("rest", lambda state: None)])
    graph = builder.add_edge(START, "overtake").compile(checkpointer=ConclaveSaver(blocking_room, keep_last=1))
    graph.invoke({"messages": ["first"]}, config)
    pruned = graph.get_state(config).config
    graph.invoke({"messages": ["slow"]}, config, durability="sync")
    with pytest.raises(HistoryGap, match="keep_last"):
        graph.invoke({"messages": ["edit"]}, pruned)
    assert [message.content for message in graph.get_state(config).values["messages"]] == ["first", "slow"]


def test_finished_calls_of_subgraphs_are_pruned(blocking_room):
    inner = one_step(MessagesState, lambda state: None, None)
    graph = one_step(MessagesState, inner, ConclaveSaver(blocking_room, keep_last=1))
    for _ in range(3):
        graph.invoke({"messages": ["hello"]}, {"configurable": {"thread_id": "1"}})
    assert len(list(blocking_room.state.list("langgraph/checkpoints/"))) == 1
