"""Starts Prometheus with the release's PodMonitor and PrometheusRule, and watches its alerts.

The Prometheus Operator does not run. This file translates the two objects in its place.
"""

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp

from kube import HERE, Object, apply, eventually, get, kubectl, manifest, require, say, wait_until_ready

JOB = "rooms/conclave"
#: The trial's copy of the rules has these windows, and this `for` wherever a rule has one.
WINDOWS = {"1m": "6s", "2m": "12s", "3m": "12s", "5m": "20s", "10m": "90s"}
FOR = "10s"


def scrape_job(monitor: Object, endpoint: Object) -> Object:
    """Returns the job that the Operator makes of one endpoint of a PodMonitor."""

    def keep(label: str, value: str) -> Object:
        return {"action": "keep", "source_labels": [f"__meta_kubernetes_pod_{label}"], "regex": value}

    namespace, selector = monitor["metadata"]["namespace"], monitor["spec"]["selector"]["matchLabels"]
    steps = [keep(f"label_{re.sub(r'\W', '_', name)}", value) for name, value in selector.items()]
    steps += [
        {"action": "drop", "source_labels": ["__meta_kubernetes_pod_phase"], "regex": "Failed|Succeeded"},
        keep("container_port_name", endpoint["port"]),
        {"source_labels": ["__meta_kubernetes_namespace"], "target_label": "namespace"},
        {"source_labels": ["__meta_kubernetes_pod_container_name"], "target_label": "container"},
        {"source_labels": ["__meta_kubernetes_pod_name"], "target_label": "pod"},
        {"replacement": f"{namespace}/{monitor['metadata']['name']}", "target_label": "job"},
        {"replacement": endpoint["port"], "target_label": "endpoint"},
        *(
            {"source_labels": own["sourceLabels"], "target_label": own["targetLabel"]}
            for own in endpoint["relabelings"]
        ),
    ]
    return {
        "job_name": endpoint["port"],
        "scrape_interval": endpoint["interval"],
        "kubernetes_sd_configs": [{"role": "pod", "namespaces": {"names": [namespace]}}],
        "relabel_configs": steps,
    }


async def installed_rules() -> list[Object]:
    return [rule for group in (await get("prometheusrule/conclave"))["spec"]["groups"] for rule in group["rules"]]


def shortened(rule: Object) -> Object:
    expression = re.sub(r"\[(\w+)\]", lambda window: f"[{WINDOWS.get(window[1], window[1])}]", rule["expr"])
    return rule | {"expr": expression} | ({"for": FOR} if "for" in rule else {})


async def start_prometheus() -> None:
    monitor = await get("podmonitor/conclave")
    settings = {
        "global": {"evaluation_interval": "2s"},
        "rule_files": ["rules.json"],
        "scrape_configs": [scrape_job(monitor, endpoint) for endpoint in monitor["spec"]["podMetricsEndpoints"]],
    }
    rules = {"groups": [{"name": "conclave", "rules": [shortened(rule) for rule in await installed_rules()]}]}
    files = {"prometheus.json": json.dumps(settings), "rules.json": json.dumps(rules)}
    await kubectl("delete", "pod/prometheus", "--ignore-not-found", namespace="monitoring")
    await apply(manifest("ConfigMap", "prometheus", "monitoring", data=files))
    await apply((HERE / "prometheus.yaml").read_text())
    await wait_until_ready("prometheus", namespace="monitoring")
    say(f"Prometheus has a copy of the chart's rules in which each `for` is {FOR}, with the windows {WINDOWS}")


class Prometheus:
    def __init__(self, http: aiohttp.ClientSession, address: str) -> None:
        self.http, self.address = http, address

    async def ask(self, path: str, parameters: dict[str, str]) -> Any:
        async with self.http.get(f"http://{self.address}:9090/api/v1/{path}", params=parameters) as answer:
            body = await answer.json()
        require(body["status"] == "success", f"{parameters}: {body}")
        return body["data"]

    async def query(self, expression: str) -> list[Object]:
        found: list[Object] = (await self.ask("query", {"query": expression}))["result"]
        return found

    async def wait_for(self, expression: str) -> list[Object]:
        async def attempt() -> list[Object]:
            found = await self.query(expression)
            require(found, f"Prometheus has no data for {expression}")
            return found

        return await eventually(attempt)

    async def wait_for_none(self, expression: str) -> None:
        async def attempt() -> None:
            found = await self.query(expression)
            require(not found, f"Prometheus still has {[series['metric'] for series in found]}")

        await eventually(attempt)

    @asynccontextmanager
    async def firing(self, alert: str, fault: str, **labels: str) -> AsyncIterator[None]:
        """Waits until an alert is inactive, runs the block that causes its fault, and waits until it fires."""
        await self.inactive(alert, **labels)
        yield
        await self.fires(alert, fault, **labels)

    async def fires(self, alert: str, fault: str, **labels: str) -> None:
        await self.wait_for(alerts(alert, alertstate="firing", **labels))
        say(f"Conclave{alert} fires: {fault}")

    async def inactive(self, alert: str, **labels: str) -> None:
        await self.wait_for_none(alerts(alert, **labels))

    async def require_that_every_alert_has_fired(self) -> None:
        fired = await self.query('last_over_time(ALERTS{alertstate="firing"}[1d])')
        names = {rule["alert"] for rule in await installed_rules() if "alert" in rule}
        silent = names - {series["metric"]["alertname"] for series in fired}
        require(not silent, f"no fault has made these alerts fire: {sorted(silent)}")
        say(f"all {len(names)} alerts have fired")


def alerts(name: str, **labels: str) -> str:
    matchers = {"alertname": f"Conclave{name}", "job": JOB, **labels}
    return f"ALERTS{{{','.join(f'{label}={json.dumps(value)}' for label, value in matchers.items())}}}"
