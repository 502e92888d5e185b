"""Reaches one project through one gateway."""

import asyncio
import json
from typing import Any

from harness import Node

import conclave
from conclave import errors


class Unavailable(Exception):
    """A request of another protocol than gRPC got no answer, or one that says to try again."""


def is_unavailability(error: Exception) -> bool:
    if isinstance(error, errors.ConclaveError):
        may_pass = isinstance(error, errors.OutcomeUnknown | errors.ExportInterrupted | errors.ToolUnavailable)
        return (error.is_transient or may_pass) and not isinstance(error, errors.Internal)
    return isinstance(error, Unavailable | ConnectionError)


class Project:
    def __init__(self, name: str, key: str, gateway: Node) -> None:
        self.name = name
        self.key = key
        self.gateway = gateway
        self.client = conclave.connect(f"http://{gateway.address}", key)
        self.raw = self.client.raw

    async def fetch(self, request: str, body: object = None, credential: str | None = None, **headers: str) -> bytes:
        """Makes one HTTP request, such as `GET /v1/rooms`, without retries. The default credential is the API key."""
        method, path = request.split(" ")
        credential = self.key if credential is None else credential
        status, answer = await asyncio.to_thread(
            self.gateway.fetch, path, credential, method, body, content_type="application/json", **headers
        )
        if status in (0, 429, 502, 503, 504):
            raise Unavailable(f"status {status}: {answer[:200]!r}")
        assert status < 300, f"{request}: {status} {answer[:300]!r}"
        return answer

    async def json(self, request: str, body: object = None, **headers: str) -> Any:
        return json.loads(await self.fetch(request, body, None, **headers))
