"""Starts the nodes of a cluster on loopback."""

import json
import sys
from pathlib import Path
from urllib.parse import quote

from .node import Node, free_address
from .shell import Shell
from .waiting import until

LOG_TAIL_CHARACTERS = 2_000


class Cluster:
    """Its shell `sh` has the operator's rights, and `token` all rights in the rooms of the project `default`."""

    def __init__(self, folder: Path) -> None:
        self.sh = Shell(folder)
        self.hosts: list[Node] = []
        self.gateways: list[Node] = []
        self.address = ""
        self.token = ""
        self._nodes: list[Node] = []

    def start(self, hosts: int = 1, gateways: int = 1, shards: int = 1, **settings: str) -> None:
        """Returns once each gateway serves. `settings` are variables for all nodes and commands."""
        self.start_hosts(hosts, shards, **settings)
        for _ in range(gateways):
            self.add_gateway()
        self.address = f"http://{self.gateways[0].address}"
        self.sh.variables |= {"CONCLAVE_ADDRESS": self.address, "CONCLAVE_TOKEN": self.token}

    def start_hosts(self, hosts: int, shards: int, **settings: str) -> None:
        addresses = [free_address() for _ in range(hosts)]
        founders = ",".join(addresses)
        variables = self.sh.variables
        variables |= {"CONCLAVE_GATEWAY_HOSTS": founders, "CONCLAVE_CLUSTER_TOKEN_FILE": "cluster-token", **settings}
        (self.sh.folder / variables["CONCLAVE_CLUSTER_TOKEN_FILE"]).write_text(f"the token of {founders}", "utf-8")
        for number, address in enumerate(addresses):
            flags = f"--listen {address} --data data-{number} --shards {shards} --initial-hosts {founders}"
            self.hosts.append(self.spawn("host", f"conclave host {flags}", address))
        self.token = until("a token", lambda: self.sh.attempt("conclave token create --name owner").stdout.strip())

    def add_gateway(self, flags: str = "", address: str = "") -> Node:
        address = address or free_address()
        gateway = self.spawn("gateway", f"conclave gateway --listen {address} {flags}", address)
        self.gateways.append(gateway)
        # A new cluster refuses this method until it has raised its feature level.
        until("a gateway", lambda: gateway.fetch("/v1/rooms/-/runs", self.token)[0] == 200)
        return gateway

    def add_worker(self, flags: str = "") -> Node:
        worker = self.spawn("worker", f"conclave worker {flags}")
        until("a worker", lambda: "following all shards" in worker.log())
        return worker

    def add_table_server(self, flags: str = "") -> Node:
        server = self.spawn("tables", f"conclave tables {flags}")
        until("a table server", lambda: "table server is serving" in server.log())
        return server

    def restore(self, flags: str = "") -> str:
        """Replaces a cluster of one host with its newest backup, and returns the report."""
        self.stop()
        report = self.sh(f"rm -r data-0; conclave backup restore --data data-0 --listen {self.hosts[0].address} {flags}")
        self.resume()
        return report

    def stop(self) -> None:
        for node in self._nodes:
            node.kill()

    def resume(self) -> None:
        for node in self._nodes:
            node.start()
        until("a gateway", lambda: self.gateways[-1].fetch("/v1/rooms", self.token)[0] == 200)

    def put(self, room: str, path: str, content: bytes) -> None:
        status, answer = self.gateways[0].fetch(f"/v1/rooms/{room}/files/{quote(path)}", self.token, "PUT", content)
        assert status in (200, 201), answer

    def files(self, room: str) -> dict[str, bytes]:
        """Returns those of the room's first 1,000 files that can be read."""
        fetch = self.gateways[0].fetch
        listed = json.loads(fetch(f"/v1/rooms/{room}/files?pageSize=1000", self.token)[1]).get("files", [])
        read = {file["path"]: fetch(f"/v1/rooms/{room}/files/{quote(file['path'])}", self.token) for file in listed}
        return {path: content for path, (status, content) in read.items() if status == 200}

    def spawn(self, kind: str, command: str, address: str = "") -> Node:
        """Starts any command, which ends with the cluster."""
        self._nodes.append(Node(self.sh, f"{kind}-{len(self._nodes)}", command, address))
        return self._nodes[-1]

    def close(self) -> None:
        """Kills all nodes and prints the ends of their logs. Fails if a node has panicked."""
        self.stop()
        for node in self._nodes:
            print(f"== {node.name}\n{node.log()[-LOG_TAIL_CHARACTERS:]}", file=sys.stderr)
        panicked = [node.name for node in self._nodes if "panicked" in node.log()]
        assert not panicked, f"these nodes have panicked: {panicked}"
