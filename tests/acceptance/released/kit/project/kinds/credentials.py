"""Tokens and a room key with the scopes of feature level 3, a restored token, a provider, and a deleted project."""

from collections.abc import Iterator

from ...expect import differences
from ..client import PARENT, ROOM, Client, Json, wait_for
from ..outside import Outside
from ..readings import Recorder

SCOPES = ["files.read=site/*", "queues.read=jobs", "manage.read=schedules", "models=openai/small"]
PROVIDER = {
    "issuer": "https://login.invalid",
    "audience": "atelier",
    "audience_claim": "client_id",
    "participant_claim": "email",
    "email_verified_claim": "verified",
    "client_id": "console",
    "display_name": "Company login",
    "sign_in_scope": "openid email",
    "token_origin": "https://tokens.invalid",
    "rules": [{"room": "lab", "scopes": SCOPES}],
}


def write(client: Recorder) -> Json:
    restored = client.create_token("linus", room="lab", scopes=SCOPES)
    revoked = client.create_token("eve", room="lab", scopes=SCOPES)
    for token in (restored, revoked):
        client.rpc("ProjectService/RevokeToken", parent=PARENT, token=token["token"])
    client.rpc("ProjectService/RestoreToken", parent=PARENT, token_id=restored["token_id"])
    client.read("ProjectService/GetCaller", credential=restored["token"]).transient()
    client.read("ProjectService/GetCaller", "refusal", credential=revoked["token"]).transient()
    room_key = client.rpc("RoomKeyService/CreateRoomKey", parent=ROOM, participant="kiosk", scopes=SCOPES[:2])["key"]
    client.read("ProjectService/GetCaller", credential=room_key)

    name = f"{PARENT}/identityProviders/login"
    client.rpc("ProjectService/PutIdentityProvider", client.operator_key, name=name, identity_provider=PROVIDER)
    client.read("ProjectService/ListIdentityProviders", parent=PARENT)

    operator = Client(client.cluster, client.operator_key)
    closed = operator.create_project("closed")
    closed.rpc("RoomService/CreateRoom", name=ROOM)
    operator.rpc("ProjectService/DeleteProject", name="projects/closed")
    wait_for("the deletion of a project", lambda: "closed" not in str(operator.rpc("ProjectService/ListProjects")))
    client.read("RoomService/GetRoom", "refusal", credential=closed.key, name=ROOM)
    return {"token": restored["token"], "room key": room_key}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    for name, credential in notes.items():
        client.rpc("FileService/GetFile", credential, name=f"{ROOM}/files/site/home")
        reason = client.refusal("FileService/GetFile", credential=credential, name=f"{ROOM}/files/small")
        yield from differences("SCOPE_MISSING", reason, path=name)
