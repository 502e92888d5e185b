"""Tries the chart with TLS, Traefik, the network policies and Prometheus. See README.md."""

import argparse
import asyncio
import logging
import os
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path

import load
from disk_faults import cause_disk_faults
from gateway_faults import cause_gateway_faults
from host_faults import pause_hosts, stop_hosts
from ingress import check_ingress
from install import install, remove
from kube import say
from monitoring import start_prometheus
from panels import check_panels
from policies import check_policies
from store_faults import damage_a_store, hinder_moves, overload_stores
from trial import Trial, connect

#: Three hosts, two gateways, a worker and a table server.
TARGETS = 7


async def check_health(trial: Trial) -> None:
    await trial.prometheus.wait_for(f"sum(up) == {TARGETS} and count(up) == {TARGETS}")
    await asyncio.gather(check_policies(), check_ingress(trial))
    await trial.prometheus.wait_for_none('ALERTS{backup!="none"}')
    say(f"Prometheus scrapes {TARGETS} pods, and its only alert is about the missing backup")


async def check_history(trial: Trial) -> None:
    await check_panels(trial.prometheus)
    await trial.prometheus.require_that_every_alert_has_fired()


#: The parts that run under load, in their order.
LOADED: dict[str, Callable[[Trial], Awaitable[None]]] = {
    "health": check_health,
    "gateways": cause_gateway_faults,
    "pauses": pause_hosts,
    "disks": cause_disk_faults,
    "outage": stop_hosts,
    "damage": damage_a_store,
    "overload": overload_stores,
    "moves": hinder_moves,
    "history": check_history,
}
PARTS = ["install", "prometheus", *LOADED, "remove"]


async def run_parts(kit: Path, tag: str, parts: list[str]) -> None:
    if "install" in parts:
        await install(kit, tag)
    if "prometheus" in parts:
        await start_prometheus()
    if loaded := [name for name in LOADED if name in parts]:
        async with connect(kit) as trial, load.running(trial):
            for name in loaded:
                say(f"== {name}")
                await LOADED[name](trial)
    if "remove" in parts:
        await remove(kit)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kit", type=Path, help="folder of the cluster's scripts")
    parser.add_argument("tag", help="tag of the image localhost/conclave")
    parser.add_argument("parts", nargs="*", choices=PARTS, help="by default, all")
    arguments = parser.parse_args()
    # The library logs each job and tool call that the load lets fail.
    logging.getLogger("conclave").setLevel(logging.CRITICAL)
    # Every address of the trial is in the cluster.
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"
    os.unshare(os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    asyncio.run(run_parts(arguments.kit.resolve(), arguments.tag, arguments.parts or PARTS))


if __name__ == "__main__":
    main()
