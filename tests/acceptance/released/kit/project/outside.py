"""One server on loopback for all that a cluster calls: object store, model provider, OAuth provider and receivers."""

import contextlib
import http.server
import json
import re
import threading
import urllib.parse
from collections.abc import Iterator
from email.message import Message
from typing import Any, NamedTuple

from ..cluster import HOSTS, Cluster, is_taken
from .client import wait_for

BUCKET = "objects"
OBJECT_STORE = f"s3://{BUCKET}"
ANSWERS = {
    "/v1/chat/completions": {
        "model": "small",
        "choices": [],
        "usage": {"prompt_tokens": 31, "completion_tokens": 17, "prompt_tokens_details": {"cached_tokens": 5}},
    },
    "/oauth/token": {"access_token": "first", "refresh_token": "refresher", "token_type": "Bearer", "expires_in": 1800},
}


class Request(NamedTuple):
    path: str
    headers: Message
    body: bytes


class Outside(http.server.ThreadingHTTPServer):
    """Keeps objects in the cluster's data folder, so that they are archived with it."""

    request_queue_size = 128

    def __init__(self, cluster: Cluster, port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.folder = cluster.folder
        self.url = f"http://127.0.0.1:{port}"
        self.requests: list[Request] = []
        self.failing_paths: set[str] = set()

    def wait_for_post(self, path: str, containing: bytes = b"") -> Request:
        def matches() -> list[Request]:
            return [request for request in self.requests if request.path == path and containing in request.body]

        return wait_for(f"a request to {path}", matches)[0]


class Handler(http.server.BaseHTTPRequestHandler):
    server: Outside

    def do_PUT(self) -> None:
        file = self.server.folder / self.path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(self.read_body())
        self.answer(200)

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        file = self.server.folder / url.path.lstrip("/")
        if "list-type" in url.query:
            self.list_objects(dict(urllib.parse.parse_qsl(url.query)).get("prefix", ""))
        elif not file.is_file():
            self.answer(404)
        elif wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", "")):
            data = file.read_bytes()
            first = int(wanted[1])
            last = min(int(wanted[2]), len(data) - 1)
            self.answer(206, data[first : last + 1], {"Content-Range": f"bytes {first}-{last}/{len(data)}"})
        else:
            self.answer(200, file.read_bytes())

    def do_POST(self) -> None:
        body = self.read_body()
        if "?delete" in self.path:
            self.delete_objects(re.findall("<Key>(.*?)</Key>", body.decode()))
            return
        self.server.requests.append(Request(self.path, self.headers, body))
        status = 500 if self.path in self.server.failing_paths else 200
        self.answer(status, json.dumps(ANSWERS.get(self.path, {})).encode(), {"Content-Type": "application/json"})

    def list_objects(self, prefix: str) -> None:
        bucket = self.server.folder / BUCKET
        listed = "".join(
            f"<Contents><Key>{file.relative_to(bucket)}</Key><Size>{file.stat().st_size}</Size>"
            "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            for file in sorted((bucket / prefix).rglob("*"))
            if file.is_file()
        )
        self.answer(200, f"<ListBucketResult>{listed}</ListBucketResult>".encode())

    def delete_objects(self, keys: list[str]) -> None:
        for key in keys:
            (self.server.folder / BUCKET / key).unlink(missing_ok=True)
        deleted = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
        self.answer(200, f"<DeleteResult>{deleted}</DeleteResult>".encode())

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def answer(self, status: int, body: bytes = b"", headers: dict[str, str] | None = None) -> None:
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), "ETag": '"1"', **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


@contextlib.contextmanager
def serving(cluster: Cluster) -> Iterator[Outside]:
    """Runs the server, and points a cluster that has not started yet to it.

    Stored webhooks name the server's port, so the port follows from that of the first host.
    """
    port = int(cluster.plan["hosts"][0].rpartition(":")[2]) + 2 * HOSTS
    wait_for(f"port {port}, which another program uses", lambda: not is_taken(f"127.0.0.1:{port}"))
    with Outside(cluster, port) as server:
        cluster.flags += ["--object-store", OBJECT_STORE, "--openai-url", f"{server.url}/v1"]
        cluster.variables |= {
            "CONCLAVE_CLUSTER_OBJECT_STORE": OBJECT_STORE,
            "AWS_ENDPOINT_URL": server.url,
            "AWS_ALLOW_HTTP": "true",
            "AWS_REGION": "local",
            "AWS_ACCESS_KEY_ID": "kit",
            "AWS_SECRET_ACCESS_KEY": "kit",
            "NO_PROXY": "127.0.0.1",
        }
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
