"""Scenarios for quotas, usage and audit. They run side by side, so each also shows that quotas spare other projects."""

import json
import re
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from tenant import Tenant, eventually, execute, operator

LAB = "/v1/rooms/lab"
MCP = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}


def rooms_are_limited_exactly(shop):
    assert shop.run("quota list") == []
    shop.ok(f"POST {LAB}")
    shop.limit("--rooms 5")
    with ThreadPoolExecutor(12) as pool:
        answers = pool.map(lambda number: shop.call(f"POST /v1/rooms/r{number}", gateway=number % 2)[0], range(12))
        assert sorted(answers) == [200] * 4 + [429] * 8
    reached = "rooms = 5 of the project"
    shop.refused("ROOM_EXISTS", f"POST {LAB}")
    shop.refused(reached, "POST /parc/rooms", {"id": "more"})
    shop.refused(reached, "POST /mesh/v1/meshworks", {"name": "more"})
    shop.refused(reached, f"POST /meshagent/accounts/projects/{shop.name}/rooms", {"name": "more"})
    shop.ok(f"DELETE {LAB}")
    shop.ok("POST /v1/rooms/more", gateway=1)
    shop.limit("--rooms none")
    shop.ok(f"POST {LAB}")
    shop.limit("--rooms 6")
    shop.refused("rooms = 6", "POST /v1/rooms/seventh")


def full_room_is_read_and_emptied(shop):
    text = {"text": "x" * 3_000}
    sql = f"POST {LAB}/databases/main:execute"
    writes = [
        (f"PUT {LAB}/state/a", text),
        (f"POST {LAB}/queues/jobs/items", {"items": [text]}),
        (f"POST {LAB}/messages", {"message": {"type": "note", **text}}),
        (f"POST {LAB}/files/a:put", text),
        (f"POST {LAB}/documents/notes:edit", {"root": "text", "edits": [{"insert": text["text"]}]}),
        (f"POST {LAB}:commit", {"writes": [{"putEntry": {"name": "state/a", **text}}]}),
        (sql, {"statements": [{"sql": "create table t as select randomblob(3000) b"}]}),
    ]
    shop.ok(f"POST {LAB}")
    shop.ok("POST /v1/rooms/other")
    eventually(lambda: shop.ok(f"PUT {LAB}/databases/main", {}) is not None)
    for write in writes:
        shop.ok(*write)
    lab, other = shop.run("usage --rooms")
    parts = [lab[kind] for kind in ["state", "queues", "messages", "documents", "files", "tables"]]
    assert all(3_000 <= size < 3_200 for size in parts[:-1]), lab
    assert (sum(parts), other["stored_bytes"], lab["tables"] > 3_000) == (lab["stored_bytes"], 0, True), lab

    limit = lab["stored_bytes"] - 1_000
    shop.limit(f"--room * --stored-bytes {limit}")
    for number, write in enumerate(writes):
        assert shop.refused(f"stored_bytes = {limit} of rooms/lab", *write, gateway=number % 2) == 429
    shop.ok("PUT /v1/rooms/other/state/a", text)
    shop.ok(f"GET {LAB}/state/a")
    shop.ok(sql, {"statements": [{"sql": "select count(*) from t"}]})
    (delivery,) = shop.ok(f"POST {LAB}/queues/jobs:receive", {})["deliveries"]
    shop.ok(f"POST {LAB}/queues/jobs:ack", {"deliveries": [delivery["id"]]})
    shop.ok(f"POST {LAB}:commit", {"writes": [{"deleteEntry": {"name": "state/a"}}]})
    eventually(lambda: shop.ok(f"PUT {LAB}/state/b", {"text": "fits"}, gateway=1))


def project_fills_up_but_replacing_is_free(shop):
    shop.limit("--stored-bytes 10KB")
    text = {"text": "x" * 3_000}
    for number in range(6):
        shop.ok(f"POST /v1/rooms/r{number}")
        shop.ok("PUT /v1/rooms/r0/state/a", text)
    assert [shop.call(f"PUT /v1/rooms/r{number}/state/a", text)[0] for number in range(1, 6)] == [200] * 3 + [429] * 2
    shop.refused("stored_bytes = 10000 of the project", "PUT /v1/rooms/r5/state/a", text, gateway=1)


def agent_reads_its_messages_in_a_full_room(shop):
    def tool(query, tool, **arguments):
        call = MCP | {"method": "tools/call", "params": {"name": f"meshcode_{tool}", "arguments": arguments}}
        return shop.call(f"POST /mcp?{query}", call)[1]

    shop.ok("POST /mesh/v1/meshworks", {"name": "team"})
    for name in ["ada", "bob"]:
        shop.ok("POST /mesh/v1/meshworks/team/agents", {"name": name, "role": "cook"})
    tool("mesh=team&agent=ada", "send", to="bob", text="soup" * 1_000)
    shop.limit("--stored-bytes 1")
    assert "stored_bytes = 1" in (answer := tool("mesh=team&agent=ada", "send", to="bob", text="more")), answer
    assert "soupsoup" in (answer := tool("mesh=team&agent=bob", "wait")), answer


def rate_applies_to_every_protocol(shop):
    shop.ok("POST /parc/rooms", {"id": "lab"})
    ada = shop.token("ada")
    shop.limit("--participant * --requests-per-second 1")
    shop.limit("--participant ada --requests-per-second 1000")
    reached = "requests_per_second = 1 of participants/key-"
    for request in [
        (f"GET {LAB}",),
        ("GET /parc/rooms/lab/context",),
        ("GET /mesh/v1/me",),
        ("POST /mcp", MCP),
        (f"GET /meshagent/accounts/projects/{shop.name}/rooms",),
        ("POST /models/openai/v1/responses", {}),
    ]:
        assert eventually(lambda request=request: shop.refused(reached, *request)) == 429
        shop.ok(f"GET {LAB}", token=ada)
        shop.ok(f"DELETE {LAB}/state/absent")
    with eventually(lambda: (response := shop.open(f"GET {LAB}")).status == 429 and response) as response:
        assert response.headers["retry-after"] == "1"
    eventually(lambda: shop.ok(f"GET {LAB}"))
    assert {event["reason"] for event in shop.audit("--kind refusal")} == {"RATE_LIMITED"}
    assert re.search(r'conclave_quota_refused_total\{limit="requests_per_second"\} [1-9]', shop.call("GET /metrics")[1])


def gateways_share_one_rate(shop):
    shop.ok(f"POST {LAB}")
    shop.limit("--requests-per-second 10")

    def is_shared():
        began, answers = time.monotonic(), []
        while time.monotonic() < began + 1.5:
            answers += [shop.call(f"GET {LAB}", gateway=gateway)[0] for gateway in (0, 1)]
        return 429 in answers and 7 <= answers.count(200) / (time.monotonic() - began) <= 13

    eventually(is_shared)


def connections_are_counted_at_both_gateways(shop):
    shop.ok("POST /parc/rooms", {"id": "lab"})
    ada = shop.token("ada", room="lab")
    shop.ok("POST /mesh/v1/meshworks", {"name": "team"})
    watch, reached = f"GET {LAB}/state:watch", "connections = 1 of the project"
    with shop.open(watch) as held:
        assert held.status == 200
        shop.limit("--connections 1")
        for line in [watch, "GET /parc/rooms/lab/wait?condition=true", "GET /mesh/v1/meshworks/team/events"]:
            shop.refused(reached, line)
        for path in ["/yjs/lab/notes", "/meshagent/rooms/lab"]:
            assert reached in (reason := shop.socket_refusal(path, ada)), reason
        eventually(lambda: shop.refused(reached, watch, gateway=1))
        shop.ok(f"GET {LAB}")
        eventually(lambda: any(day["connection_seconds"] for day in shop.run("usage")))
    eventually(lambda: shop.ok("GET /parc/rooms/lab/wait?condition=true", gateway=1))


def usage_adds_up_exactly(shop):
    shop.ok(f"POST {LAB}")
    for number in range(20):
        shop.ok(f"PUT {LAB}/state/k{number}", {"text": "x" * 1_000}, gateway=number % 2)
    shop.ok(f"GET {LAB}/state/k0")
    shop.ok("POST /mcp", MCP)
    (lab,) = shop.run("usage --rooms")
    shop.run("usage", gateway=1)
    days = shop.run("usage")
    assert sum(day["requests"] for day in days) == 23, days
    assert 20_000 < sum(day["received_bytes"] for day in days) < 22_000, days
    assert 1_000 < sum(day["sent_bytes"] for day in days) < 2_000, days
    assert (days[-1]["stored_bytes"], days[-1]["rooms"]) == (lab["stored_bytes"], 1), days
    assert days[0] in operator(f"usage {days[0]['day'][:7]} --all-projects")
    assert shop.run("usage 1999") == []


def audit_names_changes_and_merges_refusals(shop):
    shop.ok(f"POST {LAB}", gateway=1)
    shop.refused("ROOM_EXISTS", f"POST {LAB}")
    shop.ok(f"PUT {LAB}/state/a", {"text": "no change of rights"})
    eve = shop.token("eve", ["rooms.read"])
    key = shop.ok(f"POST {LAB}/keys", {"participant": "guest", "scopes": ["state"]})
    shop.ok(f"PUT {LAB}/secrets/password", {"text": "hunter2"})
    shop.ok(f"POST {LAB}/schedules/daily", {"settings": {"cron": "0 0 * * *", "queue": "jobs"}})
    for _ in range(40):
        shop.refused("SCOPE_MISSING", f"DELETE {LAB}", token=eve, gateway=1)
    shop.refused("SCOPE_MISSING", f"GET {LAB}/state:watch", token=eve)
    shop.socket_refusal("/yjs/lab/notes", eve)
    shop.ok(f"POST {shop.path}/tokens:revoke", {"token": eve})
    shop.refused("TOKEN_REVOKED", f"GET {LAB}", token=eve)
    shop.refused("TOKEN_INVALID", f"GET {LAB}", token="not.a.token")
    shop.limit("--room lab --containers 2")
    shop.ok(f"DELETE {LAB}")

    changes = shop.audit("--kind change")
    expected = (
        "CreateApiKey CreateRoom CreateToken CreateRoomKey PutSecret CreateSchedule RevokeToken PutQuota DeleteRoom"
    )
    assert " ".join(event["method"] for event in changes) == expected, changes
    assert changes[0]["credential"] == "operator", changes
    assert changes[0]["resource"] == f"projects/{shop.name}/{changes[1]['credential']}", changes
    assert not any(secret in json.dumps(changes) for secret in [shop.key, eve, key["key"], "hunter2"])
    assert [event["detail"] for event in shop.audit(f"--resource {key['name']}")] == ["for guest: state"]
    refusals = [(event["method"], event["count"]) for event in shop.audit("--participant eve")]
    assert refusals == [("DeleteRoom", 40), ("WatchEntries", 1), ("OpenDocument", 1), ("GetRoom", 1)], refusals
    assert "TOKEN_INVALID" in [event["reason"] for event in operator("audit --no-project")]
    first = shop.ok(f"GET {shop.path}/auditEvents?pageSize=1")
    second = shop.ok(f"GET {shop.path}/auditEvents?pageSize=1&pageToken={first['nextPageToken']}")
    assert second["events"][0]["detail"] == "rooms/lab: containers=2", second


def bad_requests_are_refused(shop):
    quotas = f"POST {shop.path}/quotas"
    for words, quota in [
        ("operator", {"subject": "project", "rooms": 9}),
        ("quota.subject", {"subject": "queues/a", "connections": 1}),
        ("quota.subject", {"subject": "rooms/A b", "connections": 1}),
        ("at least one limit", {"subject": "rooms/*"}),
        ("quota.requests_per_second", {"subject": "rooms/*", "requestsPerSecond": 0}),
        ("quota.rooms", {"subject": "rooms/*", "rooms": 1}),
        ("quota.stored_bytes", {"subject": "participants/*", "storedBytes": 1}),
    ]:
        shop.refused(words, quotas, {"quota": quota})
    shop.refused("operator", f"{quotas}:delete", {"subject": "project"})
    shop.refused("SCOPE_MISSING", "GET /v1/projects/-/auditEvents")
    for query in ["usage?period=May", "usage?pageToken=x", "roomSizes?pageSize=1001", "auditEvents?kind=x"]:
        shop.refused("FIELD_INVALID", f"GET {shop.path}/{query}")
    for period in ["2026-13", "2026-02-29"]:
        shop.refused("a real date", f"GET {shop.path}/usage?period={period}")
    highest = dict.fromkeys(["requestsPerSecond", "connections", "storedBytes"], str(2**64 - 1))
    for number in range(64):
        shop.ok(quotas, {"quota": {"subject": f"rooms/r{number}", **highest}})
    shop.refused("64 quotas", quotas, {"quota": {"subject": "rooms/*", **highest}})
    shop.ok("POST /v1/rooms/r0")
    shop.ok("PUT /v1/rooms/r0/state/a", {"text": "a"})
    assert len(shop.run("quota set --rooms 1")) == 65
    assert len(shop.run("quota delete --room r0")) == 64
    assert "`rooms/r0` has no quota" in execute(f"quota delete --room r0 --project {shop.name}").stderr


SCENARIOS = [
    rooms_are_limited_exactly,
    full_room_is_read_and_emptied,
    project_fills_up_but_replacing_is_free,
    agent_reads_its_messages_in_a_full_room,
    rate_applies_to_every_protocol,
    gateways_share_one_rate,
    connections_are_counted_at_both_gateways,
    usage_adds_up_exactly,
    audit_names_changes_and_merges_refusals,
    bad_requests_are_refused,
]


def run(scenario):
    scenario(Tenant(scenario.__name__.replace("_", "-")))


if __name__ == "__main__":
    with ThreadPoolExecutor(len(SCENARIOS)) as threads:
        runs = [threads.submit(run, scenario) for scenario in SCENARIOS]
    failures = [failure for ended in runs if (failure := ended.exception())]
    for failure in failures:
        traceback.print_exception(failure)
    sys.exit(len(failures))
