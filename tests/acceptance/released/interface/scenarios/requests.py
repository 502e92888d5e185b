"""Plays `requests.txt`: a step is `VERB PATH [BODY]`, and then `| Name: value` for each header.

A request has the credential `${token}`, unless it sets `Authorization`. Two verbs are not those of HTTP:

- `UPGRADE` makes the handshake of a WebSocket.
- `REACH VERB` compares only the status and the media type.
"""

from typing import Any

from kit.api import LISTS
from kit.cluster import Cluster

from .. import web
from .steps import play
from .summary import Summary

COMPARED_HEADERS = ("access-control-allow-origin", "accept-ranges", "content-range", "etag", "location")
HANDSHAKE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
}


def collect(cluster: Cluster, variables: dict[str, str]) -> dict[str, Summary]:
    def perform(step: str) -> dict[str, Any]:
        line, *header_lines = step.removeprefix("REACH ").split(" | ")
        verb, path, *body = line.split(" ", 2)
        headers = {"Authorization": f"Bearer {variables['token']}", "Content-Type": "application/json" if body else ""}
        headers |= {name: value.strip() for name, value in (header.split(":", 1) for header in header_lines)}
        if verb == "UPGRADE":
            verb = "GET"
            headers |= HANDSHAKE
        answer = web.request(cluster.address, verb, path.removeprefix(cluster.address), headers, *body)
        found: dict[str, Any] = {"status": str(answer.status)}
        if "content-type" in answer.headers:
            found["type"] = answer.headers.get_content_type()
        if answer.status >= 400:
            found["refused"] = str(answer.body)
        if not step.startswith("REACH "):
            found |= {name: answer.headers[name] for name in COMPARED_HEADERS if name in answer.headers}
            found |= {"body": answer.body} if answer.body else {}
        return found

    return play(LISTS / "requests.txt", perform, variables)
