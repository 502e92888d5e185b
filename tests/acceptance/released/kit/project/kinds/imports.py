"""A forked room with the record of its import."""

from collections.abc import Iterator

from ...expect import differences
from ..client import Client, Json, decoded
from ..outside import Outside
from ..readings import Recorder

ENTRY = "rooms/fork/state/count"


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name="rooms/original")
    client.rpc("StateService/AddToEntry", name="rooms/original/state/count", delta=5)
    client.command("rooms", "fork", "original", "fork")
    client.read("ArchiveService/ListRoomImports", parent="rooms/fork").transient()
    client.read("RoomService/GetRoom", name="rooms/fork").ignoring("revision")
    client.read("StateService/GetEntry", name=ENTRY)
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    client.rpc("StateService/AddToEntry", name=ENTRY, delta=1)
    yield from differences("6", decoded(client.rpc("StateService/GetEntry", name=ENTRY)["entry"]["value"]), path=ENTRY)
