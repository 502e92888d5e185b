"""Starts the cluster under test with its surroundings, and the clusters that are restored from its backups."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from disks import Disk
from harness import Cluster, Node, Shell, free_address
from harness.outside import Outside
from harness.relay import Relay
from object_store import SETTINGS, ObjectStore

#: The default number of shards, which the harness would lower.
SHARDS = 128
#: Limit for a backup or a restore. A backup starts again whenever a host is killed.
BACKUP_SECONDS = 240
MODEL_TOKENS = {"prompt_tokens": 10, "completion_tokens": 5}
#: Rooms of the project `default`. They are enough for each host to lead some.
PROBE_ROOMS = [f"probe-{number}" for number in range(16)]
HAS_ENGINE = "TEST_ENGINE" in os.environ


class Deployment:
    """Three hosts, and two each of gateways, workers and table servers."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.store = ObjectStore(Shell(self._new_folder("store")))
        self.relay = Relay()
        self.outside = Outside()
        self.outside.answer = lambda body: (200, {"choices": [], "usage": MODEL_TOKENS, "echo": body})
        self.cluster = cluster = Cluster(self._new_folder("cluster"))
        cluster.sh.limit_seconds = BACKUP_SECONDS
        (cluster.sh.folder / "backup-key").write_text(os.urandom(32).hex())
        #: The SMTP address of each gateway, by its own address.
        self.smtp = {free_address(): free_address() for _ in range(2)}

        disks = [Disk(cluster.sh.folder / f"data-{number}") for number in range(3)]
        cluster.start_hosts(len(disks), SHARDS, **self._settings())
        self.disks = dict(zip(cluster.hosts, disks, strict=True))
        cluster.sh.variables |= self._engine_settings() if HAS_ENGINE else {}
        for address, smtp in self.smtp.items():
            cluster.add_gateway(f"--smtp-listen {smtp}", address)
        cluster.sh.variables["CONCLAVE_ADDRESS"] = f"http://{cluster.gateways[0].address}"
        for room in PROBE_ROOMS:
            cluster.sh(f"conclave rooms create {room}", CONCLAVE_TOKEN=cluster.token)
        workers = [cluster.add_worker() for _ in range(2)]
        self.table_servers = [cluster.add_table_server(f"--tables-cache cache-{number}") for number in range(2)]
        self.nodes = [*cluster.hosts, *cluster.gateways, *workers, *self.table_servers]
        #: The folders that Conclave writes, by their owner.
        self.folders = {node.name: cluster.sh.folder / f"data-{n}" for n, node in enumerate(cluster.hosts)}
        self.folders |= {node.name: cluster.sh.folder / f"cache-{n}" for n, node in enumerate(self.table_servers)}
        if HAS_ENGINE:
            self.folders["container mounts"] = cluster.sh.folder / "mounts"

    def create_project(self, name: str, trash_period: str) -> str:
        """Returns its API key. The quota is far above the load, but makes the gateways count."""
        self.cluster.sh(f"conclave projects create {name}")
        self.cluster.sh(f"conclave projects update {name} --trash-period {trash_period}")
        self.cluster.sh(f"conclave quota set --project {name} --rooms 1000 --stored-bytes 5GiB")
        return self.cluster.sh(f"conclave keys create --project {name} --format meshagent")

    @contextmanager
    def restored(self, backup: str) -> Iterator[Node]:
        """Yields the gateway of a new cluster, which has only the backup, its key and the cluster token."""
        copy, address = Cluster(self._new_folder(f"restored-{backup}")), free_address()
        for secret in ("cluster-token", "backup-key"):
            shutil.copy(self.cluster.sh.folder / secret, copy.sh.folder)
        copy.sh.variables |= self._settings()
        copy.sh.variables |= {"CONCLAVE_GATEWAY_HOSTS": address, "CONCLAVE_CLUSTER_TOKEN_FILE": "cluster-token"}
        copy.sh.limit_seconds = BACKUP_SECONDS
        copy.token = self.cluster.token
        try:
            copy.sh(f"conclave backup restore --backup {backup} --data data --listen {address}")
            copy.spawn("host", f"conclave host --data data --listen {address}", address)
            gateway = copy.add_gateway()
            copy.add_worker()
            copy.add_table_server()
            yield gateway
        finally:
            copy.stop()

    def _settings(self) -> dict[str, str]:
        return SETTINGS | {
            "CONCLAVE_BACKUP_KEY_FILE": "backup-key",
            "CONCLAVE_GATEWAY_OUTGOING_ALLOW": "127.0.0.1",
            "CONCLAVE_GATEWAY_ROUTE_DOMAINS": "*.localhost",
            "CONCLAVE_GATEWAY_OPENAI_URL": self.outside.url,
            "CONCLAVE_GATEWAY_OPENAI_KEY": "dummy",
            "CONCLAVE_GATEWAY_MAIL_DOMAINS": "rooms.test",
            "CONCLAVE_GATEWAY_MAIL_RELAY": self.relay.url,
        }

    def _engine_settings(self) -> dict[str, str]:
        return {
            "CONCLAVE_CONTAINERS_BACKEND": "docker",
            "CONCLAVE_CONTAINERS_SOCKET": os.environ["DOCKER_HOST"].removeprefix("unix://"),
            "CONCLAVE_CONTAINERS_FOLDER": str(self.cluster.sh.folder / "mounts"),
            "CONCLAVE_CONTAINERS_GATEWAY_URL": f"http://{next(iter(self.smtp))}",
        }

    def _new_folder(self, name: str) -> Path:
        (self._folder / name).mkdir()
        return self._folder / name
