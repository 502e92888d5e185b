"""A small S3 in memory, for the faults and rules that a real store does not produce on demand."""

import http.server
import re
import threading
from collections.abc import Callable
from urllib.parse import parse_qs, unquote, urlsplit


class Store(http.server.ThreadingHTTPServer):
    """`refuse` may return a status for a request. Keys start with their bucket."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.objects: dict[str, bytes] = {}
        self.requests: list[tuple[str, str]] = []
        self.refuse: Callable[[Request], int | None] = lambda _: None
        self.settings = {
            "CONCLAVE_CLUSTER_OBJECT_STORE": "s3://files",
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}",
            "AWS_ACCESS_KEY_ID": "dummy",
            "AWS_SECRET_ACCESS_KEY": "dummy",
        }
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def under(self, prefix: str) -> dict[str, bytes]:
        return {key: data for key, data in sorted(self.objects.copy().items()) if key.startswith(prefix)}

    def handle_error(self, request: object, client_address: object) -> None:
        """Clients are killed in the middle of requests."""


class Request(http.server.BaseHTTPRequestHandler):
    server: Store
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self) -> None:
        url = urlsplit(self.path)
        key, size = unquote(url.path).strip("/"), int(self.headers.get("content-length", 0))
        if len(body := self.rfile.read(size)) < size:
            return
        self.server.requests.append((self.command, key))
        refusal = self.server.refuse(self)
        status, answer = (refusal, b"<Error/>") if refusal else self.run(key, parse_qs(url.query), body)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(answer)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else answer)

    def run(self, key: str, query: dict[str, list[str]], body: bytes) -> tuple[int, bytes]:
        objects = self.server.objects
        if self.command == "POST" or "x-amz-copy-source" in self.headers:
            return 405, b"<Error><Code>MethodNotAllowed</Code></Error>"
        if self.command == "PUT":
            objects[key] = body
            return 200, b""
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if "list-type" in query:
            listed = "".join(
                f"<Contents><Key>{re.sub('^.*?/', '', name)}</Key><Size>{len(data)}</Size>"
                "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                for name, data in self.server.under(f"{key}/{query.get('prefix', [''])[0]}").items()
            )
            return 200, f"<ListBucketResult>{listed}</ListBucketResult>".encode()
        return (200, objects[key]) if key in objects else (404, b"<Error><Code>NoSuchKey</Code></Error>")


for _method in ["GET", "HEAD", "PUT", "POST", "DELETE"]:
    setattr(Request, f"do_{_method}", Request.serve)
