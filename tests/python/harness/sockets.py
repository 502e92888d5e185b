"""Speaks just enough WebSocket to see whom an edge admits, and to call MeshAgent's tools."""

import json
import socket
import struct
from typing import Any

from .waiting import LIMIT_SECONDS

BINARY, CLOSE, MASKED = 0x82, 0x88, 0x80


class Socket:
    def __init__(self, address: str, path: str) -> None:
        host, port = address.split(":")
        self._socket = socket.create_connection((host, int(port)), LIMIT_SECONDS)
        lines = [f"GET {path} HTTP/1.1", f"Host: {address}", "Upgrade: websocket", "Connection: Upgrade"]
        lines += ["Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==", "", ""]
        self._socket.sendall("\r\n".join(lines).encode())
        self._input = self._socket.makefile("rb")
        self.is_open = self._input.readline().split()[1] == b"101"
        while self._input.readline().strip():
            pass

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def send(self, data: bytes) -> None:
        size = bytes([MASKED | len(data)]) if len(data) < 126 else struct.pack(">BH", MASKED | 126, len(data))
        self._socket.sendall(bytes([BINARY]) + size + bytes(4) + data)

    def receive(self) -> bytes:
        """Returns the next binary message, or nothing once the socket is closed."""
        while self.is_open and (head := self._input.read(2)) and head[0] != CLOSE:
            size = head[1] if head[1] < 126 else int.from_bytes(self._input.read(2 if head[1] == 126 else 8), "big")
            data = self._input.read(size)
            if head[0] == BINARY:
                return data
        return b""

    def call(self, toolkit: str, tool: str, **arguments: object) -> Any:
        """Returns the header of a tool's answer, whose `type` is `error` for a refusal."""
        header = json.dumps({"toolkit": toolkit, "tool": tool, "arguments": {"type": "json", "json": arguments}})
        self.send(struct.pack(">QII", 1, 0, 1) + b"room.invoke_tool")
        self.send(struct.pack(">QIQ", 1, 1, len(header)) + header.encode())
        while first := self.receive():
            body = b"".join(self.receive()[12:] for _ in range(int.from_bytes(first[12:16], "big")))
            if first[16:] == b"__response__":
                return json.loads(body[8 : 8 + int.from_bytes(body[:8], "big")])
        raise EOFError("the socket is closed")
