"""A web server on loopback that stands for external services, receivers of webhooks and model providers."""

import http.server
import threading


class Outside(http.server.ThreadingHTTPServer):
    """Answers every request with an empty JSON object."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.bodies: dict[str, list[str]] = {}
        #: The answer for one of these paths waits for its event.
        self.gates: dict[str, threading.Event] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: Outside

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        self.server.bodies.setdefault(self.path, []).append(body.decode())
        if gate := self.server.gates.get(self.path):
            gate.wait()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def do_GET(self) -> None:
        self.do_POST()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass
