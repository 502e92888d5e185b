"""Incoming webhooks with their secrets, their arrivals, and the ids of the events that they have accepted."""

import json
from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json, encoded, wait_for
from ..outside import Outside
from ..readings import Recorder
from .webhooks import signature


def post(client: Client, webhook: Json, event_id: str, status: int = 200) -> None:
    timestamp = str(int(client.cluster.now()))
    body = json.dumps(event_id).encode()
    signed = signature(webhook["secret"], event_id, timestamp, body)
    headers = {"webhook-id": event_id, "webhook-timestamp": timestamp, "webhook-signature": signed}
    client.http(f"POST {webhook['path']}", body, credential="", headers=headers, status=status)


def create(client: Client, sender: str, paused: bool) -> Json:
    settings = {"queue": "hooks", "sender": f"SENDER_{sender.upper()}", "paused": paused, "annotations": {"a": "b"}}
    name = f"{ROOM}/incomingWebhooks/{sender}"
    created = client.rpc("IncomingWebhookService/CreateIncomingWebhook", name=name, settings=settings)
    return {"path": created["incoming_webhook"]["path"], "secret": created["secret"]}


def write(client: Recorder) -> Json:
    for sender in ("github", "stripe", "slack", "bearer"):
        create(client, sender, paused=True)
    webhook = create(client, "standard", paused=False)
    post(client, webhook, "earlier")
    post(client, webhook, "earlier")
    post(client, {**webhook, "secret": encoded(b"another secret")}, "refused", status=401)
    client.read("IncomingWebhookService/ListIncomingWebhooks", parent=ROOM)
    parent = f"{ROOM}/incomingWebhooks/standard"

    def arrivals() -> list[Json]:
        return client.rpc("IncomingWebhookService/ListWebhookArrivals", parent=parent)["arrivals"]

    wait_for("three arrivals", lambda: len(arrivals()) == 3)
    client.read("IncomingWebhookService/ListWebhookArrivals", parent=parent).transient()
    client.read("IncomingWebhookService/GetWebhookArrival", name=arrivals()[-1]["name"]).transient()
    return webhook


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    post(client, notes, "earlier")
    post(client, notes, "later")
    post(client, {**notes, "secret": encoded(b"another secret")}, "wrongly-signed", status=401)
    yield from differences([{"body": '"earlier"'}, {"body": '"later"'}], client.items("hooks"), path="items")
