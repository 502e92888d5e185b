"""A room run that has ended, and an active one with the pending job that ends it."""

from collections.abc import Iterator

from ...expect import differences
from ..client import Client, Json, wait_for
from ..outside import Outside
from ..readings import Recorder

QUIET = "rooms/quiet"


def write(client: Recorder) -> Json:
    client.rpc("RoomService/CreateRoom", name=QUIET)
    ended = client.rpc("RunService/StartRun", parent=QUIET, cause="rehearsal")["run"]["name"]
    client.rpc("RunService/EndRun", name=ended)
    active = client.rpc("RunService/StartRun", parent=QUIET, cause="show", passive_identities=["usher"])["run"]["name"]
    client.read("RunService/ListRuns", parent=QUIET).transient()
    client.read("RunService/ListRuns", parent=QUIET, active=True).transient()
    client.read("RunService/ListRunEvents", parent=ended).transient()
    return {"active": active}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    wait_for("the end of the run", lambda: "end_time" in client.rpc("RunService/GetRun", name=notes["active"])["run"])
    events = client.rpc("RunService/ListRunEvents", parent=notes["active"])["events"]
    yield from differences([{"data": {"cause": "show"}}, {"data": {"cause": "quiet"}}], events, path="events")
