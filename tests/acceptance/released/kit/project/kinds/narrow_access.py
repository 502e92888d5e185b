"""Narrow API keys, and revocations within a room: of a participant, of all its tokens, and one that was undone."""

from collections.abc import Iterator

from ...api import Refused
from ...expect import differences
from ..client import PARENT, ROOM, Client, Json, wait_for
from ..outside import Outside
from ..readings import Recorder

GUARDED = "rooms/guarded"


def outcome(client: Client, credential: str, room: str) -> str:
    try:
        client.rpc("RoomService/GetRoom", credential, name=room)
    except Refused as refused:
        return refused.reason
    return "ok"


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name=GUARDED)
    scopes = ["rooms.read", "queues.submit=prompts", "streams.read=plain/*"]
    key = client.rpc("ProjectService/CreateApiKey", parent=PARENT, scopes=scopes, room="la*")["key"]
    client.cluster.accepted(key)
    client.read("ProjectService/GetCaller", credential=key)
    client.read("StreamService/ReadStream", credential=key, name=f"{ROOM}/streams/plain/complete")
    client.read("RoomService/GetRoom", "refusal", credential=key, name=GUARDED)
    client.read("StateService/ListEntries", "refusal", credential=key, parent=ROOM)
    client.read("ProjectService/CreateToken", "refusal", credential=key, parent=PARENT, participant="anyone")
    client.read("ProjectService/ListApiKeys", parent=PARENT).ignoring("last_use_time", "last_use_unknown")

    tokens = {name: client.create_token(name, scopes=["rooms.read"])["token"] for name in ("banned", "pardoned")}
    tokens["former"] = client.create_token("former", room="guarded", scopes=["rooms.read"])["token"]
    for participant in ("banned", "pardoned", ""):
        client.rpc("ProjectService/RevokeInRoom", parent=PARENT, room="guarded", participant=participant)
    client.rpc("ProjectService/RestoreInRoom", parent=PARENT, room="guarded", participant="pardoned")
    wait_for("the revocations", lambda: outcome(client, tokens["former"], GUARDED) != "ok")
    wait_for("the restoration", lambda: outcome(client, tokens["pardoned"], GUARDED) == "ok")
    for name in ("banned", "former"):
        client.read("RoomService/GetRoom", "refusal", credential=tokens[name], name=GUARDED).transient()
    client.read("ProjectService/GetCaller", credential=tokens["banned"]).transient()
    client.read("ProjectService/ListRevocations", parent=PARENT).ignoring("tokens")
    return tokens


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    successor = client.create_token("successor", room="guarded", scopes=["rooms.read"])["token"]
    for name, token, room, is_allowed in (
        ("a participant in the room of its revocation", notes["banned"], GUARDED, False),
        ("that participant in another room", notes["banned"], ROOM, True),
        ("a restored participant", notes["pardoned"], GUARDED, True),
        ("a token from before the room's revocation", notes["former"], GUARDED, False),
        ("a token from after it", successor, GUARDED, True),
    ):
        yield from differences(is_allowed, outcome(client, token, room) == "ok", path=name)
    client.rpc("ProjectService/RestoreInRoom", parent=PARENT, room="guarded", participant="banned")
    wait_for("the restoration", lambda: outcome(client, notes["banned"], GUARDED) == "ok")
