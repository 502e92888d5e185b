"""The part of MeshAgent's WebSocket protocol that calls tools."""

import contextlib
import json
import struct
from collections.abc import Iterator
from typing import Any

from websockets.sync.client import ClientConnection, connect

TIMEOUT_SECONDS = 60


class Socket:
    def __init__(self, connection: ClientConnection) -> None:
        self.connection = connection
        self.last_id = 0
        self.participant_id = self.receive("connected")["participantId"]

    def invoke(self, tool: str, arguments: dict[str, Any], data: bytes = b"") -> dict[str, Any]:
        self.send(tool, arguments, data)
        return self.receive()

    def send(self, tool: str, arguments: dict[str, Any], data: bytes = b"") -> None:
        toolkit, name = tool.split(".")
        content = {"type": "binary", "headers": arguments} if data else {"type": "json", "json": arguments}
        header = json.dumps({"toolkit": toolkit, "tool": name, "arguments": content}).encode()
        self.last_id += 1
        self.connection.send(struct.pack(">QII", self.last_id, 0, 1) + b"room.invoke_tool")
        self.connection.send(struct.pack(">QIQ", self.last_id, 1, len(header)) + header + data)

    def receive(self, kind: str = "__response__") -> dict[str, Any]:
        """Returns the header of the next message of this kind, with the message's data under `data`."""
        while True:
            first = self.connection.recv(TIMEOUT_SECONDS)
            packet_count = int.from_bytes(first[12:16])
            body = b"".join(self.connection.recv(TIMEOUT_SECONDS)[12:] for _ in range(packet_count))
            header_end = 8 + int.from_bytes(body[:8])
            header = json.loads(body[8:header_end])
            if header.get("type") == "error":
                raise ValueError(header["text"])
            if first[16:].decode() == kind:
                return {**header, "data": body[header_end:].decode()}


@contextlib.contextmanager
def connected(address: str, room: str, token: str) -> Iterator[Socket]:
    url = f"{address.replace('http', 'ws', 1)}/meshagent/{room}"
    headers = {"Authorization": f"Bearer {token}"}
    with connect(url, additional_headers=headers, proxy=None, open_timeout=TIMEOUT_SECONDS) as connection:
        yield Socket(connection)
