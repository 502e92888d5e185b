"""The main room's settings, state, messages, queues, documents and secrets, and the history of their changes."""

from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder

QUEUE = f"{ROOM}/queues/jobs"
DOCUMENT = f"{ROOM}/documents/notes"


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name=ROOM, metadata={"floor": "3"}, annotations={"größe": "groß"})
    retention = {"max_messages": 700, "max_bytes": 3 << 20}
    client.rpc("RoomService/UpdateRoom", name=ROOM, message_retention=retention, update_mask="messageRetention")
    client.read("RoomService/GetRoom", name=ROOM).ignoring("revision").imported(
        "uid", "etag", "create_time", "update_time"
    )
    client.rpc("SecretService/PutSecret", name=f"{ROOM}/secrets/door", value=b"sesame")
    client.read("SecretService/GetSecret", name=f"{ROOM}/secrets/door").imported()
    write_state(client)
    write_queues(client)
    write_document(client)
    for kind in ("greeting", "farewell"):
        posted = client.rpc("MessagingService/PostMessage", parent=ROOM, message={"type": kind, "body": b"ciao"})
    client.read("MessagingService/ListMessages", parent=ROOM).imported()
    # The history of queues is not stored.
    topics = ["TOPIC_MESSAGES", "TOPIC_STATE", "TOPIC_DOCUMENTS"]
    client.read("HistoryService/ListEvents", parent=ROOM, topics=topics, max_revision=posted["revision"]).transient()
    return {}


def write_state(client: Recorder) -> None:
    for key in ("settings/colour", "settings/old/a", "settings/old/b"):
        revision = client.rpc("StateService/PutEntry", name=f"{ROOM}/state/{key}", value=b"red")["revision"]
    client.rpc("StateService/PutEntry", name=f"{ROOM}/state/settings/colour", value=b"green")
    client.rpc("StateService/DeleteEntries", parent=ROOM, prefix="settings/old/")
    client.read("StateService/ListEntries", parent=ROOM, prefix="settings/").imported()
    client.read("HistoryService/ListPastEntries", parent=ROOM, prefix="settings/", at_revision=revision)


def write_queues(client: Recorder) -> None:
    settings = {"lease": "77s", "max_attempts": 4, "max_items": 900, "deduplication_window": "86400s"}
    client.rpc("QueueService/CreateQueue", name=QUEUE, settings=settings)
    item = {"body": b"sweep", "content_type": "text/plain", "headers": {"by": "ada"}, "priority": 2}
    client.rpc("QueueService/SendItems", parent=QUEUE, items=[{**item, "message_id": f"id-{n}"} for n in range(4)])
    for reason in ("no broom", "no time"):
        (delivery,) = client.rpc("QueueService/ReceiveItems", parent=QUEUE, consumer="bob")["deliveries"]
        client.rpc("QueueService/NackDeliveries", parent=QUEUE, deliveries=[delivery["id"]], reject=True, reason=reason)
    client.rpc("QueueService/RedriveItems", parent=f"{QUEUE}.dead", items=[2])
    for queue in (QUEUE, f"{QUEUE}.dead"):
        client.read("QueueService/GetQueue", name=queue).imported("totals")
        client.read("QueueService/ListItems", parent=queue).imported()


def write_document(client: Recorder) -> None:
    edit = client.rpc("DocumentService/EditText", name=DOCUMENT, root="text", edits=[{"insert": "Grüße"}])
    client.rpc("DocumentService/CreateDocumentVersion", name=DOCUMENT, label="draft")
    client.rpc("DocumentService/EditText", name=DOCUMENT, root="text", edits=[{"insert": " an alle"}])
    client.read("DocumentService/DescribeDocument", name=DOCUMENT).ignoring("update_count", "update_bytes").imported(
        "revision"
    )
    versions = client.read("DocumentService/ListDocumentVersions", parent=DOCUMENT)
    versions.growing("label").ignoring("size_bytes").imported("version")
    client.read("HistoryService/DescribePastDocument", name=DOCUMENT, at_revision=edit["revision"]).transient()


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    moved = client.rpc("QueueService/RedriveItems", parent=f"{QUEUE}.dead", items=[1])
    yield from differences({"moved_count": "1"}, moved, path="redrive")
