"""Makes HTTP requests to a gateway."""

import contextlib
import http.client
import json
from typing import Any

from kit.mesh import Answer

TIMEOUT_SECONDS = 90


def request(address: str, verb: str, path: str, headers: dict[str, str], body: str = "") -> Answer:
    """Follows no redirect, and sends no empty header. Reads a stream of events only if it ends by itself."""
    connection = http.client.HTTPConnection(address.removeprefix("http://"), timeout=TIMEOUT_SECONDS)
    with contextlib.closing(connection):
        connection.request(verb, path, body.encode() or None, {name: text for name, text in headers.items() if text})
        response = connection.getresponse()
        has_end = "until=live" in path or "heldOnly=true" in path
        is_endless = response.headers.get_content_type() == "text/event-stream" and not has_end
        text = "" if is_endless else response.read().decode(errors="replace")
        return Answer(response.status, decode(response.headers.get_content_type(), text), response.headers)


def decode(media_type: str, text: str) -> Any:
    if media_type == "text/event-stream":
        fields = (line.split(": ", 1) for line in text.splitlines() if ": " in line)
        return [{name: json.loads(value) if name == "data" else value} for name, value in fields if name]
    return json.loads(text) if text and media_type.endswith("json") else text
