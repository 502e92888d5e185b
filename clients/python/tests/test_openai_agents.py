"""Tests the README's session class with the OpenAI Agents SDK and a scripted model."""

import ast
from urllib.parse import quote

import pytest
from agents import Agent, Runner, Session, function_tool, set_tracing_disabled
from agents.testing import ScriptedModel, assistant_message, function_call
from test_docs import BLOCK, DOCS

import conclave

# The SDK would send its traces to OpenAI.
set_tracing_disabled(True)


@pytest.fixture(scope="module")
def session_class():
    [code] = (code for code in BLOCK.findall((DOCS / "python-readme.md").read_text("utf-8")) if "RoomSession" in code)
    [definition] = (node for node in ast.parse(code).body if isinstance(node, ast.ClassDef))
    names = {"quote": quote}
    eval(compile(ast.Module([definition]), "README", "exec"), names)
    return names["RoomSession"]


def kinds(items):
    return [item.get("role") or item["type"] for item in items]


@pytest.mark.parametrize("streams", [False, True])
async def test_turn_that_fails_in_its_middle_and_after_its_end_is_stored_once(room, session_class, streams):
    @function_tool
    async def price(item: str) -> int:
        return len(item)

    call, answer = [function_call("price", {"item": "tea"}, call_id="c0")], [assistant_message("Three.")]
    model = ScriptedModel([call, conclave.Retry("the provider is busy", 0), call, answer, call, answer, answer])
    agent = Agent(name="waiter", model=model, tools=[price])

    async def turn(job, tx):
        session = session_class(job.room, tx, "ada")
        if streams:
            async for _ in Runner.run_streamed(agent, job.data, session=session).stream_events():
                pass
        else:
            await Runner.run(agent, job.data, session=session)
        if job.attempt == 2:
            raise conclave.Retry("the commit is lost", 0)

    turns = room.queue("turns")
    for question, attempts in [("Tea?", 3), ("Again?", 1)]:
        await turns.send(question)
        await turns.work(turn, limit=attempts)

    first = ["user", "function_call", "function_call_output"]
    stored = [entry.value async for entry in room.state.list("sessions/ada/")]
    assert kinds(stored) == [*first, "assistant", "user", "assistant"]
    assert [kinds(call.input) for call in model.calls] == [["user"], first] * 3 + [[*first, "assistant", "user"]]


async def test_session_reads_its_own_changes_and_commits_them(room, session_class):
    a, b, c = ({"role": "user", "content": letter} for letter in "abc")
    async with room.transaction() as tx:
        await session_class(room, tx, "ada").add_items([a, b])
        await session_class(room, tx, "ada/2").add_items([c])
    async with room.transaction() as tx:
        session = session_class(room, tx, "ada")
        assert isinstance(session, Session)
        await session.add_items([c])
        assert [await session.get_items(limit) for limit in (0, 2, 4)] == [[], [b, c], [a, b, c]]
        assert [await session.pop_item(), await session.pop_item()] == [c, b]
    async with room.transaction() as tx:
        session = session_class(room, tx, "ada")
        assert await session.get_items() == [a]
        await session.clear_session()
        assert await session.pop_item() is None
    assert [entry.value async for entry in room.state.list("sessions/")] == [c]
