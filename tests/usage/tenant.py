"""A project of its own for each scenario, reached through the command line and through HTTP at both gateways."""

import http.client
import json
import os
import subprocess
import time

GATEWAYS = [address.removeprefix("http://") for address in os.environ["GATEWAYS"].split()]
PATIENCE_SECONDS = 30
UPGRADE = {
    "connection": "upgrade",
    "upgrade": "websocket",
    "sec-websocket-version": "13",
    "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
}


def eventually(attempt):
    """Repeats `attempt` until it returns something true."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            result = attempt()
            assert result, result
            return result
        except (AssertionError, ConnectionError):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.05)


def execute(line, gateway=0):
    """Runs a command with the cluster token."""
    environment = {
        "CONCLAVE_ADDRESS": f"http://{GATEWAYS[gateway]}",
        "CONCLAVE_CLUSTER_TOKEN": os.environ["CLUSTER_TOKEN"],
    }
    command = [os.environ["BINARY"], *line.split(), "--hosts", os.environ["HOSTS"], "--output", "json"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)


def operator(line, gateway=0):
    """Returns the JSON of a command that must succeed."""
    ended = execute(line, gateway)
    assert ended.returncode == 0, f"{line}: {ended.stderr}"
    return json.loads(ended.stdout)


class Tenant:
    def __init__(self, name):
        self.name, self.path = name, f"/v1/projects/{name}"
        eventually(lambda: operator(f"projects create {name}"))
        self.key = self.run("keys create")["key"]
        eventually(lambda: self.ok(f"GET {self.path}/roomSizes", gateway=1) is not None)

    def run(self, line, gateway=0):
        return operator(f"{line} --project {self.name}", gateway)

    def limit(self, flags):
        """Sets a quota, and waits until both gateways have it."""
        self.run(f"quota set {flags}")
        eventually(lambda: self.ok(f"GET {self.path}/quotas") == self.ok(f"GET {self.path}/quotas", gateway=1))

    def token(self, participant, scopes=("admin",), room=""):
        return self.ok(f"POST {self.path}/tokens", {"participant": participant, "scopes": scopes, "room": room})[
            "token"
        ]

    def open(self, line, body=None, *, gateway=0, token=None, headers=None):
        """Sends a request, and returns the response with its body unread. Closing it closes the connection."""
        connection = http.client.HTTPConnection(GATEWAYS[gateway], timeout=PATIENCE_SECONDS)
        sent = {"authorization": f"Bearer {token or self.key}", "content-type": "application/json"}
        connection.request(*line.split(), None if body is None else json.dumps(body), sent | (headers or {}))
        response = connection.getresponse()
        if connection.sock:
            connection.sock.close()
        # A connection that is collected would close its response.
        response.connection = connection
        return response

    def call(self, line, body=None, **options):
        with self.open(line, body, **options) as response:
            return response.status, response.read().decode()

    def ok(self, line, body=None, **options):
        status, text = self.call(line, body, **options)
        assert status < 300, f"{line}: {status} {text}"
        return json.loads(text)

    def refused(self, words, line, body=None, **options):
        """Requires an error that contains `words`, and returns its status."""
        with self.open(line, body, **options) as response:
            assert response.status >= 400, f"{line}: {response.status}"
            text = response.read().decode()
        assert words in text, f"{line}: {text}"
        return response.status

    def socket_refusal(self, path, token):
        """Returns the body of a refused WebSocket handshake, or else the reason with which the socket is closed."""
        with self.open(f"GET {path}", token=token, headers=UPGRADE) as response:
            if response.status != 101:
                return response.read().decode()
            _, length = response.fp.read(2)
            return response.fp.read(length).decode(errors="replace")

    def audit(self, flags=""):
        """Returns the events of both gateways, oldest first."""
        self.ok(f"GET {self.path}/auditEvents", gateway=1)
        return self.run(f"audit {flags}")[::-1]
