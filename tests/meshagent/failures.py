"""Twenty SDK clients that edit, call and send while the test kills servers.

The arguments are the gateways' addresses. Each input line is a question, which gets one line of output:

- `progress` waits until every client has done each kind of work anew.
- `pause` waits until no client writes; `resume` waits until half of the clients have reconnected.
- `finish` checks what was lost.

The SDK gives up if it is writing when it notices a lost socket, because it mistakes that for a close by the server.
"""

import asyncio
import collections
import contextlib
import itertools
import logging
import os
import sys
import types

from meshagent.api import RoomException
from meshagent.api.chan import ChanClosed
from meshagent.tools import FunctionTool, Toolkit, start_hosted_toolkit

from kit import Stage
from scenarios.sync import board

CLIENTS = 20
DOCUMENT = "shared.board"
KINDS = ("edit", "call", "message", "item")
PAUSE_SECONDS = 0.2
PROGRESS_SECONDS = 60
# A call to a crashed gateway's participant would otherwise wait until its lease ends.
REQUEST_SECONDS = 5

numbers = itertools.count()
# For each kind of work, how often each pair of client and number has arrived.
arrived = {kind: collections.Counter() for kind in KINDS}
tool_runs = collections.Counter()


class Echo(FunctionTool):
    async def execute(self, context, number: int):
        tool_runs[number] += 1
        return {"number": number}


def edits(document):
    titles = (element.get_attribute("title") for element in document.root.get_children())
    return {tuple(map(int, title.split())) for title in titles if title}


class Client:
    def __init__(self, stage, index, gateway):
        self.stage = stage
        self.index = index
        self.neighbor = f"client-{(index + 1) % CLIENTS}"
        self.url = f"{gateway.replace('http', 'ws')}/meshagent/rooms/{stage.options.room}"
        self.busy = asyncio.Lock()
        self.known_id = None

    def has_reconnected(self):
        return self.room.is_connected and self.room.local_participant.id != self.known_id

    async def start(self):
        self.room = await self.stage.join(f"client-{self.index}", messaging=True, url=self.url)
        self.known_id = self.room.local_participant.id
        self.document = await self.room.sync.open(path=DOCUMENT, schema=board())
        self.room.messaging.on("message", lambda message: arrived["message"].update([tuple(message.message["id"])]))
        properties = {"number": {"type": "integer"}}
        schema = {"type": "object", "additionalProperties": False, "required": ["number"], "properties": properties}
        toolkit = Toolkit(name=f"client-{self.index}", public=True, tools=[Echo(name="echo", input_schema=schema)])
        await start_hosted_toolkit(room=self.room, toolkit=toolkit)

    async def work(self):
        while True:
            for step in (self.edit, self.call, self.send_message, self.send_item):
                with contextlib.suppress(RoomException, ChanClosed, TimeoutError):
                    async with self.busy, asyncio.timeout(REQUEST_SECONDS):
                        await step(next(numbers))
                await asyncio.sleep(PAUSE_SECONDS)

    async def edit(self, number):
        self.document.root.append_child("list", {"title": f"{self.index} {number}"})
        arrived["edit"].update(edit for edit in edits(self.document) if edit[0] != self.index)

    async def call(self, number):
        reply = await self.room.invoke(toolkit=self.neighbor, tool="echo", input={"number": number})
        assert reply.json == {"number": number}
        arrived["call"][self.index, number] += 1

    async def send_message(self, number):
        for other in self.room.messaging.get_participants():
            if other.get_attribute("name") == self.neighbor:
                await self.room.messaging.send_message(to=other, type="note", message={"id": [self.index, number]})

    async def send_item(self, number):
        await self.room.queues.send(name="items", message={"id": [self.index, number]})
        arrived["item"][self.index, number] += 1


async def progress(clients):
    start = next(numbers)
    deadline = asyncio.get_running_loop().time() + PROGRESS_SECONDS
    waiting = set(itertools.product(KINDS, range(CLIENTS)))
    while waiting:
        if asyncio.get_running_loop().time() > deadline:
            return f"stuck: {sorted(waiting)}"
        await asyncio.sleep(PAUSE_SECONDS)
        waiting -= {(kind, index) for kind in KINDS for index, number in arrived[kind] if number > start}
    reconnected = sum(client.has_reconnected() for client in clients)
    for client in clients:
        client.known_id = client.room.local_participant.id
    return f"{len(clients)} clients work, {reconnected} have reconnected"


async def pause(clients):
    await asyncio.gather(*(client.busy.acquire() for client in clients))
    while any(edits(client.document) != edits(clients[0].document) for client in clients):
        await asyncio.sleep(PAUSE_SECONDS)
    # The SDK sends back every update that it applies. A round trip follows the last of these.
    await asyncio.gather(*(client.room.queues.list() for client in clients))
    return "paused"


async def resume(clients):
    while sum(client.has_reconnected() for client in clients) < CLIENTS // 2:
        await asyncio.sleep(PAUSE_SECONDS)
    for client in clients:
        client.busy.release()
    return await progress(clients)


QUESTIONS = {"progress": progress, "pause": pause, "resume": resume}


async def losses(stage, clients):
    reader = await stage.join("reader")
    lost_edits = set(arrived["edit"]) - edits(await reader.sync.open(path=DOCUMENT, create=False))
    lost_items = set(arrived["item"])
    while item := await reader.queues.receive(name="items", wait=False):
        lost_items.discard(tuple(item["id"]))
    repeated = sum(runs > 1 for runs in tool_runs.values())
    runs = {reader.session_id, *(client.room.session_id for client in clients)}
    return f"{len(lost_edits)} edits lost, {len(lost_items)} items lost, {repeated} calls repeated, {len(runs)} run"


async def main(gateways):
    options = types.SimpleNamespace(room=os.environ["MESHAGENT_ROOM"], api_key=os.environ["MESHAGENT_API_KEY"])
    async with contextlib.AsyncExitStack() as exits:
        stage = Stage(options, exits)
        clients = [Client(stage, index, gateways[index % len(gateways)]) for index in range(CLIENTS)]
        await asyncio.gather(*(client.start() for client in clients))
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(client.work()) for client in clients]
            while answer := QUESTIONS.get((await asyncio.to_thread(sys.stdin.readline)).strip()):
                print(await answer(clients), flush=True)
            for task in tasks:
                task.cancel()
        print(await losses(stage, clients), flush=True)


logging.basicConfig(level=logging.ERROR)
asyncio.run(main(sys.argv[1:]))
