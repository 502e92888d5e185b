"""Lists the rooms that a release has stored in each order, which no release up to 0.4.0 has an index or a time for."""

from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Any

from .cluster import Cluster
from .mesh import Mesh

ORDERS = ("NAME", "ID", "ACTIVITY")


def differ(cluster: Cluster, token: str, names: Iterable[str]) -> Iterator[str]:
    """Problems, if there are any. The listings are refused until the cluster has raised its feature level."""
    expected = sorted(names)
    for order in ORDERS:
        rooms: list[dict[str, Any]] = []
        page_token = ""
        while True:
            path = f"/v1/rooms?order=ROOM_ORDER_{order}&pageSize=7&pageToken={page_token}"
            answer = Mesh(cluster.address, token).request("GET", path)
            if answer.status != 200:
                yield f"{path}: {answer.body}"
                return
            rooms += answer.body.get("rooms", [])
            if not (page_token := answer.body.get("nextPageToken")):
                break
        found = [room["name"] for room in rooms]
        if (found if order == "NAME" else sorted(found)) != expected:
            yield f"by {order}: {found}"
        times = [datetime.fromisoformat(room["activityTime"]) for room in rooms]
        if order == "ACTIVITY" and times != sorted(times, reverse=True):
            yield f"by {order}: {times}"
        for room, time in zip(rooms, times, strict=True):
            if time < datetime.fromisoformat(room["updateTime"]):
                yield f"{room['name']} was last active at {time}, before its update"
