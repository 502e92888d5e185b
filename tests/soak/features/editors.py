"""Types into new documents over the y-websocket protocol. A text is durable once a second editor sees it."""

import asyncio
from contextlib import suppress
from typing import Any

import pycrdt
from feature import Stored
from project import Project, Unavailable
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidMessage

import conclave

#: Close codes that tell an editor not to reconnect.
REFUSALS = range(4400, 4500)


class Editors(Stored):
    interval = 8.0
    fewest, most = 6, 9
    room_name = "studio"

    async def write(self, number: int, value: str) -> None:
        url = f"ws://{self.project.gateway.address}/yjs/{self.room_name}/{number}?token={self.project.key}"
        typed: pycrdt.Doc[Any] = pycrdt.Doc()
        seen: pycrdt.Doc[Any] = pycrdt.Doc()
        try:
            async with connect(url, open_timeout=None) as reader, connect(url, open_timeout=None) as writer:
                for socket, doc in ((reader, seen), (writer, typed)):
                    await socket.send(pycrdt.create_sync_message(doc))
                    while not await _receive(socket, doc):
                        pass
                typed.get("text", type=pycrdt.Text).insert(0, value)
                await writer.send(pycrdt.create_update_message(typed.get_update()))
                while str(seen.get("text", type=pycrdt.Text)) != value:
                    with suppress(TimeoutError):
                        await asyncio.wait_for(_receive(reader, seen), 1)
                    # Fails if the writer's socket is closed.
                    await writer.ping()
        except ConnectionClosed as closed:
            if closed.rcvd and closed.rcvd.code in REFUSALS:
                raise
            raise Unavailable(str(closed)) from closed
        except InvalidMessage as error:
            raise Unavailable(str(error)) from error

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        paths = [document.name.rpartition("/")[2] async for document in room.documents.list()]
        texts = [(await room.documents.read(path)).get("text") for path in paths]
        return [text for text in texts if text]

    async def delete(self, number: int, value: str) -> None:
        await self.room.documents.delete(str(number))


async def _receive(socket: ClientConnection, doc: pycrdt.Doc[Any]) -> bool:
    """Applies the next message. Returns true if that was the gateway's sync step 1, which is now answered."""
    message = await socket.recv(decode=False)
    reply = pycrdt.handle_sync_message(message[1:], doc) if message[0] == pycrdt.YMessageType.SYNC else None
    if reply:
        await socket.send(reply)
    return bool(reply)
