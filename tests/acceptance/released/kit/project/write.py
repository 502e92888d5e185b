"""Fills the project with the released binary."""

import contextlib
from collections.abc import Iterator

from ..cluster import Cluster
from .client import PROJECT, Client, Json
from .kinds import KINDS, webhooks
from .outside import Outside, serving
from .readings import Recorder


@contextlib.contextmanager
def started(cluster: Cluster) -> Iterator[Outside]:
    """Runs a cluster whose jobs are still pending a minute after its end, and are due an hour after it."""
    cluster.flags += ["--run-quiet", "30m", "--webhook-retries", "30m"]
    with serving(cluster) as outside, cluster:
        outside.failing_paths.add(webhooks.FAILING_PATH)
        cluster.start()
        yield outside


def fill(cluster: Cluster, outside: Outside) -> Json:
    """Writes every kind of data, and returns the project's part of `expected.json`."""
    operator_key = cluster.operator_key()
    client = Client(cluster, operator_key).create_project(PROJECT)
    notes = {}
    readings = []
    for kind, module in KINDS.items():
        recorder = Recorder(client, kind, operator_key, outside.url)
        notes[kind] = module.write(recorder)
        readings += recorder.readings
    recorded = [reading.record(client) for reading in readings]
    return {"key": client.key, "operator_key": operator_key, "notes": notes, "readings": recorded}
