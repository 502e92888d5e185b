"""A scripted agent on the official MCP SDK, which the suite `mesh_team` runs while it injects faults.

    CONCLAVE_MESH_KEY=KEY python3 agent.py MESH AGENT --gateways URL... --teammates AGENT... --suspend-file FILE

The agent claims tasks, asks each teammate one question about each task, and answers its teammates' questions.
It ends when it receives the message `stop`. Its journal is one JSON object per line on standard output.

The agent removes no duplicates: a message that the server delivers twice appears twice in the journal.
"""

import argparse
import asyncio
import contextlib
import json
import os
import signal
import time
from pathlib import Path
from typing import Any

import httpx2
from mcp.client.session import ClientSession
from mcp.client.streamable_http import streamable_http_client
from mcp.shared.exceptions import ConnectionClosedError, MCPError, RequestTimeoutError

Json = dict[str, Any]

# Time after which the agent ends by itself, in case the test has died.
LIFETIME_SECONDS = 300
# Time limits for one request, and for one tool call with all its retries.
REQUEST_SECONDS = 20
CALL_SECONDS = 50
RETRY_PAUSE_SECONDS = 0.1
# An idle agent lists the tasks this often, which keeps calls in flight while the test injects faults.
IDLE_WAIT_SECONDS = 1


def journal(event: str, **fields: object) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


class Window:
    """One editor window with a session for each gateway. It changes to the next gateway when a connection fails."""

    def __init__(self) -> None:
        self.sessions: list[ClientSession] = []
        self.gateway = 0
        self.last_status = 0

    async def connect(self, exits: contextlib.AsyncExitStack, urls: list[str], key: str) -> None:
        """Opens the sessions. All send the same `Conclave-Window`, so a change of gateway keeps the window live."""
        headers = {"Authorization": f"Bearer {key}", "Conclave-Window": f"process-{os.getpid()}"}
        hooks = {"response": [self.note_status]}
        http = httpx2.AsyncClient(headers=headers, timeout=REQUEST_SECONDS, event_hooks=hooks, trust_env=False)
        await exits.enter_async_context(http)
        for url in urls:
            transport = streamable_http_client(url, http_client=http, keep_open_on_network_error=True)
            reader, writer = await exits.enter_async_context(transport)
            session = await exits.enter_async_context(ClientSession(reader, writer))
            await session.discover()
            # The SDK checks each answer against the tool's schema, which it would otherwise fetch during a fault.
            await session.list_tools()
            self.sessions.append(session)

    async def note_status(self, response: httpx2.Response) -> None:
        """Remembers the HTTP status, which the SDK's errors do not show."""
        self.last_status = response.status_code

    async def call(self, tool: str, arguments: Json, expected_errors: tuple[str, ...] = ()) -> Json:
        """Repeats a call until it has an outcome, and returns the answer. Raises an unexpected tool error."""
        deadline = time.monotonic() + CALL_SECONDS
        while (answer := await self.call_once(tool, arguments)) is None:
            if time.monotonic() > deadline:
                raise TimeoutError(f"{tool} had no outcome within {CALL_SECONDS} s")
            await asyncio.sleep(RETRY_PAUSE_SECONDS)
        if not answer["ok"] and answer["error"] not in expected_errors:
            raise RuntimeError(f"{tool} with {arguments} was refused: {answer}")
        return answer

    async def call_once(self, tool: str, arguments: Json) -> Json | None:
        """Returns a tool's answer, or None if the call must be repeated."""
        session = self.sessions[self.gateway]
        try:
            result = await session.call_tool(f"meshcode_{tool}", arguments, read_timeout_seconds=REQUEST_SECONDS)
        except (ConnectionClosedError, RequestTimeoutError):
            journal("gateway_lost", gateway=self.gateway)
            self.gateway = (self.gateway + 1) % len(self.sessions)
            return None
        except MCPError as error:
            if self.last_status != 503:
                raise RuntimeError(f"{tool} failed with HTTP status {self.last_status}") from error
        else:
            # Only the text holds both answers and tool errors.
            answer: Json = json.loads("".join(part.text for part in result.content if part.type == "text"))
            if answer.get("error") != "unavailable":
                return answer
        journal("unavailable")
        return None


class Agent:
    """Works on one task at a time, and reads its messages between tasks."""

    def __init__(self, window: Window, name: str, teammates: list[str], suspend_file: Path) -> None:
        self.window = window
        self.name = name
        self.teammates = teammates
        self.suspend_file = suspend_file
        # The `after` of the last wait, which confirms that wait's messages in the next one.
        self.after = 0
        self.claims = 0

    async def run(self) -> None:
        while True:
            task = await self.next_task()
            if task is not None:
                await self.work_on(task)
            for message in await self.receive(IDLE_WAIT_SECONDS if task is None else 0):
                await self.handle(message)
                if message["text"] == "stop":
                    return

    async def next_task(self) -> str | None:
        """Returns the id of the first task that is open or that this agent already holds."""
        tasks = (await self.window.call("tasks", {}))["tasks"]
        return next((task["id"] for task in tasks if task["state"] == "open" or task.get("holder") == self.name), None)

    async def work_on(self, task: str) -> None:
        # The claim names its task. A repeated claim without a name would take a second task.
        if not (await self.window.call("claim_task", {"task": task}, ("task_taken", "task_closed")))["ok"]:
            return
        self.claims += 1
        for teammate in self.teammates:
            journal("calling", tool="send", task=task, gateway=self.window.gateway)
            question = f"Any advice on {task}, claim {self.claims} of {self.name}, {teammate}?"
            await self.send({"to": teammate, "text": question, "key": f"question-{self.claims}-{teammate}"})
        self.suspend_if_requested(task)
        report = f"{self.name} finished {task} with its claim {self.claims}"
        journal("calling", tool="done", task=task, gateway=self.window.gateway)
        answer = await self.window.call("done", {"task": task, "report": report}, ("claim_lost",))
        journal("finished" if answer["ok"] else "claim_lost", task=task, report=report)

    def suspend_if_requested(self, task: str) -> None:
        """Stops this process until the test resumes it, if this agent is the first to remove the suspend file.

        The agent sends the signal itself, because only the agent knows that it has no open call at this moment.
        An open wait would renew the claim.
        """
        try:
            self.suspend_file.unlink()
        except FileNotFoundError:
            return
        journal("suspending", task=task)
        signal.raise_signal(signal.SIGSTOP)

    async def receive(self, seconds: int) -> list[Json]:
        answer = await self.window.call("wait", {"after": self.after, "seconds": seconds})
        self.after = answer["after"]
        return [message for message in answer["messages"] if message["kind"] == "message"]

    async def handle(self, message: Json) -> None:
        journal("received", id=message["id"], text=message["text"])
        if message["from"] in self.teammates and "reply_to" not in message:
            reply = {"to": message["from"], "text": f"Re: {message['text']}", "reply_to": message["id"]}
            await self.send({**reply, "key": f"answer-{message['id']}"})

    async def send(self, arguments: Json) -> None:
        answer = await self.window.call("send", arguments)
        journal("sent", id=answer["id"], text=arguments["text"])


async def main() -> None:
    parser = argparse.ArgumentParser(description="Plays one agent of a team.")
    parser.add_argument("mesh")
    parser.add_argument("agent")
    parser.add_argument("--gateways", nargs="+", required=True)
    parser.add_argument("--teammates", nargs="+", required=True)
    parser.add_argument("--suspend-file", type=Path, required=True)
    options = parser.parse_args()
    urls = [f"{gateway}/mcp?mesh={options.mesh}&agent={options.agent}" for gateway in options.gateways]
    async with asyncio.timeout(LIFETIME_SECONDS), contextlib.AsyncExitStack() as exits:
        window = Window()
        await window.connect(exits, urls, os.environ["CONCLAVE_MESH_KEY"])
        journal("ready")
        await Agent(window, options.agent, options.teammates, options.suspend_file).run()


if __name__ == "__main__":
    asyncio.run(main())
