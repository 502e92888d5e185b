"""A web server on loopback that stands in for model providers, external services and receivers of webhooks."""

import contextlib
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEY = "key-of-the-provider"


class Echo(BaseHTTPRequestHandler):
    """Answers with the path and the key that it has received, and with a model's usage."""

    timeout = 30

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        key = self.headers.get("x-api-key") or self.headers.get("authorization", "")
        answer = {"path": self.path, "has_key": key.endswith(KEY), "usage": {"input_tokens": 3, "output_tokens": 5}}
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def serving() -> Iterator[str]:
    """Yields the server's URL."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def provider_variables(url: str) -> dict[str, str]:
    return {
        "CONCLAVE_GATEWAY_OPENAI_URL": f"{url}/openai/v1",
        "CONCLAVE_GATEWAY_OPENAI_KEY": KEY,
        "CONCLAVE_GATEWAY_ANTHROPIC_URL": f"{url}/anthropic",
        "CONCLAVE_GATEWAY_ANTHROPIC_KEY": KEY,
    }
