"""Checks the queries of the dashboards that the chart has installed."""

import json
import math
import re
import time

from kube import Object, get, require, say
from monitoring import JOB, Prometheus

#: Four scrapes, as Grafana chooses.
RATE_INTERVAL = "8s"
#: Metrics of events that the trial does not cause. Their queries must have data, which may be 0.
STAY_ZERO = ["admission_refused", "audit_dropped", "outbox_dropped", "reassignments_running", "tool_frames_dropped"]


async def dashboards() -> list[Object]:
    maps = (await get("configmaps", "--selector=grafana_dashboard=1"))["items"]
    require(maps, "the chart has installed no dashboard")
    return [json.loads(text) for item in maps for text in item["data"].values()]


async def queries() -> list[tuple[str, str]]:
    """Returns each query with its panel's title."""
    return [
        (panel["title"], target["expr"].replace("$job", JOB).replace("$__rate_interval", RATE_INTERVAL))
        for dashboard in await dashboards()
        for panel in dashboard["panels"]
        for target in panel.get("targets", [])
    ]


async def check_panels(prometheus: Prometheus) -> None:
    """Checks the whole time since the start of Prometheus, which includes the faults."""
    for dashboard in await dashboards():
        [variable] = [variable for variable in dashboard["templating"]["list"] if variable["name"] == "job"]
        series = re.sub(r"label_values\((.*), job\)", r"\1", variable["query"])
        jobs = await prometheus.ask("label/job/values", {"match[]": series})
        require(jobs == [JOB], f"{dashboard['title']} offers the jobs {jobs}")

    period = {"start": str(time.time() - 3600), "end": str(time.time()), "step": "2"}
    wrong, checked = [], await queries()
    for title, query in checked:
        found = (await prometheus.ask("query_range", {"query": query, **period}))["result"]
        values = [float(value) for series in found for _, value in series["values"] if math.isfinite(float(value))]
        if not values:
            wrong.append(f"{title} has no data: {query}")
        elif not any(values) and not any(metric in query for metric in STAY_ZERO):
            wrong.append(f"{title} is always 0: {query}")
    require(not wrong, "\n".join(wrong))
    say(f"all {len(checked)} queries of the dashboards have data, which may stay 0 only for {STAY_ZERO}")
