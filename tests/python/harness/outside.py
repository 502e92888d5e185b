"""A web server on loopback that stands for external services, receivers of webhooks and model providers."""

import http.server
import json
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .waiting import LIMIT_SECONDS


class Outside(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.bodies: dict[str, list[str]] = {}
        #: The headers of the last request for each path.
        self.headers: dict[str, dict[str, str]] = {}
        #: The answer for one of these paths waits for its event.
        self.gates: dict[str, threading.Event] = {}
        #: Turns a body into a status and a JSON object, or a list of server-sent events and of gates between them.
        self.answer: Callable[[str], tuple[int, Any]] = lambda _: (200, {})
        threading.Thread(target=self.serve_forever, daemon=True).start()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: Outside

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        self.server.headers[self.path] = dict(self.headers.items())
        self.server.bodies.setdefault(self.path, []).append(body)
        if gate := self.server.gates.get(self.path):
            gate.wait()
        status, answer = self.server.answer(body)
        self.send_response(status)
        if isinstance(answer, list):
            with suppress(ConnectionError):
                self.stream(answer)
            return
        content = json.dumps(answer).encode()
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def stream(self, events: list[object]) -> None:
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        for event in events:
            if isinstance(event, threading.Event):
                event.wait(LIMIT_SECONDS)
            else:
                self.wfile.write(f"data: {event if isinstance(event, str) else json.dumps(event)}\n\n".encode())

    def do_GET(self) -> None:
        self.do_POST()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass
