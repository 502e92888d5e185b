"""Services: an external one that runs, a paused container, and one of the project that came from a template."""

import json
from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder

GREETER = f"{ROOM}/services/greeter"
CONTAINER = """
metadata: {name: clerk, description: Files papers, repo: clerks, icon: desk, annotations: {team: blue}}
agents: [{name: clerk, description: An agent, annotations: {mood: calm}}]
container:
  image: registry.invalid/clerk:1
  command: clerk --slow
  working_dir: /data
  on_demand: true
  writable_root_fs: true
  private: false
  environment:
    - {name: PLAIN, value: text}
    - {name: DOOR, secret: {id: door}}
    - {name: TOKEN, token: {identity: scribe, role: tool, api: {queues: {}}}}
  storage:
    room: [{path: /data, subpath: folder, read_only: true}]
    empty_dirs: [{path: /scratch}]
    files: [{path: /etc/motd, text: hello}]
ports:
  - {num: 8080, liveness: /up, published: true, public: true, annotations: {a: b}}
"""
TEMPLATE = """
kind: ServiceTemplate
variables: [{name: url, title: Address}, {name: name, enum: [greeter, porter]}]
metadata:
  name: {{ name }}
external:
  url: {{ url | tojson }}
ports:
  - num: 80
    endpoints: [{path: /join, meshagent: {identity: host}, annotations: {c: d}}]
"""


def write(client: Recorder) -> Json:
    client.rpc("SupervisorService/CreateService", parent=ROOM, source={"text": CONTAINER}, paused=True)
    for parent, name, paused in ((ROOM, "greeter", False), ("rooms/-", "porter", True)):
        source = {"text": TEMPLATE, "template": True, "values": {"url": client.outside_url, "name": name}}
        client.rpc(
            "SupervisorService/CreateService",
            parent=parent,
            source=source,
            paused=paused,
            gateway_url="http://gateway.invalid",
        )
    client.rpc("SupervisorService/WakeService", name=GREETER)

    for name in (GREETER, f"{ROOM}/services/clerk"):
        reading = client.read("SupervisorService/GetService", name=name).ignoring("status")
        reading.imported("etag", "room_uid", "create_time", "paused", "gateway_url", "creator", "token_epoch")
    client.read("SupervisorService/GetService", name=GREETER).ignoring("spec", "ports").transient()
    client.read("SupervisorService/GetService", name="rooms/-/services/porter")
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    client.rpc("SupervisorService/WakeService", name=GREETER)
    client.rpc("SupervisorService/RestartService", name=GREETER)
    call = json.loads(outside.wait_for_post("/join").body)["data"]
    yield from differences(f"ws://gateway.invalid/meshagent/{ROOM}", call["room_url"], path="room_url")
    caller = client.rpc("ProjectService/GetCaller", credential=call["token"])["caller"]
    yield from differences({"participant": "host"}, caller, path="caller")
