"""Usage, quotas and the audit see the work of every protocol."""

import base64
import json
from datetime import UTC, datetime, timedelta

import pytest
from harness import Socket, until

NEEDS_RELAY = True
SIZE, TIMES = 50_000, 3
TEXT = "x" * SIZE
SYNC_STEP_1 = bytes([0, 0, 1, 0])


def used(tenant):
    days = tenant(f"GET {tenant.path}/usage")["usages"]
    return [sum(int(day[field]) for day in days) for field in ("requestCount", "receivedBytes")]


def test_usage_reports_a_known_amount_of_work_in_every_protocol(platform, tenant):
    box, host = tenant.mailbox(), f"{tenant.name}.localhost"
    letter = f"From: {box}\r\n\r\n{TEXT}\r\n".encode()
    hook = tenant("POST rooms/lab/incomingWebhooks/in", {"settings": {"queue": "jobs", "sender": "SENDER_BEARER"}})
    tenant.run(f"routes create lab {host} --queue jobs --public")
    tenant("POST /parc/rooms", {"id": "board"})
    agent, token = tenant.join(tenant.token("admin")), tenant.token("admin")
    agent.call("queues", "send", name="jobs", message={}, create=True)

    def edit():
        editor = Socket(platform.gateway.address, f"/yjs/lab/notes?token={token}")
        editor.send(SYNC_STEP_1)
        editor.receive()

    # The number of requests and of payloads in each piece of work.
    work = {
        "gRPC": (1, 1, lambda: platform.sh(f"conclave room state put lab a {TEXT}", CONCLAVE_TOKEN=token)),
        "HTTP": (1, 1, lambda: tenant("PUT rooms/lab/state/a", {"text": TEXT})),
        "upload": (1, 50, lambda: tenant("PUT rooms/lab/files/a", TEXT.encode() * 50)),
        "download": (1, 0, lambda: tenant.fetch(token, "GET rooms/lab/files/a")),
        "MCP": (1, 0, lambda: tenant("POST /mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/list"})),
        "parc": (1, 0, lambda: tenant("GET /parc/rooms/board/context")),
        "MeshAgent": (1, 1, lambda: agent.call("queues", "send", name="jobs", message={"a": TEXT}, create=True)),
        "MeshAgent's REST": (1, 0, lambda: tenant(f"GET {tenant.rest}/rooms")),
        "route": (1, 1, lambda: tenant.fetch("", "POST /", TEXT, host=host)),
        "webhook": (1, 1, lambda: tenant.fetch(hook["secret"], f"POST {hook['incomingWebhook']['path']}", TEXT)),
        "incoming mail": (1, 1, lambda: tenant.mail("ada@far.test", [box], letter)),
        "mail over SMTP": (1, 1, lambda: tenant.mail(box, ["ada@far.test"], letter, token)),
        "mail over HTTP": (
            1,
            1,
            lambda: tenant(f"POST rooms/lab/mailboxes/{box}:send", {"recipients": ["a@far.test"], "text": TEXT}),
        ),
        "model": (1, 1, lambda: tenant("POST /models/openai/v1/responses", {"model": "small", "input": TEXT})),
        "editor": (2, 0, edit),
    }
    found, expected = {}, {}
    for protocol, (requests, payloads, do) in work.items():
        before = used(tenant)
        for _ in range(TIMES):
            do()
        found[protocol] = [(now - then) / TIMES for now, then in zip(used(tenant), before, strict=True)]
        expected[protocol] = [requests, pytest.approx(payloads * SIZE, abs=2_000)]
    assert found == expected


def test_runs_of_schedules_and_deliveries_of_webhooks_are_requests(platform, tenant):
    tenant(
        "POST rooms/lab/webhooks/out", {"settings": {"url": f"{platform.outside.url}/out", "events": ["run.started"]}}
    )
    soon = (datetime.now(UTC) + timedelta(seconds=3)).isoformat()
    tenant("POST rooms/lab/schedules/a", {"settings": {"queue": "jobs", "time": soon}})
    until("the delivery", lambda: platform.outside.bodies.get("/out"))
    # A worker stores its counts when it stops.
    platform.worker.stop()
    platform.worker.start()
    assert used(tenant)[0] == 3 + 2


def test_large_upload_is_one_request_under_a_rate(tenant):
    tenant.limit("--requests-per-second 1")
    tenant("PUT rooms/lab/files/a", bytes(8 << 20))
    assert [(day["requests"], day["refused"]) for day in tenant.operate("usage")][-1] == (2, 0)


@pytest.mark.parametrize("kind", ["schedules", "secrets"])
def test_schedules_and_secrets_fill_the_quota(tenant, kind):
    settings = {"queue": "jobs", "cron": "@yearly", "body": base64.b64encode(TEXT.encode()).decode()}
    method, body = ("PUT", {"text": TEXT}) if kind == "secrets" else ("POST", {"settings": settings})
    tenant("PUT rooms/lab/secrets/token", {"text": "old"})
    tenant.limit("--stored-bytes 90KB")
    assert [tenant.status(tenant.key, f"{method} rooms/lab/{kind}/{name}", body) for name in "abc"] == [200, 200, 429]
    assert int(tenant(f"GET {tenant.path}/roomSizes")["storedBytes"]) == pytest.approx(2 * SIZE, abs=1_000)
    tenant("PUT rooms/lab/secrets/token", {"text": "refreshed"})


def test_full_project_works_off_its_queue_but_does_not_grow(tenant):
    tenant(
        "POST rooms/lab/queues/jobs/items", {"items": [{"text": json.dumps({"id": 7, "cents": 1_200})}, {"text": TEXT}]}
    )
    small, large = tenant("POST rooms/lab/queues/jobs:receive", {"maxItems": 2})["deliveries"]
    tenant.limit("--stored-bytes 1")

    def commit(delivery, *writes):
        ack = {"ackDeliveries": {"parent": "queues/jobs", "deliveries": [delivery["id"]]}}
        return tenant.status(tenant.key, "POST rooms/lab:commit", {"writes": [ack, *writes]})

    email = {"sendItems": {"parent": "queues/emails", "items": [{"text": json.dumps({"order": 7})}]}}
    assert commit(small, {"addToEntry": {"name": "state/revenue", "delta": 1_200}}, email) == 200
    assert [commit(large, {"putEntry": {"name": "state/a", "text": text}}) for text in (TEXT * 2, TEXT[100:])] == [
        429,
        200,
    ]


def test_audit_explains_a_leaked_key(platform, tenant):
    tenant("PUT rooms/lab/secrets/password", {"text": "hunter2"})
    leaked = tenant(f"POST {tenant.path}/apiKeys", {})
    proxied = {"x_forwarded_for": "10.0.0.1, 203.0.113.9", "conclave_peer": "10.0.0.2"}
    assert tenant.status(leaked["key"], "GET rooms/lab/secrets/password", **proxied) == 200
    tenant(f"DELETE {leaked['apiKey']['name']}")
    for request in ["GET rooms/lab", "POST /models/openai/v1/responses"]:
        until("the revocation", lambda request=request: tenant.status(leaked["key"], request, **proxied) == 401)
    events = [event for event in tenant.operate("audit") if leaked["apiKey"]["name"].endswith(event["credential"])]
    found = [(event["method"], event["address"], event["forwarded_for"]) for event in events]
    assert found == [(method, "127.0.0.1", "203.0.113.9") for method in ("GetCaller", "GetRoom", "GetSecret")]
    assert leaked["apiKey"]["name"].split("/")[-1] in platform.sh("conclave audit --no-project")
