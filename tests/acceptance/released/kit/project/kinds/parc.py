"""A parc room with its tokens, agents, state, timers, actions, views, messages and audit log."""

from collections.abc import Iterator

from ...expect import differences
from ..client import Client, Json
from ..outside import Outside
from ..readings import Recorder

GAME = "/parc/rooms/game"
CLAIM = {
    "id": "claim",
    "description": "Takes a task",
    "params": {"task": {"type": "string"}},
    "if": "params.task != ''",
    "enabled": "true",
    "writes": [{"scope": "_shared", "key": "${params.task}", "value": "${self}"}],
}
AFTER_TWO_TURNS = {"ticks": 2, "tick_on": "_shared.turn", "effect": "enable"}
FOR_HALF_AN_HOUR = {"ms": 1_800_000, "effect": "delete"}


def invoke(client: Client, token: str, action: str, **params: object) -> None:
    client.http(f"POST {GAME}/actions/{action}/invoke", {"params": params}, token)


def write(client: Recorder) -> Json:
    room = client.http("POST /parc/rooms", {"id": "game", "meta": {"level": 3}})
    agent = {"id": "ada", "name": "Ada", "role": "scout", "meta": {"hat": "red"}, "state": {"energy": 9}}
    token = client.http(f"POST {GAME}/agents", {**agent, "public_keys": ["energy"]}, room["token"])["token"]
    client.http(f"PATCH {GAME}/agents/ada", {"grants": ["_shared", "_log"]}, room["token"])
    invoke(client, token, "_set_state", scope="_shared", key="prize", value={"gold": 1.5}, timer=AFTER_TWO_TURNS)
    invoke(client, token, "_set_state", scope="_shared", key="offer", value=[1], timer=FOR_HALF_AN_HOUR)
    invoke(client, token, "_set_state", scope="_shared", key="turn", value=1, enabled="true")
    invoke(client, token, "_set_state", scope="_log", value="opened", append=True)
    invoke(client, token, "_register_action", **CLAIM)
    invoke(client, token, "_register_view", id="tired", expr="state.ada.energy < 3", timer=FOR_HALF_AN_HOUR)
    invoke(client, token, "claim", task="sweep")
    invoke(client, token, "_send_message", body="hello", kind="chat")

    client.read(f"GET {GAME}", "http", credential=room["token"])
    client.read(f"GET {GAME}/poll?hidden=true", "http", credential=room["view_token"]).transient()
    client.read(f"GET {GAME}/poll?only=actions,messages", "http", credential=room["view_token"])
    return {"token": token}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    invoke(client, notes["token"], "claim", task="cook")
    invoke(client, notes["token"], "_set_state", scope="_shared", key="turn", increment=1)
    state = client.http(f"GET {GAME}/context", credential=notes["token"])["state"]
    shared = {"sweep": "ada", "cook": "ada", "turn": 2, "prize": {"gold": 1.5}}
    yield from differences({"_shared": shared, "self": {"energy": 9}}, state, path="state")
    if "offer" in state["_shared"]:
        yield "an entry has outlived its timer"
