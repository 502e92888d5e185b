"""Runs the scenarios of the official MCP conformance suite that apply to a server with tools of its own."""

import contextlib
import json
import selectors
import socket
import socketserver
import urllib.parse

# The other scenarios need the suite's sample tools, resources or prompts.
SCENARIOS = [
    "server-initialize",
    "server-session-lifecycle",
    "server-stateless",
    "server-sse-multiple-streams",
    "ping",
    "tools-list",
]
# The checks that fail on purpose; docs/mcp.md gives the reasons.
DEPARTURES = {
    "server-session-terminated-returns-404",
    "sep-2575-http-server-method-not-found-404-initialize",
    "sep-2575-http-server-method-not-found-404-ping",
}
# The checks that need the suite's sample tools, or subscriptions, which the server does not offer.
NOT_APPLICABLE = {
    "sep-2575-server-rejects-undeclared-capability",
    "sep-2575-missing-capability-http-400",
    "sep-2575-http-server-no-independent-requests-on-stream",
    "sep-2575-server-no-log-without-loglevel",
    "sep-2575-server-sends-subscription-ack",
    "sep-2575-server-tags-subscription-id",
}


def run(stage):
    stage.mesh("projects")
    url = f"{stage.serve(relay_with_key(stage))}/mcp"
    for scenario in SCENARIOS:
        stage.run("conformance", "server", "--url", url, "--scenario", scenario, "--output-dir", "results")
    results = list(stage.home.glob("results/*/checks.json"))
    assert len(results) == len(SCENARIOS), results
    checks = [check for result in results for check in json.loads(result.read_text())]
    failed = {check["id"]: check.get("errorMessage", "") for check in checks if check["status"] == "FAILURE"}
    assert failed.keys() - NOT_APPLICABLE == DEPARTURES, failed
    passed = sum(check["status"] == "SUCCESS" for check in checks)
    return f"{passed} checks pass, {len(DEPARTURES)} fail on purpose, {len(failed) - len(DEPARTURES)} do not apply"


def relay_with_key(stage):
    """The suite cannot send a key, so a relay adds the header after each request line."""
    gateway = urllib.parse.urlsplit(stage.address)
    line_end = b" HTTP/1.1\r\n"
    with_key = line_end + f"Authorization: Bearer {stage.key}\r\n".encode()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with (
                contextlib.suppress(ConnectionError),
                socket.create_connection((gateway.hostname, gateway.port)) as far,
                selectors.DefaultSelector() as ends,
            ):
                ends.register(self.request, selectors.EVENT_READ, far)
                ends.register(far, selectors.EVENT_READ, self.request)
                while True:
                    end = ends.select()[0][0]
                    if not (data := end.fileobj.recv(1 << 16)):
                        return
                    end.data.sendall(data.replace(line_end, with_key))

    return Relay
