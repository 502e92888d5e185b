"""Uses the adapters for fsspec and LangGraph."""

import fsspec
from langgraph.graph import START, MessagesState, StateGraph

from conclave.blocking import Room
from conclave.langgraph import ConclaveSaver


def file_system(room: Room) -> None:
    path = f"{room.name}/2026/may.csv"
    with fsspec.open(f"conclave://{path}", "w") as file:
        file.write("tea,250\n")
    system = fsspec.filesystem("conclave")
    assert system.glob(f"{room.name}/**/*.csv") == [path]
    assert system.cat(path) == room.files.read("2026/may.csv") == b"tea,250\n"
    system.rm(path)
    assert not system.exists(path)


def checkpoints(room: Room) -> None:
    builder = StateGraph(MessagesState)
    builder.add_node("answer", lambda _: {"messages": [("ai", "Noted.")]}).add_edge(START, "answer")
    thread = {"configurable": {"thread_id": "ada"}}
    for text in ("Tea.", "Cake."):
        state = builder.compile(checkpointer=ConclaveSaver(room)).invoke({"messages": [text]}, thread)
    assert [message.content for message in state["messages"]] == ["Tea.", "Noted.", "Cake.", "Noted."]
    saver = ConclaveSaver(room)
    saver.delete_thread("ada")
    assert saver.get_tuple(thread) is None


PROGRAMS = (file_system, checkpoints)
