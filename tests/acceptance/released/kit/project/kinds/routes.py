"""A route with a rule for each kind of target."""

from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder

DOMAIN = "bakery.localhost"
VISITOR = {"credential": "", "headers": {"Host": DOMAIN}}
RULES = [
    {"path": "/", "public": True, "files": {"folder": "site", "index": "home", "not_found": "lost", "cors": True}},
    {"path": "/orders", "public": True, "exact": True, "queue": "orders"},
    {"path": "/api", "strip_prefix": True, "port": 8080},
]
CORS_RULE = {
    "origins": ["https://app.invalid"],
    "methods": ["GET"],
    "allowed_headers": ["x-asked"],
    "exposed_headers": ["etag"],
    "max_age_seconds": 77,
    "credentials": True,
}


def write(client: Recorder) -> Json:
    for page in ("home", "lost"):
        client.rpc("FileService/PutFile", name=f"{ROOM}/files/site/{page}", data=page.encode())
    client.rpc("RouteService/CreateRoute", parent=ROOM, domain=DOMAIN, rules=RULES, annotations={"shop": "bakery"})
    rules = [{"path": "/", "files": {"folder": "site", "cors_rules": [CORS_RULE]}}]
    paused = client.rpc("RouteService/CreateRoute", parent=ROOM, domain="paused.localhost", rules=rules)["route"]
    client.rpc("RouteService/UpdateRoute", name=paused["name"], paused=True)
    client.read("RouteService/ListRoutes", parent=ROOM)
    client.read("GET /", "http", **VISITOR)
    client.read("GET /absent", "http", status=404, **VISITOR)
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    client.http("POST /orders", {"loaves": 2}, **VISITOR)
    yield from differences([{"body": '{"loaves": 2}'}], client.items("orders"), path="orders")
