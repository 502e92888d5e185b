"""Draws each Grafana dashboard as an SVG picture, from its JSON and from a real Prometheus.

Starts three hosts, a gateway, a worker and Prometheus on loopback, loads the cluster, and restarts one host halfway.
`cargo xtask dashboards` builds the binary and runs this script.
"""

import argparse
import json
import math
import secrets
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from picture import Series, draw_dashboard

ROOT = Path(__file__).resolve().parents[2]
HOSTS = ["host-1", "host-2", "host-3"]
PROCESSES = [*HOSTS, "gateway", "worker"]
ROOMS = ["studio", "lab", "office", "garden"]
LOAD_SECONDS = 70
# The pictures leave out the first seconds of the load, in which rates lack samples.
SHOWN_SECONDS = 60
HOST_AWAY_SECONDS = 6
READY_SECONDS = 60


class Cluster:
    """The processes of a cluster and of its Prometheus, which end when `cleanup` is closed."""

    def __init__(self, binary: Path, folder: Path, cleanup: ExitStack) -> None:
        self.binary, self.folder, self.cleanup = str(binary), folder, cleanup
        self.addresses = free_addresses([*PROCESSES, "prometheus"])
        hosts = ",".join(self.addresses[host] for host in HOSTS)
        self.environment = {
            "CONCLAVE_CLUSTER_TOKEN": secrets.token_hex(16),
            "CONCLAVE_CLUSTER_INITIAL_HOSTS": hosts,
            "CONCLAVE_GATEWAY_HOSTS": hosts,
            "CONCLAVE_WORKER_HOSTS": hosts,
            "CONCLAVE_ADDRESS": f"http://{self.addresses['gateway']}",
            "CONCLAVE_HOST_LOG": "error",
            "CONCLAVE_GATEWAY_LOG": "error",
        }

    def start(self, *arguments: str) -> subprocess.Popen[bytes]:
        """Starts `conclave` in the background."""
        return self.adopt(subprocess.Popen([self.binary, *arguments], env=self.environment, stdout=subprocess.DEVNULL))

    def adopt(self, process: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def run(self, *arguments: str) -> str:
        """Runs `conclave`, and returns its output, or an empty text if it fails."""
        command = [self.binary, *arguments]
        ended = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=60, check=False)
        return ended.stdout.strip() if ended.returncode == 0 else ""

    def start_host(self, name: str) -> subprocess.Popen[bytes]:
        return self.start("host", "--listen", self.addresses[name], "--data", str(self.folder / name), "--shards", "16")

    def start_prometheus(self) -> None:
        targets = [{"targets": [self.addresses[name]], "labels": {"instance": name}} for name in PROCESSES]
        job = {"job_name": "conclave", "scrape_interval": "1s", "static_configs": targets}
        file = self.folder / "prometheus.yml"
        file.write_text(json.dumps({"scrape_configs": [job]}))
        flags = [f"--config.file={file}", f"--web.listen-address={self.addresses['prometheus']}", "--log.level=error"]
        self.adopt(subprocess.Popen(["prometheus", *flags, f"--storage.tsdb.path={self.folder / 'prometheus'}"]))

    def query(self, expression: str, end: int) -> list[Series]:
        """Returns a dashboard query's series up to `end`, with times from 0 to `SHOWN_SECONDS`."""
        expression = expression.replace("$job", "conclave").replace("$__rate_interval", "5s")
        start = end - SHOWN_SECONDS
        parameters = urllib.parse.urlencode({"query": expression, "start": start, "end": end, "step": 1})
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://{self.addresses['prometheus']}/api/v1/query_range?{parameters}"
        with without_proxy.open(url, timeout=30) as answer:
            results: list[Any] = json.load(answer)["data"]["result"]
        found = []
        for result in results:
            points = {int(at) - start: float(value) for at, value in result["values"] if math.isfinite(float(value))}
            if points:
                found.append(Series(result["metric"], points))
        if not found:
            sys.exit(f"Prometheus has no data for {expression}")
        return found


def free_addresses(names: list[str]) -> dict[str, str]:
    with ExitStack() as sockets:
        listeners = {name: sockets.enter_context(socket.create_server(("127.0.0.1", 0))) for name in names}
        return {name: f"127.0.0.1:{listener.getsockname()[1]}" for name, listener in listeners.items()}


def wait_for(what: str, attempt: Callable[..., str], *arguments: str) -> str:
    deadline = time.monotonic() + READY_SECONDS
    while not (output := attempt(*arguments)):
        if time.monotonic() > deadline:
            sys.exit(f"the cluster has not given {what} within {READY_SECONDS} s")
        time.sleep(0.2)
    return output


def load(cluster: Cluster, seconds: float) -> None:
    """Sends batches whose size rises and falls, lets some leases and items run out, and makes some calls fail."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        batch = ["draw the cover " * 20] * int(60 + 40 * math.sin(time.monotonic() / 5))
        for index, room in enumerate(ROOMS):
            cluster.run("room", "queue", "send", room, "jobs", *batch[index * 5 :])
        cluster.run("room", "queue", "send", "lab", "reviews", "--ttl", "20s", *batch[:10])
        cluster.run("room", "queue", "receive", "lab", "reviews", "--max", "3", "--lease", "2s")
        cluster.run("room", "messaging", "post", "studio", "--text", "the cover is done")
        cluster.run("room", "messaging", "broadcast", "studio", "--text", "I am here")
        cluster.run("room", "queue", "get", "studio", "unknown")
        cluster.run("runs", "start", "studio")
        cluster.run("rooms", "create", "beyond-the-quota")
        cluster.run("room", "files", "put", "studio", str(cluster.folder / "cover.png"), "cover.png")
        cluster.run("room", "files", "get", "studio", "cover.png", str(cluster.folder / "copy.png"))


def start_and_load(cluster: Cluster) -> None:
    hosts = [cluster.start_host(name) for name in HOSTS]
    cluster.start_prometheus()
    cluster.environment["CONCLAVE_TOKEN"] = wait_for("a token", cluster.run, "token", "create", "--name", "ada")
    cluster.start("gateway", "--listen", cluster.addresses["gateway"], "--metrics")
    cluster.start("worker", "--probe-listen", cluster.addresses["worker"], "--run-quiet", "1s", "--log", "error")
    (cluster.folder / "cover.png").write_bytes(secrets.token_bytes(200_000))
    for room in ROOMS:
        wait_for("a room", cluster.run, "rooms", "create", room)
        wait_for("a queue", cluster.run, "room", "queue", "send", room, "jobs", "begin")
        cluster.start("room", "queue", "tail", room, "jobs", "--ack")
        cluster.start("room", "messaging", "listen", room)
        cluster.start("room", "messaging", "follow", room)
    wait_for("a quota", cluster.run, "quota", "set", "--rooms", str(len(ROOMS)))
    load(cluster, LOAD_SECONDS / 2)
    hosts[-1].terminate()
    load(cluster, HOST_AWAY_SECONDS)
    hosts[-1].wait(READY_SECONDS)
    cluster.start_host(HOSTS[-1])
    load(cluster, LOAD_SECONDS / 2 - HOST_AWAY_SECONDS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the program conclave")
    binary = parser.parse_args().binary.resolve()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as cleanup:
        cluster = Cluster(binary, Path(folder), cleanup)
        start_and_load(cluster)
        end = int(time.time())
        for file in sorted((ROOT / "deploy/dashboards").glob("*.json")):
            picture = draw_dashboard(
                json.loads(file.read_text()), lambda query: cluster.query(query, end), SHOWN_SECONDS
            )
            path = ROOT / f"docs/dashboard-{file.stem}.svg"
            path.write_text(picture, encoding="utf-8")
            print(path)


if __name__ == "__main__":
    main()
