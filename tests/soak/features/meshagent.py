"""Sends items over MeshAgent's WebSocket, with a new token and a new socket now and then."""

import asyncio
import json

from feature import Queued
from harness import Socket
from project import Unavailable

SENDS_PER_SOCKET = 20
#: The edge's codes for an ended connection, an unavailable room and a timeout.
UNAVAILABLE = (1006, 1008, 1009)


class MeshAgent(Queued):
    _socket: Socket | None = None

    async def write(self, number: int, value: str) -> None:
        socket, self._socket = self._socket or await self._join(), None
        try:
            answer = await asyncio.to_thread(socket.call, "queues", "send", name=self.name, message={"value": value})
            if answer["type"] == "error" and answer.get("code") in UNAVAILABLE:
                raise Unavailable(str(answer))
            assert answer["type"] != "error", f"the send was refused: {answer}"
            self._socket = socket if number % SENDS_PER_SOCKET else None
        except EOFError as error:
            raise Unavailable(str(error)) from error
        finally:
            if not self._socket:
                socket.close()

    def value_of(self, body: bytes) -> str:
        return str(json.loads(body)["value"])

    async def _join(self) -> Socket:
        grants = {"name": "agent", "room_name": self.room_name, "api": {"queues": {}}}
        request = f"POST /meshagent/accounts/projects/{self.project.name}/participant-tokens"
        token = (await self.project.json(request, grants))["token"]
        path = f"/meshagent/rooms/{self.room_name}?v=0.56.0&token={token}"
        try:
            return await asyncio.to_thread(Socket, self.project.gateway.address, path)
        except IndexError as error:
            raise Unavailable("the handshake got no answer") from error
