"""A cluster that is restored from a backup: one host, a gateway, a worker and a table server."""

import subprocess

from ..cluster import Cluster, environment, free_port


class Restored(Cluster):
    """Runs beside the original, with the same clock, cluster token and object store."""

    def __init__(self, original: Cluster) -> None:
        folder = original.folder.with_name("restored")
        super().__init__(original.binary, folder, original.variables, release=original.release)
        self.original = original
        self.log = folder.with_suffix(".log")
        self.processes: list[subprocess.Popen[bytes]] = []

    def start_from(self, repository_flags: list[str]) -> None:
        host = f"127.0.0.1:{free_port()}"
        host_flags = ["--data", str(self.folder), "--listen", host]
        self.original.operator("backup", "restore", *repository_flags, *host_flags)
        gateway = f"127.0.0.1:{free_port()}"
        self.address = f"http://{gateway}"
        self.launch("host", *host_flags)
        self.launch("gateway", "--hosts", host, "--listen", gateway, "--route-domains", "*.localhost")
        self.launch("worker", "--hosts", host)
        self.launch("tables", "--hosts", host, "--tables-cache", str(self.folder.parent))

    def launch(self, *arguments: str) -> None:
        variables = environment(**self.variables, CONCLAVE_CLUSTER_TOKEN=self.original.plan["cluster_token"])
        with open(self.log, "ab") as log:
            self.processes.append(subprocess.Popen([self.binary, *arguments], stdout=log, stderr=log, env=variables))

    def kill(self) -> None:
        for process in reversed(self.processes):
            process.kill()
            process.wait()
