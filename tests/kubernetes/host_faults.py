"""Pauses and stops hosts."""

import asyncio
import os
import signal
from functools import partial

from kube import HOSTS, kubectl, process_of, repeating, wait_until_ready
from load import ROOM, ignoring_errors
from trial import ADDRESS, Trial

OUTAGE = ["HostMissing", "HostLost", "ShardLacksReplica", "ShardWithoutLeader", "ClusterDown", "CallsFailing"]


async def pause(pid: int, seconds: float) -> None:
    os.kill(pid, signal.SIGSTOP)
    try:
        await asyncio.sleep(seconds)
    finally:
        os.kill(pid, signal.SIGCONT)


async def pause_hosts(trial: Trial) -> None:
    prometheus = trial.prometheus
    pids = {host: await process_of(host) for host in HOSTS}

    async def pause_leader() -> None:
        leaders = await prometheus.wait_for('conclave_replica_leading{shard="0"} == 1')
        await pause(pids[leaders[0]["metric"]["instance"]], 3)

    await prometheus.inactive("ElectionsFrequent")
    async with repeating(pause_leader, pause=3):
        await prometheus.fires("ElectionsFrequent", "each new leader pauses for 3 s")
    await prometheus.inactive("PeerSlow")
    async with repeating(partial(pause, pids[HOSTS[2]], 0.6), pause=0.1):
        await prometheus.fires("PeerSlow", "a host runs for only 0.1 s in 0.7 s")
    await prometheus.inactive("PeerSlow")


async def scale_hosts(count: int) -> None:
    await kubectl("scale", "statefulset/conclave-host", f"--replicas={count}")


async def call_without_deadline(trial: Trial, delay: float) -> None:
    """The gateway fails such a call after 10 s. It retries those of the library for longer than the trial's window."""
    await asyncio.sleep(delay)
    async with trial.http.get(f"{ADDRESS}/v1/rooms/{ROOM}", headers={"Authorization": f"Bearer {trial.token}"}):
        pass


async def stop_hosts(trial: Trial) -> None:
    """Removes the hosts' pods without a drain, so that they are no longer targets of Prometheus."""
    prometheus = trial.prometheus
    for alert in OUTAGE:
        await prometheus.inactive(alert)
    await scale_hosts(2)
    for alert in OUTAGE[:3]:
        await prometheus.fires(alert, "one of three hosts is gone")
    async with prometheus.firing("ShardWithoutLeader", "two of three hosts are gone"):
        await scale_hosts(1)
    async with prometheus.firing("ClusterDown", "all hosts are gone"):
        await scale_hosts(0)
    callers = [partial(ignoring_errors, partial(call_without_deadline, trial, delay)) for delay in range(10)]
    async with repeating(*callers):
        await prometheus.fires("CallsFailing", "all hosts are gone")
    await scale_hosts(3)
    await wait_until_ready(*HOSTS)
    for alert in OUTAGE:
        await prometheus.inactive(alert)
