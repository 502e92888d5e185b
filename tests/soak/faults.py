"""Kills the nodes in turn and lets a disk hang, one fault at a time, and remembers when the cluster was disturbed."""

import asyncio
import itertools
import math
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial

import processes
from deployment import Deployment
from hang import hang_a_disk
from harness import Node, until

#: Longer than an election, and than the lease of a table server.
DOWN_SECONDS = 5
PAUSE_SECONDS = 3
#: The work of a killed worker is taken over after its lease of 15 s.
AFTERMATH_SECONDS = 20
_SERVING = {"worker": "following all shards", "tables": "table server is serving"}


class Faults:
    def __init__(self, deployment: Deployment) -> None:
        self.kills = Counter({node.name: 0 for node in deployment.nodes})
        #: For each hang of a disk, the seconds until all rooms took writes again.
        self.hangs: list[float] = []
        self._deployment = deployment
        turns: list[Callable[[], Awaitable[str]]] = [self._hang]
        turns += [partial(self._kill, node) for node in deployment.nodes]
        self._turns = itertools.cycle(turns)
        self._disturbed_until = -math.inf

    def has_disturbed(self, since: float) -> bool:
        """True if a fault can explain the unavailability that an operation has met between `since` and now."""
        return since < self._disturbed_until

    async def inject_next(self) -> str:
        """Returns a description of the fault once the cluster is healthy again."""
        self.check_alive()
        self._disturbed_until = math.inf
        description = await next(self._turns)()
        self._disturbed_until = time.monotonic() + AFTERMATH_SECONDS
        await asyncio.sleep(PAUSE_SECONDS)
        return description

    def check_alive(self) -> None:
        for node in [*self._deployment.nodes, self._deployment.store.node]:
            assert node.process.poll() is None, f"{node.name} has ended by itself: {node.log()[-500:]}"

    async def _hang(self) -> str:
        host, seconds = await hang_a_disk(self._deployment)
        await asyncio.to_thread(until, f"{host.name} to serve", lambda: self._serves(host, 0))
        self.hangs.append(seconds)
        return f"the disk of {host.name} hung, and works again"

    async def _kill(self, node: Node) -> str:
        engines = processes.children(node.process.pid)
        node.kill()
        await asyncio.sleep(DOWN_SECONDS)
        assert not any(map(processes.is_running, engines)), f"a child of {node.name} has outlived it"
        earlier_log = node.log()
        node.start()
        await asyncio.to_thread(until, f"{node.name} to serve", lambda: self._serves(node, len(earlier_log)))
        self.kills[node.name] += 1
        return f"{node.name} was killed, and serves again"

    def _serves(self, node: Node, log_offset: int) -> bool:
        cluster = self._deployment.cluster
        if node in cluster.hosts:
            return all(host.fetch("/ready")[0] == 200 for host in cluster.hosts)
        if node in cluster.gateways:
            return node.fetch("/v1/rooms", cluster.token)[0] == 200
        return _SERVING[node.name.partition("-")[0]] in node.log()[log_offset:]
