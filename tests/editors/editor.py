"""A pycrdt editor that connects to the y-websocket endpoint. Controlled through JSON lines, like `editor.mjs`.

    python3 editor.py URL DOCUMENT TOKEN ROOT
"""

import asyncio
import base64
import json
import sys

from pycrdt import (
    Doc,
    Text,
    YMessageType,
    YSyncMessageType,
    create_sync_message,
    create_update_message,
    handle_sync_message,
)
from websockets.asyncio.client import connect
from websockets.exceptions import ConnectionClosed

LONGEST_LINE = 64 << 20


def say(line):
    print(json.dumps(line), flush=True)


class Editor:
    def __init__(self, root):
        self.document = Doc()
        self.text = self.document.get(root, type=Text)
        self.connects = 0
        self.synced = False
        # Local updates made while connected. Other changes are sent when the server requests them during sync.
        self.typed = None
        self.is_listening = False
        self.is_told = False
        self.document.observe(self.on_change)

    def on_change(self, event):
        if self.typed is not None and not self.is_listening:
            self.typed.put_nowait(create_update_message(event.update))
        self.changed()

    def changed(self):
        """Sends the `changed` event once, and not again until the test has inspected the document."""
        if not self.is_told:
            say({"event": "changed"})
        self.is_told = True

    async def stay_connected(self, address):
        async for socket in connect(address, max_size=None):
            self.connects += 1
            self.typed = asyncio.Queue()
            sending = asyncio.create_task(self.send(socket, self.typed))
            try:
                await socket.send(create_sync_message(self.document))
                async for message in socket:
                    await self.hear(socket, message)
            except ConnectionClosed:
                pass
            finally:
                sending.cancel()
                self.typed, self.synced = None, False

    async def send(self, socket, typed):
        while True:
            await socket.send(await typed.get())

    async def hear(self, socket, message):
        if message[0] != YMessageType.SYNC:
            return
        self.is_listening = True
        answer = handle_sync_message(message[1:], self.document)
        self.is_listening = False
        if answer is not None:
            await socket.send(answer)
        if message[1] == YSyncMessageType.SYNC_STEP2:
            self.synced = True
            say({"event": "synced"})
            self.changed()

    def insert(self, text, at=None):
        self.text.insert(len(self.text) if at is None else at, text)
        return {}

    def read(self):
        self.is_told = False
        return {
            "length": len(self.text),
            "synced": self.synced,
            "unsynced": None,
            "connects": self.connects,
            "client": self.document.client_id,
            "text": str(self.text),
            "stateVector": base64.b64encode(self.document.get_state()).decode(),
            "awareness": {},
        }


async def main(url, name, token, root):
    editor = Editor(root)
    connected = asyncio.create_task(editor.stay_connected(f"{url}/{name}?token={token}"))
    commands = {"insert": editor.insert, "read": editor.read, "look": editor.read}
    lines = asyncio.StreamReader(limit=LONGEST_LINE)
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    while line := await lines.readline():
        command = json.loads(line)
        do = command.pop("do")
        if do == "end":
            say({"answer": do})
            break
        say({"answer": do, **commands[do](**command)})
    connected.cancel()
    await asyncio.gather(connected, return_exceptions=True)


asyncio.run(main(*sys.argv[1:]))
