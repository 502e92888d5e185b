"""Starts a cluster and an external service, and gives each test a room and a domain."""

import atexit
import http.client
import json
import os
import re
import subprocess
import threading
import time
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

BINARY = os.environ["CONCLAVE_BIN"]
FLAGS = (
    "--ephemeral --hosts 1 --shards 1 --listen 127.0.0.1:0 --route-domains *.apps.test,!api.apps.test,shop.test=shop"
)


class Refused(Exception):
    pass


class Service(BaseHTTPRequestHandler):
    """Describes each request, streams at /stream, and echoes lines after an upgrade."""

    protocol_version = "HTTP/1.1"
    proceed = threading.Semaphore(0)

    def do_GET(self):
        self.close_connection = True
        if self.headers["Upgrade"] == "websocket":
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n")
            self.wfile.write(f"Sec-WebSocket-Protocol: {self.headers['Sec-WebSocket-Protocol']}\r\n\r\n".encode())
            self.wfile.writelines(self.rfile)
        elif self.path.startswith("/stream"):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
            if self.proceed.acquire(timeout=60) and self.path == "/stream":
                self.wfile.write(b"3\r\ntwo\r\n0\r\n\r\n")
        elif self.path == "/garbage":
            self.wfile.write(b"\0 no HTTP\r\n\r\n")
        else:
            size = len(self.rfile.read(int(self.headers["Content-Length"] or 0)))
            seen = {"path": self.path, "size": size} | {name.lower(): value for name, value in self.headers.items()}
            self.wfile.write(
                b"HTTP/1.1 200 OK\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n\r\n" + json.dumps(seen).encode()
            )

    def do_POST(self):
        self.do_GET()


def start_cluster():
    command = ["setpriv", "--pdeathsig", "TERM", BINARY, "dev", *FLAGS.split()]
    environment = {"PATH": os.environ["PATH"]}
    if "WITH_CONTAINERS" in os.environ:
        import engine

        command = [*engine.server_command(BINARY), "dev", *FLAGS.split(), "--containers"]
        command += ["--container-allowed-images", "localhost/*,127.0.0.1:5000/*"]
        environment["DOCKER_HOST"] = os.environ["DOCKER_HOST"]
    dev = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)
    atexit.register(dev.wait)
    atexit.register(dev.terminate)
    return dict(re.findall(r"(CONCLAVE_\w+)=(\S+)", next(line for line in dev.stdout if "export " in line)))


ENVIRONMENT = start_cluster()
ADMIN = ENVIRONMENT["CONCLAVE_TOKEN"]
SERVICE = ThreadingHTTPServer(("127.0.0.1", 0), Service)
threading.Thread(target=SERVICE.serve_forever, daemon=True).start()


def conclave(line, given=""):
    command = [BINARY, *line.split()]
    done = subprocess.run(command, env=ENVIRONMENT, input=given, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Refused(done.stderr)
    return done.stdout.strip()


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.05)


class Stage(unittest.TestCase):
    def setUp(self):
        self.room = f"room-{uuid.uuid4().hex[:8]}"
        self.domain = f"{self.room}.apps.test"
        until(lambda: self.visit("/v1/rooms/-/routes", token=ADMIN, Host="api.apps.test").status == 200)
        self.api("POST", "", {})

    def visit(self, path="/", body=None, token=None, method=None, **headers):
        connection = http.client.HTTPConnection(ENVIRONMENT["CONCLAVE_ADDRESS"].split("//")[1], timeout=60)
        self.connection = connection
        self.addCleanup(connection.close)
        headers = {"Host": self.domain} | {name.replace("_", "-"): value for name, value in headers.items()}
        headers |= {"Authorization": f"Bearer {token}"} if token else {}
        connection.request(method or ("POST" if body else "GET"), path, body, headers)
        return connection.getresponse()

    def api(self, method, path, body=None):
        body = json.dumps(body) if isinstance(body, dict) else body
        response = self.visit(f"/v1/rooms/{self.room}{path}", body, ADMIN, method, Host="api.apps.test")
        answer = json.load(response)
        self.assertLess(response.status, 300, answer)
        return answer

    def route(self, verb, flags=""):
        return json.loads(conclave(f"routes {verb} {self.room} {self.domain} {flags} --output json"))

    def member(self, scope="rooms.read", name="ada"):
        return conclave(f"token create --name {name} --room {self.room} --scope {scope}")

    def publish(self, **port):
        external = {"url": f"http://127.0.0.1:{SERVICE.server_port}"}
        spec = {"version": "v1", "kind": "Service", "metadata": {"name": "web"}, "external": external}
        spec["ports"] = [{"num": 80, "published": True} | port, {"num": 81, "public": True}]
        self.api("POST", "/services", {"source": {"text": json.dumps(spec)}})
        self.route("create", "--port 80")

    def take(self, queue):
        answer = self.api("POST", f"/queues/{queue}:receive?values=json", {"maxItems": 100})
        return [delivery["json"] for delivery in answer["deliveries"]]

    def runs(self):
        return [run["cause"] for run in self.api("GET", "/runs").get("runs", [])]
