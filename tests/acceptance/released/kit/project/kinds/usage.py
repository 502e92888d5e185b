"""Quotas, daily usage, the usage of models, and audit events."""

from collections.abc import Iterator

from ...expect import differences, moment
from ..client import PARENT, ROOM, Client, Json, wait_for
from ..outside import Outside
from ..readings import Recorder

LIMITS = {
    "requests_per_second": 9001,
    "connections": 902,
    "model_tokens_per_day": 70_003,
    "model_tokens_per_month": 800_004,
}


def call_model(client: Client) -> None:
    request = {"model": "small", "messages": []}
    client.http("POST /models/openai/v1/chat/completions", request, headers={"Conclave-Room": "lab"})


def total(client: Client, method: str, field: str) -> int:
    return sum(int(day[field]) for day in client.rpc(method)["usages"])


def write(client: Recorder) -> Json:
    room_count = client.rpc("UsageService/ListRoomSizes")["room_count"]
    for quota in (
        {"subject": "project", **LIMITS, "rooms": room_count, "stored_bytes": 3 << 30, "containers": 4},
        {"subject": "rooms/*", "stored_bytes": 1 << 30},
        {"subject": "participants/linus", **LIMITS},
    ):
        client.rpc("QuotaService/PutQuota", client.operator_key, parent=PARENT, quota=quota)
    call_model(client)
    wait_for("the usage of models", lambda: total(client, "ModelService/ListModelUsage", "request_count"))
    client.refusal("RoomService/CreateRoom", name="rooms/one-too-many")
    wait_for("the day's usage", lambda: total(client, "UsageService/ListUsage", "refused_count"))
    wait_for("an audited refusal", lambda: client.rpc("UsageService/ListAuditEvents", kind="refusal")["events"])

    client.read("QuotaService/ListQuotas")
    day = moment(client.cluster.now()).date().isoformat()
    client.read("UsageService/ListUsage", period=day).growing("day", counters=True)
    for group_by in ("", "room", "participant"):
        client.read("ModelService/ListModelUsage", group_by=group_by).transient()
    for selection in ({"kind": "refusal"}, {"resource": f"{ROOM}/schedules"}):
        client.read("UsageService/ListAuditEvents", **selection).growing("id").transient()
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    reason = client.refusal("RoomService/CreateRoom", name="rooms/one-too-many")
    yield from differences("QUOTA_EXCEEDED", reason, path="a room beyond the quota")
    call_model(client)
    wait_for("the sum of old and new usage", lambda: total(client, "ModelService/ListModelUsage", "request_count") == 2)
