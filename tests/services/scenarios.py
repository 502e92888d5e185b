"""Scenarios that run side by side, each in its own room."""

import json
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

from cluster import IMAGE, OPERATOR, lasting, until

# The work outlasts three quiet times, so only the item's lease keeps the room awake.
WORKER = """\
call() { wget -qO- --header "Authorization: Bearer $CONCLAVE_TOKEN" --post-data "$2" "$CONCLAVE_ADDRESS/v1/rooms/$CONCLAVE_ROOM/$1"; }
call participants '{"lease": "300s"}'
item=$(call 'queues/jobs:receive?values=text' '{"wait": "10s"}')
sleep 7
call queues/jobs:ack '{"deliveries": [{"item": 1, "attempt": 1}]}' && echo "$WORD $item" > /data/done.txt
"""

TEMPLATE = """\
kind: ServiceTemplate
metadata: {name: {{ name }}}
variables: [{name: name}]
external: {url: "http://127.0.0.1:7080"}
"""


def schedule_wakes_a_worker_that_writes_a_file_and_is_gone_once_the_room_is_quiet(cluster):
    cluster.post("story")
    cluster.raw("PUT", "story/secrets/word", b'{"text": "handled"}')
    storage = {"room": [{"path": "/data"}], "files": [{"path": "/app/worker.sh", "text": WORKER}]}
    cluster.deploy("story", "clerk", container=lasting(". /app/worker.sh", storage=storage, environment=[{"name": "WORD", "secret": {"id": "word"}}]))
    assert not cluster.active_runs("story") and not cluster.containers("story")
    cluster.post("story/schedules/soon", settings={"queue": "jobs", "interval": "1s", "once": True, "text": "invoice-7"})

    written = until("the file is in the room", lambda: cluster.raw("GET", "story/files/done.txt"))
    assert written.startswith(b"handled ") and b"invoice-7" in written, written
    until("the room is quiet", lambda: not cluster.active_runs("story"))
    until("the container is gone", lambda: not cluster.containers("story"), 0.3)
    [run] = cluster.get("story/runs")["runs"]
    events = [(event["type"], event["data"].get("identity") or event["data"]["cause"]) for event in cluster.get(f"story/runs/{run['id']}/events")["events"]]
    assert events == [("run.started", "schedule"), ("participant.joined", "clerk"), ("run.ended", "quiet")], events
    cluster.wait_for("story", "clerk", "STOPPED")


def program_that_crashes_at_once_restarts_with_growing_pauses(cluster):
    cluster.occupied("crash")
    cluster.deploy("crash", "app", container={"image": IMAGE, "command": "sh -c 'exit 3'"}, ports=[{"num": 80, "liveness": "/"}])
    status = cluster.wait_for("crash", "app", "BACKOFF", restarts=1)
    pause = datetime.fromisoformat(status["restartTime"]) - datetime.fromisoformat(status["exitTime"])
    assert status["exitCode"] == 3 and pause >= timedelta(seconds=2), status
    assert len(cluster.containers("crash")) <= 1
    cluster.cli("services pause crash app")
    until("the container is gone", lambda: not cluster.containers("crash"), 0.3)
    cluster.refused("paused", "services wake crash app")


def missing_image_and_secret_are_named_and_the_room_still_goes_quiet(cluster):
    cluster.post("missing")
    cluster.deploy("missing", "image", container={"image": "localhost/missing:1"})
    cluster.deploy("missing", "secret", container=lasting(environment=[{"name": "A", "secret": {"id": "absent"}}]))
    cluster.refused("localhost/missing:1", "services wake missing image")
    cluster.refused("absent", "services wake missing secret")
    until("the room is quiet", lambda: not cluster.active_runs("missing"))
    cluster.wait_for("missing", "image", "STOPPED")


def endpoint_of_a_container_is_called_and_a_service_on_demand_runs_only_when_asked(cluster):
    cluster.occupied("calls")
    script = "#!/bin/sh\necho $(head -c $CONTENT_LENGTH) >&2; printf 'Content-Type: text/plain\\r\\n\\r\\nok'\n"
    server = lasting("mkdir /tmp/cgi-bin; cp /app/call /tmp/cgi-bin; chmod +x /tmp/cgi-bin/call; httpd -f -p $PORT -h /tmp & true", storage={"files": [{"path": "/app/call", "text": script}]})
    cluster.deploy("calls", "web", container=server, ports=[{"endpoints": [{"path": "/cgi-bin/call", "meshagent": {"identity": "bot"}}]}])
    cluster.deploy("calls", "task", container={"image": IMAGE, "command": "sh -c 'echo $A $B'", "on_demand": True, "environment": [{"name": "A", "value": "own"}]})
    call = json.loads(cluster.printed("calls", cluster.cli("services wake calls web")["container"]))
    assert call["data"]["room_url"] == "ws://conclave.internal:7080/meshagent/rooms/calls", call
    assert [container["service"] for container in cluster.containers("calls")] == ["web"]
    assert cluster.printed("calls", cluster.cli("services run calls task --env A=x --env B=given")["container"]) == "own given\n"
    cluster.raw("DELETE", "calls")
    until("the services have gone with their room", lambda: not cluster.get("calls/services").get("services"))


def external_service_is_called_until_it_accepts_and_not_while_it_is_present(cluster):
    calls = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            calls.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(200 if len(calls) > 1 else 500)
            self.end_headers()

    server = HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.occupied("external")
    ports = [{"endpoints": [{"path": "/join", "meshagent": {"identity": "guest"}}]}]
    cluster.deploy("external", "far", external={"url": f"http://127.0.0.1:{server.server_port}"}, ports=ports)
    cluster.wait_for("external", "far", "RUNNING", restarts=1)
    assert calls[-1]["data"]["room_url"] == "ws://127.0.0.1:7080/meshagent/rooms/external", calls
    assert cluster.post("external/participants", token=calls[-1]["data"]["token"], lease="300s")["participant"]["identity"] == "guest"
    cluster.end_run("external")
    calls.append("the next run")
    cluster.cli("services wake external far")
    assert calls[-1] == "the next run"
    cluster.cli("services restart external far")
    until("the service is called again", lambda: calls[-1] != "the next run")


def services_are_checked_limited_and_listed_by_pages(cluster):
    cluster.post("many")
    cluster.refused("values.name", "services deploy many -", stdin=TEMPLATE)
    for misspelt in ("nmae", "nam", "ame"):
        cluster.refused("does not use", f"services render many - --value {misspelt}=x", stdin=TEMPLATE)
    cluster.refused("steps", "services render many -", stdin=TEMPLATE + "{% for a in range(9999) %}" * 3 + "{% endfor %}" * 3)
    admin = cluster.attempt("token create --name ada --scope admin", *OPERATOR).stdout.strip()
    assert admin
    cluster.refused("secrets", "services deploy many -", stdin=json.dumps({"metadata": {"name": "x"}, "container": lasting()}), token=admin)
    names = [f"s{number:02}" for number in range(32)]
    for name in names:
        cluster.post("many/services", source={"text": TEMPLATE, "template": True, "values": {"name": name}})
    cluster.refused("limit of 32", "services deploy many - --value name=more", stdin=TEMPLATE)
    assert [row["id"] for row in cluster.cli("services list many")] == names
    assert [row["id"] for row in cluster.cli("services list") if row["room"] == "many"] == names

    spec = cluster.cli("services spec many s00")
    month = (datetime.now(UTC).month + 5) % 12 + 1
    spec["agents"] = [{"name": "a", "annotations": {"meshagent.agent.schedule": json.dumps({"schedule": f"0 0 1 {month} *", "queue": "q"})}}]
    cluster.cli("services deploy many -", stdin=json.dumps(spec))
    until("the agent has its schedule", lambda: cluster.get("many/schedules").get("schedules"))
    cluster.cli("services delete many s00")
    until("the schedule is gone", lambda: not cluster.get("many/schedules").get("schedules"))


def key_of_a_service_needs_an_api_key_and_ends_with_it_while_its_log_stays(cluster):
    cluster.occupied("keyed")
    keyed = lasting("echo $MESHAGENT_API_KEY", api_key={"role": "admin", "name": "own"})
    admin = cluster.attempt("token create --name ada --room keyed --scope admin --scope keys --scope secrets", *OPERATOR).stdout.strip()
    for container in (keyed, lasting(storage={"project": [{"path": "/all"}]}), lasting(run_as={"email": "default@a"})):
        cluster.refused("an API key", "services deploy keyed -", stdin=json.dumps({"metadata": {"name": "x"}, "container": container}), token=admin)
    cluster.deploy("keyed", "app", container=keyed)
    made = cluster.wait_for("keyed", "app", "RUNNING")["containerId"]
    key = cluster.printed("keyed", made).strip()
    assert cluster.cli("rooms list", token=key)
    cluster.refused("API key", f"room container exec keyed {made} -- env", token=admin)
    cluster.cli("services delete keyed app")
    until("the key has ended", lambda: cluster.attempt("rooms list", token=key).returncode, 0.3)
    until("the container is gone", lambda: not cluster.containers("keyed"), 0.3)
    assert [kept["log"] for kept in cluster.cli("services logs keyed app")] == [f"{key}\n"]


def secrets_of_a_service_are_closed_to_added_variables_and_commands(cluster):
    cluster.occupied("closed")
    assert cluster.attempt("room secrets put closed word hidden").returncode == 0
    admin = cluster.attempt("token create --name ada --room closed", *OPERATOR).stdout.strip()
    for name, needed, more in [
        ("plain", "", {}),
        ("secret", "admin, keys and secrets", {"environment": [{"name": "A", "secret": {"id": "word"}}]}),
        ("token", "admin, keys and secrets", {"environment": [{"name": "A", "token": {"identity": "a", "api": {"admin": {}}}}]}),
        ("account", "an API key", {"run_as": {"email": "default@a"}}),
    ]:
        cluster.deploy("closed", name, container=lasting("true", on_demand=True, **more))
        if needed:
            cluster.refused(needed, f"services run closed {name} --env B=1", token=admin)
        made = cluster.cli(f"services run closed {name} {'' if needed else '--env B=1'}", token=admin)["container"]
        if needed:
            cluster.refused(needed, f"room container exec closed {made} -- env", token=admin)
        entered = cluster.attempt(f"room container exec closed {made} -- env", **({} if needed else {"token": admin}))
        assert ("A=hidden" in entered.stdout) == (name == "secret") and entered.returncode == 0, entered
    cluster.cli("services run closed account --env B=1")
    cluster.raw("DELETE", "closed")


def services_of_a_room_find_each_other_and_have_their_own_resources(cluster):
    cluster.occupied("pair")
    limit = "cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes >/tmp/index.html; httpd -p 8000 -h /tmp"
    cluster.deploy("pair", "store", container=lasting(limit), metadata={"name": "store", "annotations": {"conclave.memory_mib": "48"}})
    cluster.wait_for("pair", "store", "RUNNING")
    cluster.deploy("pair", "shop", container=lasting("until wget -qO- store:8000 2>/dev/null; do sleep .2; done"))
    assert cluster.printed("pair", cluster.wait_for("pair", "shop", "RUNNING")["containerId"]) == f"{48 << 20}\n"
    cluster.raw("DELETE", "pair")


ALL = [
    key_of_a_service_needs_an_api_key_and_ends_with_it_while_its_log_stays,
    secrets_of_a_service_are_closed_to_added_variables_and_commands,
    services_of_a_room_find_each_other_and_have_their_own_resources,
    schedule_wakes_a_worker_that_writes_a_file_and_is_gone_once_the_room_is_quiet,
    program_that_crashes_at_once_restarts_with_growing_pauses,
    missing_image_and_secret_are_named_and_the_room_still_goes_quiet,
    endpoint_of_a_container_is_called_and_a_service_on_demand_runs_only_when_asked,
    external_service_is_called_until_it_accepts_and_not_while_it_is_present,
    services_are_checked_limited_and_listed_by_pages,
]
