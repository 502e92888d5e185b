"""Lets one agent write the team's scratchpad and tell another, over MCP."""

import json
from typing import Any

from feature import Stored
from project import Project, Unavailable

import conclave


class Mesh(Stored):
    interval = 6.0
    fewest, most = 8, 12

    async def prepare(self) -> None:
        await super().prepare()
        await self.project.json("POST /mesh/v1/meshworks", {"name": "team"})
        for agent in ("writer", "reader"):
            await self.project.json("POST /mesh/v1/meshworks/team/agents", {"name": agent, "role": agent})
        self._after = 0
        self._received: set[str] = set()

    async def write(self, number: int, value: str) -> None:
        await _call(self.project, "writer", "scratchpad_set", key=str(number), value=value)
        await _call(self.project, "writer", "send", to="reader", text=value)

    async def has_taken_effect(self, number: int, value: str) -> bool:
        if value not in self._received:
            answer = await _call(self.project, "reader", "wait", after=self._after, seconds=0)
            self._received.update(message["text"] for message in answer.get("messages", []))
            self._after = answer["after"]
        return value in self._received

    async def read(self, project: Project, room: conclave.Room) -> list[str]:
        keys = [entry["key"] for entry in (await _call(project, "writer", "scratchpad_get"))["keys"]]
        return [(await _call(project, "writer", "scratchpad_get", key=key))["value"] for key in keys]

    async def delete(self, number: int, value: str) -> None:
        await _call(self.project, "writer", "scratchpad_delete", key=str(number))


async def _call(project: Project, agent: str, tool: str, **arguments: object) -> Any:
    call = {"name": f"meshcode_{tool}", "arguments": arguments}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    reply = await project.json(f"POST /mcp?mesh=team&agent={agent}", request, conclave_window=agent)
    assert "result" in reply, f"{tool}: {reply}"
    answer = json.loads(reply["result"]["content"][0]["text"])
    if answer.get("error") == "unavailable":
        raise Unavailable(answer["message"])
    assert answer["ok"], f"{tool}: {answer}"
    return answer
