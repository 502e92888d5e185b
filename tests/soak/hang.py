"""Lets the disk of a leader hang, and checks that the cluster goes on without that host."""

import asyncio
import time

from deployment import PROBE_ROOMS, Deployment
from harness import Node, until

#: Longer than the 10 s for which a gateway retries a call.
HANG_SECONDS = 15
#: Well below the minute after which a host with a hung disk exits.
FAILOVER_SECONDS = 30


async def hang_a_disk(deployment: Deployment) -> tuple[Node, float]:
    """Returns the host once its disk works again, and the seconds for which some rooms took no writes."""
    leading = await asyncio.to_thread(_count_led_shards, deployment)
    host = max(leading, key=leading.__getitem__)
    disk = deployment.disks[host]
    await asyncio.to_thread(disk.freeze)
    start = time.monotonic()
    try:
        async with asyncio.timeout(FAILOVER_SECONDS):
            await asyncio.gather(*(asyncio.to_thread(_write, deployment, room) for room in PROBE_ROOMS))
            seconds = time.monotonic() - start
            await asyncio.to_thread(_await_resignation, deployment, host)
        await asyncio.sleep(start + HANG_SECONDS - time.monotonic())
    except TimeoutError:
        raise AssertionError(f"the cluster does not go on without {host.name}, whose disk hangs") from None
    finally:
        disk.thaw()
    return host, seconds


def _write(deployment: Deployment, room: str) -> None:
    cluster, path = deployment.cluster, f"/v1/rooms/{room}/state/probe"
    until(f"a write to {room}", lambda: cluster.gateways[0].fetch(path, cluster.token, "PUT", {"text": "x"})[0] == 200)


def _await_resignation(deployment: Deployment, host: Node) -> None:
    until(f"{host.name} to report its disk", lambda: b"the disk hangs" in host.fetch("/ready")[1])
    until(f"{host.name} to lead nothing", lambda: _count_led_shards(deployment)[host] == 0)


def _count_led_shards(deployment: Deployment) -> dict[Node, int]:
    leading = {record["host"]: record["leading"] for record in deployment.cluster.sh.json("conclave status")}
    return {host: leading[host.address] for host in deployment.cluster.hosts}
