"""Outgoing webhooks with their secrets, a finished delivery, and a delivery whose retry is pending."""

import base64
import hmac
import json
from collections.abc import Iterator

from ...expect import differences
from ..client import Client, Json, encoded, wait_for
from ..outside import Outside
from ..readings import Recorder

WATCHED = "rooms/watched"
# The receiver at this path fails while the release writes.
FAILING_PATH = "/hooks/retried"


def signature(secret: str, event_id: str, timestamp: str, body: bytes) -> str:
    """Signs as Standard Webhooks does."""
    key = base64.b64decode(secret.removeprefix("whsec_"))
    return "v1," + encoded(hmac.digest(key, f"{event_id}.{timestamp}.".encode() + body, "sha256"))


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name=WATCHED)
    secrets = {}
    for webhook in ("delivered", "retried"):
        settings = {"url": f"{client.outside_url}/hooks/{webhook}", "events": ["file.*"], "annotations": {"a": "b"}}
        created = client.rpc("WebhookService/CreateWebhook", name=f"{WATCHED}/webhooks/{webhook}", settings=settings)
        secrets[webhook] = created["secret"]
    meshagent = {"rooms_url": "ws://rooms.invalid", "action": "notify", "extra_data": '{"team":"blue"}'}
    settings = {"url": client.outside_url, "events": ["room.started"], "paused": True, "meshagent": meshagent}
    client.rpc("WebhookService/CreateWebhook", name="rooms/-/webhooks/paused", settings=settings)
    client.rpc("FileService/PutFile", name=f"{WATCHED}/files/earlier", data=b"abc")

    client.read("WebhookService/ListWebhooks", parent="rooms/-").transient()
    client.read("WebhookService/GetWebhook", name=f"{WATCHED}/webhooks/delivered")
    for webhook in secrets:
        client.read("WebhookService/GetWebhookDelivery", name=first_delivery(client, webhook)["name"]).transient()
    return secrets


def first_delivery(client: Client, webhook: str) -> Json:
    def deliveries() -> list[Json]:
        return client.rpc("WebhookService/ListWebhookDeliveries", parent=f"{WATCHED}/webhooks/{webhook}")["deliveries"]

    return wait_for("a delivery", deliveries)[0]


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    delivery = first_delivery(client, "delivered")
    event = delivery["event"]
    client.rpc("WebhookService/RedeliverWebhook", name=delivery["name"])
    client.rpc("FileService/PutFile", name=f"{WATCHED}/files/later", data=b"abc")
    origin = {field: event[field] for field in ("project", "room", "room_uid", "participant")}
    for webhook, secret in notes.items():
        for path in ("earlier", "later"):
            _, headers, body = outside.wait_for_post(f"/hooks/{webhook}", path.encode())
            expected = {"type": "file.written", "data": {**origin, "path": path, "size": "3"}}
            if path == "earlier":
                expected["timestamp"] = event["time"]
            yield from differences(expected, json.loads(body), path=webhook)
            signed = signature(secret, headers["webhook-id"], headers["webhook-timestamp"], body)
            if signed not in headers["webhook-signature"].split():
                yield f"{webhook}: the request is not signed with the stored secret"
