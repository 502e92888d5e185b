"""Upgrades a serving cluster of the previous release in the manual's order, while clients that never retry use it."""

import itertools
import json
import os
import threading
from collections import Counter
from pathlib import Path

from harness import until
from harness.outside import Outside

ROOMS = ["north", "south", "east"]
KINDS = ["row", "job", "file"]
# Rounds that each client completes after each replaced node.
ROUNDS = 2


class Load:
    """Runs one client for each room and kind of work. A client ends at its first failed call."""

    def __init__(self, cluster):
        self.token = cluster.token
        self.gateways = list(cluster.gateways)
        self.done = Counter()
        self.failures = []
        self.stopping = threading.Event()
        self.clients = list(itertools.product(ROOMS, KINDS))
        self.threads = [threading.Thread(target=self.work, args=client, daemon=True) for client in self.clients]

    def call(self, request, body=None, turn=0):
        method, path = request.split(" ")
        gateway = self.gateways[turn % len(self.gateways)]
        status, answer = gateway.fetch(f"/v1/rooms/{path}", self.token, method, body, content_type="application/json")
        assert status in (200, 201), f"{request}: {status} {answer!r}"
        return json.loads(answer)

    def sql(self, room, text, turn=0):
        request = {"statements": [{"sql": text}], "requestId": os.urandom(8).hex()}
        return self.call(f"POST {room}/databases/shop:execute", request, turn)

    def row(self, room, number):
        self.sql(room, f"INSERT INTO sale VALUES ({number})", number)

    def file(self, room, number):
        self.call(f"PUT {room}/files/file-{number}.txt", str(number).encode(), number)

    def job(self, room, number):
        def call(request, body):
            return self.call(request, body | {"requestId": os.urandom(8).hex()}, number)

        call(f"POST {room}/queues/work/items", {"items": [{"keepResult": "3600s"}]})
        [delivery] = call(f"POST {room}/queues/work:receive", {"lease": "300s"})["deliveries"]
        assert int(delivery["id"]["item"]) == number + 1
        call(f"PATCH {room}/jobs/work-{number + 1}", {"attempt": 1, "step": "pay", "result": {"text": f"paid {number}"}})
        assert f"paid {number}" in str(self.call(f"GET {room}/jobs/work-{number + 1}:step?step=pay&values=text"))
        call(f"POST {room}/queues/work:ack", {"deliveries": [delivery["id"]]})

    def work(self, room, kind):
        try:
            while not self.stopping.wait(0.05):
                getattr(self, kind)(room, self.done[room, kind])
                self.done[room, kind] += 1
        except Exception as failure:  # noqa: BLE001 - every failure is reported at the end
            self.failures.append(failure)

    def go_on(self, after):
        before = self.done.copy()
        until(after, lambda: self.failures or all(self.done[client] >= before[client] + ROUNDS for client in self.clients))
        assert not self.failures, after

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        assert not self.failures


def test_no_call_fails_and_nothing_is_lost(cluster):
    sh, outside = cluster.sh, Outside()
    current = sh.variables["PATH"]
    sh.variables["PATH"] = f"{Path(os.environ['CONCLAVE_RELEASED_BIN']).parent}:{current}"
    released = sh("conclave version")
    cluster.start(hosts=3, gateways=2, shards=8, CONCLAVE_GATEWAY_OUTGOING_ALLOW="127.0.0.1")
    servers = [cluster.add_table_server() for _ in range(2)]
    workers = [cluster.add_worker() for _ in range(2)]
    load = Load(cluster)
    for room in ROOMS:
        sh(f"conclave rooms create {room}; conclave room sql create {room} shop")
        sh(f"conclave webhooks create audit --room {room} --url {outside.url}/{room} --events file.written")
        load.sql(room, "CREATE TABLE sale (number INTEGER)")
    sh("conclave schedules create north tick --queue ticks --every 1s --text due")
    for thread in load.threads:
        thread.start()
    load.go_on("the start")

    sh.variables["PATH"] = current
    assert sh("conclave version") != released
    for host in cluster.hosts:
        host.stop()
        host.start()
        until("the host", lambda host=host: host.fetch("/ready")[0] == 200)
        load.go_on(host.name)
    until("the new level", lambda: any("use it from now on" in host.log() for host in cluster.hosts))
    for nodes, line in [(servers, "table server is serving"), (workers, "following all shards")]:
        for node in nodes:
            before = node.log().count(line)
            node.stop()
            node.start()
            until(node.name, lambda node=node, line=line, before=before: node.log().count(line) > before)
            load.go_on(node.name)
    for number, old in enumerate(load.gateways):
        load.gateways[number] = cluster.add_gateway()
        load.go_on(f"the successor of {old.name}")
        old.stop()
    load.go_on("the upgrade")
    load.stop()

    sh.variables["CONCLAVE_ADDRESS"] = f"http://{load.gateways[0].address}"
    cluster.gateways[:] = load.gateways
    for room in ROOMS:
        rows = sh.json(f"conclave room sql run {room} shop 'SELECT number FROM sale ORDER BY number'")
        assert [row["number"] for row in rows] == list(range(load.done[room, "row"]))
        files = {f"file-{number}.txt": str(number).encode() for number in range(load.done[room, "file"])}
        assert cluster.files(room) == files
        until("the webhooks", lambda room=room, files=files: all(path in str(outside.bodies[f"/{room}"]) for path in files))
        for number in range(load.done[room, "job"]):
            assert load.call(f"GET {room}/jobs/work-{number + 1}")["job"]["state"] == "JOB_STATE_COMPLETE"
    load.call("POST north/queues/ticks:purge", {})
    until("the schedule", lambda: load.call("POST north/queues/ticks:receive", {}).get("deliveries"))
    print(f"acknowledged: {dict(load.done)}")
