"""An outgoing webhook with an `Authorization` header, its maker's scopes, and a previous secret that still signs."""

from collections.abc import Iterator

from ...expect import differences
from ..client import Client, Json, encoded
from ..outside import Outside
from ..readings import Recorder
from .webhooks import signature

ROOM = "rooms/rotated"
WEBHOOK = f"{ROOM}/webhooks/guarded"
AUTHORIZATION = "Bearer of-the-receiver"


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name=ROOM)
    maker = client.create_token("maker", scopes=["manage", "files.read=public/*"])["token"]
    settings = {"url": f"{client.outside_url}/hooks/guarded", "events": ["file.written"]}
    created = client.rpc(
        "WebhookService/CreateWebhook", maker, name=WEBHOOK, settings=settings, authorization=AUTHORIZATION
    )
    secret = "whsec_" + encoded(b"the second secret of this webhook")
    client.rpc("WebhookService/UpdateWebhook", maker, name=WEBHOOK, secret=secret, secret_overlap="86400s")
    client.read("WebhookService/GetWebhook", name=WEBHOOK).transient()
    return {"previous": created["secret"], "present": secret}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    client.rpc("FileService/PutFile", name=f"{ROOM}/files/public/news", data=b"abc")
    _, headers, body = outside.wait_for_post("/hooks/guarded", b"public/news")
    yield from differences(AUTHORIZATION, headers["authorization"], path="Authorization")
    for name, secret in notes.items():
        signed = signature(secret, headers["webhook-id"], headers["webhook-timestamp"], body)
        if signed not in headers["webhook-signature"].split():
            yield f"the request is not signed with the {name} secret"
