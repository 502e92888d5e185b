"""Raft groups that several shards share, and a shard that has passed from one group to another."""

import json
from collections.abc import Iterator
from typing import Any

from .cluster import SERVES_WITHIN, Cluster, eventually
from .expect import differences

Json = dict[str, Any]


def listed(cluster: Cluster) -> list[Json]:
    rows = json.loads(cluster.operator("status", "--groups", "--output", "json"))
    return [row for row in rows if row["shards"]]


def layout(cluster: Cluster) -> dict[str, list[int]]:
    return {str(row["group"]): row["shards"] for row in listed(cluster)}


def shared_shard(shards_by_group: dict[str, list[int]]) -> int | None:
    return next((shards[0] for shards in shards_by_group.values() if len(shards) > 1), None)


def isolated_shards(cluster: Cluster) -> list[int]:
    return [row["shards"][0] for row in listed(cluster) if row["isolated"] and len(row["shards"]) == 1]


def isolate(cluster: Cluster, shard: int) -> bool:
    cluster.operator("regroup", "isolate", str(shard))
    return eventually(lambda: shard in isolated_shards(cluster), SERVES_WITHIN)


def write(cluster: Cluster, *, is_paused: bool) -> Json:
    """Isolates a shard, so that the others regroup. Returns the groups' part of `expected.json`."""

    def is_shared() -> bool:
        rows = listed(cluster)
        return all(row["passes_to"] is None for row in rows) and any(len(row["shards"]) > 1 for row in rows)

    shard = shared_shard(layout(cluster))
    if shard is None or not isolate(cluster, shard) or not eventually(is_shared, SERVES_WITHIN):
        raise ValueError(f"no two shards share a group; write on a machine with at most four cores: {listed(cluster)}")
    if is_paused:
        cluster.operator("regroup", "pause")
    return {"is_paused": is_paused, "isolated": [shard], "shards": layout(cluster)}


def differ(cluster: Cluster, kept: Json) -> Iterator[str]:
    """Unless regrouping is paused, a machine with more cores may split the groups."""
    if shared_shard(kept["shards"]) is None:
        yield "no two shards of the archive share a group"
    yield from differences(kept["isolated"], isolated_shards(cluster), path="isolated shards")
    if kept["is_paused"] and (found := layout(cluster)) != kept["shards"]:
        yield f"the shards by group are {found} instead of {kept['shards']}"


def use(cluster: Cluster, kept: Json) -> Iterator[str]:
    cluster.operator("regroup", "start")
    shard = shared_shard(kept["shards"])
    if shard is None or not isolate(cluster, shard):
        yield f"shard {shard} got no group of its own: {listed(cluster)}"
