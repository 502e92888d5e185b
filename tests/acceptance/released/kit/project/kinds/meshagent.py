"""MeshAgent's records: room names, secrets, a login, OAuth tokens, and a document with a schema."""

import base64
import hashlib
from collections.abc import Iterator
from urllib.parse import parse_qsl, urlencode, urlsplit

from ...expect import differences
from ...mesh import Mesh
from ..client import PROJECT, ROOM, Client, Json
from ..meshagent_socket import connected
from ..outside import Outside
from ..readings import Recorder

REST = f"/meshagent/accounts/projects/{PROJECT}"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
LOGIN = {"client_id": "kit", "redirect_uri": "http://localhost/callback"}
CARDS = {"type": "array", "items": {"anyOf": [{"$ref": "#/$defs/card"}]}}
SCHEMA = {
    "$root_tag_ref": "#/$defs/board",
    "$defs": {
        "board": {"properties": {"board": {"properties": {"cards": CARDS}}}},
        "card": {"properties": {"card": {"properties": {"title": {"type": "string"}}}}},
    },
}


def write(client: Recorder) -> Json:
    settings = {"metadata": {"seats": 4}, "annotations": {"wing": "east"}}
    room = client.http(f"POST {REST}/rooms", {"name": "My Studio", **settings})
    client.http(f"PUT {REST}/rooms/{room['id']}", {"name": "Our Studio", **settings})
    client.read(f"GET {REST}/rooms/Our%20Studio", "http")
    secret = client.http(f"POST {REST}/secrets", {"name": "variables", "type": "keys", "data": {"PIN": "1234"}})
    client.read(f"GET {REST}/secrets/{secret['id']}", "http")
    login = log_in(client)
    client.read("GET /meshagent/accounts/whoami", "http", credential=login["access_token"]).transient()
    return {"refresh_token": login["refresh_token"], **write_in_room(client)}


def log_in(client: Client) -> Json:
    verifier = "v" * 43
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=")
    query = urlencode({**LOGIN, "response_type": "code", "code_challenge_method": "S256", "code_challenge": challenge})
    form = urlencode({"key": client.key}).encode()
    answer = Mesh(client.cluster.address).request("POST", f"/meshagent/oauth/authorize?{query}", form, FORM)
    code = dict(parse_qsl(urlsplit(answer.headers["Location"]).query))["code"]
    return request_login_token(client, grant_type="authorization_code", code=code, code_verifier=verifier)


def request_login_token(client: Client, **form: str) -> Json:
    return client.http("POST /meshagent/oauth/token", urlencode(LOGIN | form).encode(), credential="", headers=FORM)


def write_in_room(client: Recorder) -> Json:
    token = client.http(f"POST {REST}/{ROOM}/connect", {})["jwt"]
    oauth = {
        "client_id": "calendar",
        "client_secret": "hush",
        "authorization_endpoint": f"{client.outside_url}/oauth/authorize",
        "token_endpoint": f"{client.outside_url}/oauth/token",
        "scopes": ["read"],
    }
    address = client.cluster.address
    with connected(address, ROOM, token) as agent, connected(address, ROOM, token) as user:
        board = {"board": {"cards": [{"card": {"title": "milk"}}]}}
        agent.invoke("sync.create", {"path": "plan.board", "schema": SCHEMA, "json": board})
        agent.invoke("secrets.set_secret", {"name": "pin", "type": "text/plain"}, b"4321")
        request = {"oauth": oauth, "participant_id": user.participant_id, "redirect_uri": LOGIN["redirect_uri"]}
        agent.send("secrets.request_oauth_token", request)
        request_id = user.receive("secrets.request_oauth_token")["request_id"]
        user.invoke("secrets.provide_oauth_authorization", {"request_id": request_id, "code": "granted"})
        agent.receive()

    client.read("DocumentService/DescribeDocument", name=f"{ROOM}/documents/plan.board").ignoring("document").imported()
    client.read("sync.describe", "tool", credential=token, path="plan.board").transient()
    client.read("secrets.list_secrets", "tool", credential=token).transient()
    client.read("secrets.get_secret", "tool", credential=token, name="pin").transient()
    client.read("secrets.get_offline_oauth_token", "tool", credential=token, oauth=oauth).transient()
    return {"token": token, "oauth": oauth}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    login = request_login_token(client, grant_type="refresh_token", refresh_token=notes["refresh_token"])
    client.http(f"GET {REST}/rooms/Our%20Studio", credential=login["access_token"])
    client.command("room", "sync", "validate", "lab", "plan.board")
    # The stored OAuth token has expired, so the gateway must refresh it.
    client.tool("secrets.get_offline_oauth_token", notes["token"], oauth=notes["oauth"])
    form = dict(parse_qsl(outside.wait_for_post("/oauth/token").body.decode()))
    yield from differences({"refresh_token": "refresher", "client_secret": "hush"}, form, path="refresh")
