"""Compares a request that wakes a service with the engine's own start of the same container.

Run it as root: tests/containers/engine.sh python3 bench/routes/wake.py PATH_OF_CONCLAVE [ROUNDS]
"""

import json
import os
import re
import shlex
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection

IMAGE = "localhost/busybox:1"
COMMAND = ["sh", "-c", "trap exit TERM; httpd -f -p 8080 -h /proc & wait"]
GATEWAY = "127.0.0.1:7080"
AIM_MS = 500


def call(connection: HTTPConnection, method: str, path: str, body: object, headers: dict[str, str]) -> bytes:
    with closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        answer = response.read()
    if response.status >= 300:
        raise RuntimeError(f"{method} {path}: {response.status} {answer!r}")
    return answer


def engine(method: str, path: str, body: object = None) -> bytes:
    connection = HTTPConnection("engine")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(os.environ["DOCKER_HOST"].removeprefix("unix://"))
    return call(connection, method, path, body, {"Content-Type": "application/json"})


def start_directly() -> None:
    engine("POST", "/containers/create?name=direct", {"Image": IMAGE, "Cmd": COMMAND})
    engine("POST", "/containers/direct/start")


def visit() -> None:
    call(HTTPConnection(GATEWAY), "HEAD", "/version", None, {"Host": "web.localhost"})


def measure_ms(action: Callable[[], None]) -> float:
    began = time.perf_counter()
    action()
    return (time.perf_counter() - began) * 1_000


def compare(token: str, rounds: int) -> None:
    def api(path: str, body: object) -> bytes:
        return call(HTTPConnection(GATEWAY), "POST", f"/v1/rooms/web{path}", body, {"Authorization": f"Bearer {token}"})

    container = {"image": IMAGE, "command": shlex.join(COMMAND)}
    ports = [{"num": 8080, "published": True, "public": True}]
    spec = {"version": "v1", "kind": "Service", "metadata": {"name": "web"}, "container": container, "ports": ports}
    api("", {})
    api("/services", {"source": {"text": json.dumps(spec)}})
    api("/routes", {"domain": "web.localhost", "rules": [{"port": 8080}]})
    times: dict[str, list[float]] = {"engine alone": [], "sleeping service": [], "running service": []}
    for _ in range(rounds):
        times["engine alone"].append(measure_ms(start_directly))
        engine("DELETE", "/containers/direct?force=true")
        times["sleeping service"].append(measure_ms(visit))
        times["running service"] += [measure_ms(visit) for _ in range(20)]
        while json.loads(engine("GET", "/containers/json?all=true")):
            time.sleep(0.2)
    for name, values in times.items():
        print(f"{name}: median {statistics.median(values):.1f} ms, maximum {max(values):.1f} ms")
    added = statistics.median(times["sleeping service"]) - statistics.median(times["engine alone"])
    print(f"added to the engine's start: {added:.0f} ms; the aim is at most {AIM_MS} ms")


def main(binary: str, rounds: str = "10") -> None:
    command = [binary, "dev", "--ephemeral", "--listen", GATEWAY, "--run-quiet", "2s", "--containers"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dev:
        try:
            exports = next(line for line in dev.stdout or [] if "export " in line)
            compare(re.findall(r"CONCLAVE_TOKEN=(\S+)", exports)[0], int(rounds))
        finally:
            dev.terminate()


if __name__ == "__main__":
    main(*sys.argv[1:])
