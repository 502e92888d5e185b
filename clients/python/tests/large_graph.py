"""A graph with a 5 MB checkpoint. `start` waits in the second step to be killed, and `resume` finishes the run."""

import random
import sys
from typing import TypedDict

from langgraph.graph import START, StateGraph

import conclave.blocking
from conclave.langgraph import ConclaveSaver

DATA = random.Random(1).randbytes(5_000_000)
IS_FIRST_RUN = sys.argv[1] == "start"


class State(TypedDict):
    data: bytes


def produce(state):
    print("produced", flush=True)
    return {"data": DATA}


def check(state):
    print("intact" if state["data"] == DATA else "damaged", flush=True)
    if IS_FIRST_RUN:
        sys.stdin.read()
        sys.exit("the program should have been killed")


with conclave.blocking.connect() as client:
    saver = ConclaveSaver(client.room(sys.argv[2], create=True))
    graph = StateGraph(State).add_sequence([produce, check]).add_edge(START, "produce").compile(checkpointer=saver)
    graph.invoke({"data": b""} if IS_FIRST_RUN else None, {"configurable": {"thread_id": "1"}}, durability="sync")
