"""Runs the commands of docs/backup.md as written, around a backup under load during which a host is killed."""

import contextlib
import http.server
import itertools
import json
import os
import re
import socketserver
import threading
from datetime import datetime
from pathlib import Path

import bad_input

from stage import (
    COPY,
    ENVIRONMENT,
    HERE,
    ORIGINAL,
    Refused,
    api,
    conclave,
    data,
    fetch,
    log,
    refused,
    serve,
    stage,
    start,
    start_original,
    suspended_backup,
    until,
)

PAGE = (HERE / "../../docs/backup.md").read_text("utf-8")
# locked.py runs the third block, and tests/manual the indented ones, for a recovery.
SETTINGS, DAILY, _, ONE_FILE, ONE_ROOM, PROJECT, RESTORE, ADD_HOST, ALLOW = re.findall(r"(?ms)^```sh\n(.*?)^```", PAGE)
BUSY_ROOMS = [f"busy-{number}" for number in range(8)]
CONTENT = os.urandom(3 << 19)
AT_COPY = f"--address {COPY}"
MAIL = f"mailboxes send lab lab@rooms.test --to ada@far.test --subject hello --text hello {AT_COPY}"
posts, relay_calls = [], []


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        posts.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response_only(204)
        self.end_headers()


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        relay_calls.append(self.client_address)


def as_written(name, block):
    assert start(name, SETTINGS + block).wait() == 0, name


def type_text(address, typed, expected):
    editors = os.environ.get("CONCLAVE_EDITORS", HERE / "../editors")
    node = f"node --input-type=module --eval \"$(< '{HERE}/editor.mjs')\" {address.replace('http', 'ws')}/yjs/lab"
    editor = start("editor", f"cd '{editors}' && exec {node} '{Path.cwd()}/notes' {typed}")
    until(lambda: expected in conclave(f"room sync show lab notes --address {address}"))
    editor.kill()


@contextlib.contextmanager
def load():
    """Adds entries and messages to the busy rooms. Yields the last acknowledged revision of each."""
    stop, acknowledged = threading.Event(), {}

    def write(rooms):
        for number, room in enumerate(itertools.cycle(rooms)):
            if stop.wait(0.01):
                return
            with contextlib.suppress(Refused):
                acknowledged[room] = int(api(ORIGINAL, f"{room}/state/{number}", "PUT", {"value": "AAAA"})["revision"])
                api(ORIGINAL, f"{room}/messages", "POST", {"message": {"type": f"m{number}"}})

    writers = [threading.Thread(target=write, args=[BUSY_ROOMS[half::2]], daemon=True) for half in (0, 1)]
    for writer in writers:
        writer.start()
    until(lambda: len(acknowledged) == len(BUSY_ROOMS))
    yield acknowledged
    stop.set()
    for writer in writers:
        writer.join()


def records(address, room, path, field):
    found, token = [], ""
    while True:
        page = api(address, f"{room}/{path}?pageToken={token}")
        found += page[field]
        if not (token := page.get("nextPageToken")):
            return found


def fill():
    for room in BUSY_ROOMS:
        api(ORIGINAL, room, "POST", {})
    fetch(f"{ORIGINAL}/v1/rooms/lab/files/reports/big", "PUT", CONTENT)
    # A second backup skips the file. These 1.5 MiB of zeros keep it reading until it is suspended.
    for number in range(8):
        api(ORIGINAL, f"lab/state/zeros-{number}", "PUT", {"value": "AAAA" * (64 << 10)})
    api(ORIGINAL, "lab/secrets/password", "PUT", {"value": "c2VzYW1l"})
    conclave("room queue send lab jobs --text waiting")
    conclave("schedules create lab yearly --queue jobs --text due --cron @yearly")
    conclave("mailboxes create lab lab@rooms.test --queue inbox")
    receiver = serve(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Receiver))
    conclave(f"webhooks create audit --url http://{receiver}/ --events room.created")
    ports = [{"num": int(receiver.split(":")[1]), "endpoints": [{"path": "/", "meshagent": {"identity": "clerk"}}]}]
    Path("clerk.json").write_text(
        json.dumps({"metadata": {"name": "clerk"}, "external": {"url": f"http://{receiver}"}, "ports": ports})
    )
    conclave("services deploy busy-0 clerk.json")
    type_text(ORIGINAL, "saved,", "saved,")
    return [conclave("keys create --project default"), conclave("room keys create lab --name bot --scope rooms.read")]


def back_up_while_a_host_is_killed(hosts):
    with load() as acknowledged:
        as_written("daily", DAILY)
        before, leader = dict(acknowledged), conclave("leader --room lab")
        with suspended_backup():
            refused("backup prune --keep-last 1", "create` is running")
            hosts.pop(leader).kill()
    assert "continuing with a new snapshot" in log("backup")
    revisions = {room["room"]: room["revision"] for room in data("backup list --backup latest")}
    assert all(before[room] <= revisions[room] for room in BUSY_ROOMS)
    first, second = data("backup list")
    assert second["written_bytes"] < len(CONTENT) < first["written_bytes"], (first, second)
    time = datetime.fromisoformat(second["time"]).timestamp()
    metric, metrics = rb"\nconclave_backup_last_success_seconds (\S+)", f"http://{min(hosts)}/metrics"
    until(lambda: abs(float(re.search(metric, fetch(metrics))[1]) - time) < 0.01)
    return revisions


def check_lab(address, room):
    assert fetch(f"{address}/v1/rooms/{room}/files/reports/big") == CONTENT
    assert conclave(f"room secrets get {room} password --address {address}") == "sesame"
    assert "waiting" in conclave(f"room queue peek {room} jobs --address {address}")
    assert "yearly" in conclave(f"schedules list {room} --address {address}")
    assert '"saved,"' in conclave(f"room sync show {room} notes --address {address}")


def check_busy_rooms(revisions):
    for room, kind in itertools.product(BUSY_ROOMS, [("state", "entries"), ("messages", "messages")]):
        expected = [record for record in records(ORIGINAL, room, *kind) if int(record["revision"]) <= revisions[room]]
        assert expected and records(COPY, room, *kind) == expected, (room, kind)


def check_old_clients(lost):
    """`lost` is the revision of a lock that was taken after the backup."""
    assert int(conclave(f"room state put lab lock bob --if-absent --field revision {AT_COPY}")) > lost
    refused(f"room state put lab lock ann --if-revision {lost} {AT_COPY}", "CONDITION_FAILED")
    assert "gap" in conclave(f"room state watch lab --until-live --after {lost} {AT_COPY}")
    refused(f"room messaging follow lab --until-live --after {lost} {AT_COPY}", "CURSOR_AHEAD")
    type_text(COPY, "offline", "saved,lost,offline")


def check_effects_wait():
    api(COPY, "only-in-the-copy", "POST", {})
    until(lambda: re.search("webhook.*until an operator allows", log("restore")))
    api(COPY, "busy-0/runs", "POST", {})
    until(lambda: "until an operator allows" in str(data(f"services get busy-0 clerk {AT_COPY}")))
    refused(MAIL, "until an operator allows")
    refused("backup create --hosts 127.0.0.1:7200", "restored copy")
    assert not relay_calls and not re.search("only-in-the-copy|room.call", str(posts))
    as_written("allow", ALLOW)
    refused(MAIL, "relay")
    until(lambda: relay_calls and "only-in-the-copy" in str(posts) and "room.call" in str(posts))


def main():
    ENVIRONMENT.update(
        CONCLAVE_BACKUP_REPOSITORY="backups",
        CONCLAVE_BACKUP_KEY_FILE="backup-key",
        CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER="off",
        CONCLAVE_GATEWAY_OUTGOING_ALLOW="loopback",
        CONCLAVE_GATEWAY_MAIL_DOMAINS="rooms.test",
        CONCLAVE_GATEWAY_MAIL_RELAY=f"smtp://{serve(socketserver.TCPServer(('127.0.0.1', 0), Relay))}",
        CONCLAVE_WORKER_LOG="info,conclave_worker=debug",
    )
    hosts = start_original(3, 4)
    keys = fill()
    revisions = back_up_while_a_host_is_killed(hosts)
    type_text(ORIGINAL, "lost,", "saved,lost,")
    api(ORIGINAL, "lab/files/reports/big", "DELETE")
    conclave("participants revoke bot --project default")
    lost = int(conclave("room state put lab lock ann --if-absent --field revision"))

    as_written("parts", ONE_FILE + ONE_ROOM + PROJECT)
    assert Path("rescued/reports/big").read_bytes() == CONTENT
    check_lab(ORIGINAL, "lab-restored")
    as_written("restore", RESTORE)
    until(lambda: api(COPY, "lab"))
    as_written("add-host", ADD_HOST)
    check_lab(COPY, "lab")
    check_busy_rooms(revisions)
    for key in keys:
        conclave(f"rooms get lab --token {key} {AT_COPY}")
    check_old_clients(lost)
    check_effects_wait()
    bad_input.check()
    until(lambda: [host["replicas"] > 0 for host in data("status --hosts 127.0.0.1:7200")] == [True, True])

    # The original has noticed nothing.
    assert int(conclave("room state get lab lock --field revision")) == lost
    assert '"saved,lost,"' in conclave("room sync show lab notes")
    refused(f"rooms get lab --token {keys[1]}", "REVOKED")
    for name in ["host-0", "host-1", "host-2", "gateway", "worker"]:
        assert not re.search(r"127.0.0.1:720\d|another cluster", log(name)), name


with stage():
    main()
