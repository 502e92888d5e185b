"""Samples the memory, open files and disk of each node, and the size of the object store."""

import os
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

import processes
from deployment import Deployment
from harness import Node
from levels import CACHE, DISK, MEMORY, OPEN_FILES, PEAKS, STORE_DISK, STORE_FILES, Level, Resource

MIB = 1 << 20


class Samples:
    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment
        self._series: dict[tuple[str, Resource], list[float]] = defaultdict(list)

    def take(self) -> None:
        series, deployment = self._series, self._deployment
        hosts = {host.name for host in deployment.cluster.hosts}
        for node in deployment.nodes:
            self._measure(node.name, [node.process.pid], STORE_FILES if node.name in hosts else OPEN_FILES)
        for host in deployment.cluster.hosts:
            cache = _cache_bytes(host) / MIB
            series[host.name, CACHE].append(cache)
            series[host.name, MEMORY][-1] -= cache
        servers = deployment.table_servers
        self._measure("table engines", [pid for server in servers for pid in processes.children(server.process.pid)])
        for owner, folder in deployment.folders.items():
            series[owner, STORE_DISK if owner in hosts else DISK].append(_disk_bytes(folder) / MIB)
        for prefix in ("files", "backups"):
            series[f"{prefix} in the object store", DISK].append(deployment.store.size_bytes(prefix) / MIB)

    def levels(self) -> list[tuple[str, Level]]:
        series = self._series.items()
        judged = [(owner, Level.of(resource, values)) for (owner, resource), values in series]
        judged += [(owner, Level.of(PEAKS[low], values)) for (owner, low), values in series if low in PEAKS]
        return sorted(judged, key=lambda pair: pair[1].resource.name)

    def save(self, file: Path) -> None:
        """Writes one line of CSV for each series."""
        with file.open("w") as out:
            for (owner, resource), values in self._series.items():
                print(owner, f'"{resource.name}"', *(f"{value:.1f}" for value in values), sep=",", file=out)

    def _measure(self, owner: str, pids: list[int], files: Resource = OPEN_FILES) -> None:
        self._series[owner, MEMORY].append(sum(map(processes.memory_bytes, pids)) / MIB)
        self._series[owner, files].append(sum(map(processes.open_files, pids)))


def _cache_bytes(host: Node) -> int:
    (value,) = re.findall(rb"^conclave_store_cache_bytes (\d+)$", host.fetch("/metrics")[1], re.MULTILINE)
    return int(value)


def _disk_bytes(folder: Path) -> int:
    blocks = 0
    for parent, _, names in os.walk(folder):
        for name in [".", *names]:
            with suppress(FileNotFoundError):
                blocks += Path(parent, name).lstat().st_blocks
    return blocks * 512
