"""Streams without a job: open, complete, failed, restarted, deleted, and one that expires."""

from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json, decoded, wait_for
from ..outside import Outside
from ..readings import Recorder

STREAMS = f"{ROOM}/streams/plain"
# The media type and the appends of each stream.
CONTENTS = {
    "open": ("text/plain", ["Grüße, ".encode(), b"world"]),
    "complete": ("application/json", [b'{"tool": "search"}\n', b"2\n"]),
    "failed": ("application/octet-stream", [b"\x00\xff", bytes(200_000)]),
    "restarted": ("text/plain", [b"discarded"]),
    "deleted": ("text/plain", [b"gone"]),
}


def append(client: Client, path: str, data: bytes, **fields: object) -> Json:
    return client.rpc("StreamService/AppendToStream", name=f"{STREAMS}/{path}", data=data, **fields)


def write(client: Recorder) -> Json:
    for path, (content_type, parts) in CONTENTS.items():
        for data in parts:
            append(client, path, data, content_type=content_type)
    client.rpc("StreamService/CloseStream", name=f"{STREAMS}/complete")
    client.rpc("StreamService/CloseStream", name=f"{STREAMS}/failed", error="the model has stopped")
    append(client, "restarted", b"anew", content_type="text/plain", restart=True)
    client.rpc("StreamService/DeleteStream", name=f"{STREAMS}/deleted")
    append(client, "expiring", b"brief", content_type="text/plain", ttl="1800s")

    client.read("StreamService/ListStreams", parent=ROOM, prefix="plain/").transient().imported()
    for path in ("open", "complete", "failed", "restarted"):
        client.read("StreamService/ReadStream", name=f"{STREAMS}/{path}").imported()
    client.read("StreamService/ReadStream", name=f"{STREAMS}/open", offset=len(CONTENTS["open"][1][0])).imported()
    client.read("StreamService/ReadStream", "refusal", name=f"{STREAMS}/deleted").imported()
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    append(client, "open", b"!", if_end_offset=len(b"".join(CONTENTS["open"][1])))
    piece = client.rpc("StreamService/ReadStream", name=f"{STREAMS}/open")["piece"]
    yield from differences("Grüße, world!", decoded(piece["data"]), path="open")
    reason = client.refusal("StreamService/AppendToStream", name=f"{STREAMS}/complete", data=b"3\n")
    yield from differences("STREAM_CLOSED", reason, path="complete")

    def is_expired() -> bool:
        return not client.rpc("StreamService/ListStreams", parent=ROOM, prefix="plain/expiring")["streams"]

    wait_for("the end of a stream's time to live", is_expired)
