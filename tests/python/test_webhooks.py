"""No event is lost in a pause or a refusal, in either direction, and real senders are accepted."""

import base64
import gzip
import hmac
import json
import time

from harness import until

import conclave.blocking

OUT, IN = "rooms/-/webhooks/out", "rooms/lab/incomingWebhooks/in"
SECRETS = ["whsec_" + letter * 32 for letter in "AB"]


def signature(secret, event, seconds, body):
    signed = hmac.digest(base64.b64decode(secret[6:]), f"{event}.{seconds}.{body}".encode(), "sha256")
    return "v1," + base64.b64encode(signed).decode()


def outgoing(tenant, **more):
    settings = {"url": f"{tenant.platform.outside.url}/{tenant.name}", "events": ["file.written"]}
    tenant(f"POST {OUT}", {"settings": settings, **more})
    return tenant.platform.outside.bodies.setdefault(f"/{tenant.name}", [])


def incoming(tenant, sender):
    created = tenant(f"POST {IN}", {"settings": {"queue": "jobs", "sender": f"SENDER_{sender}"}, "secret": SECRETS[0]})
    return "POST " + created["incomingWebhook"]["path"]


def listed(tenant, path, count):
    return until(path, lambda: len(found := tenant(f"GET {path}")[path.split("/")[-1]]) == count and found)


def test_events_of_a_pause_are_recovered_and_the_owner_learns_of_the_pause(platform, tenant):
    received = outgoing(tenant)
    platform.outside.answer = lambda _: (410, {})
    tenant("PUT rooms/lab/files/first", b"")
    listed(tenant, f"{OUT}/deliveries", 1)
    assert "410" in tenant.run("webhooks get out")["pause_reason"]
    until("the audit", lambda: "PauseWebhook" in str(tenant.operate("audit")))
    assert "webhook was paused" in platform.worker.log()
    for number in range(25):
        tenant(f"PUT rooms/lab/files/{number}", b"")
    since = listed(tenant, f"{OUT}/deliveries", 26)[-2]["event"]["time"]
    assert b"resume it first" in tenant.fetch(tenant.key, f"POST {OUT}:recover", {})[1]

    platform.outside.answer = lambda _: (200, {})
    assert tenant.run("webhooks resume out")["pause_reason"] is None
    assert [tenant.run(f"webhooks recover out {flags}")["redelivered"] for flags in (f"--since {since}", "", "")] == [
        25,
        1,
        0,
    ]
    until("all events", lambda: len(received) == 27)
    assert len(set(received)) == 26


def test_both_secrets_sign_during_a_change_and_the_authorization_stays_with_its_url(platform, tenant):
    received = outgoing(tenant, secret=SECRETS[0], authorization="Bearer sesame")
    platform.sh(f"echo {SECRETS[1]} > secret")
    for flags, secrets, authorization in [
        ("--secret-overlap 1h", SECRETS[::-1], "Bearer sesame"),
        ("--no-authorization", SECRETS[1:], None),
    ]:
        assert tenant.status(tenant.key, f"PATCH {OUT}", {"settings": {"url": platform.outside.url}}) == 400
        tenant.run(f"webhooks update out --secret-file secret {flags}")
        tenant("PUT rooms/lab/files/a", b"")
        body, headers = until("the event", lambda: received).pop(), platform.outside.headers[f"/{tenant.name}"]
        expected = [signature(secret, headers["webhook-id"], headers["webhook-timestamp"], body) for secret in secrets]
        assert (headers["webhook-signature"].split(), headers.get("authorization")) == (expected, authorization)
    tenant.run(f"webhooks update out --url {platform.outside.url}/sesame")
    events = tenant.operate("audit")
    assert events[0]["detail"] == f"url={platform.outside.url}"
    assert "sesame" not in str(events)


def test_refused_request_is_logged_and_replayed_whole(platform, tenant):
    post, body = incoming(tenant, "GITHUB"), json.dumps(list(range(400_000))).encode()
    proof = {"x_hub_signature_256": "sha256=" + hmac.new(SECRETS[0].encode(), body, "sha256").hexdigest()}
    tenant.run("webhooks incoming pause lab in")
    assert [tenant.status("", post, body, x_github_delivery="7", **more) for more in ({}, proof)] == [401, 503]
    paused, forged = tenant.run("webhooks incoming arrivals lab in")
    assert [paused["status"], paused["size_bytes"], forged["status"]] == [503, len(body), 401]
    assert (
        platform.sh(f"conclave webhooks incoming body lab in {paused['id']}", CONCLAVE_TOKEN=tenant.key)
        == body.decode()
    )
    assert tenant.status(tenant.key, f"POST {IN}/arrivals/{forged['id']}:replay", {}) == 400
    assert tenant.status(tenant.token("manage=webhooks", "queues.send"), f"GET {IN}/arrivals/{paused['id']}") == 403

    tenant.run("webhooks incoming resume lab in")
    tenant.run(f"webhooks incoming replay lab in {paused['id']}")
    assert [tenant.status("", post, body, x_github_delivery=event, **proof) for event in "78"] == [200, 200]
    files = [
        tenant.fetch(tenant.key, f"GET rooms/lab/files/{json.loads(item['body'])['file']}")[1] for item in tenant.take()
    ]
    assert files == [body, body]
    assert [arrival["duplicate"] for arrival in listed(tenant, f"{IN}/arrivals", 4)] == [False, True, False, False]


def test_large_body_reaches_a_worker_and_its_file_goes_with_the_item(platform, tenant):
    post, body = incoming(tenant, "BEARER"), {"commits": ["x" * 1_000] * 300}
    assert [tenant.status(SECRETS[0], post, body) for _ in range(2)] == [200, 200]
    with conclave.blocking.connect(platform.cluster.address, tenant.key) as client:
        room, seen = client.room("lab"), []
        room.queue("jobs").work(lambda job, _: seen.append(job.data), limit=1)
        assert (seen, len(list(room.files.list()))) == ([body], 1)
        tenant("POST rooms/lab/queues/jobs:purge", {})
        until("the purged item's file is gone", lambda: not list(room.files.list()))


def test_svix_is_accepted(tenant):
    now = str(int(time.time()))
    headers = {"svix_id": "m", "svix_timestamp": now, "svix_signature": signature(SECRETS[0], "m", now, "{}")}
    assert tenant.status("", incoming(tenant, "STANDARD"), {}, **headers) == 200
    assert [item["headers"]["webhook-id"] for item in tenant.take()] == ["m"]


def test_slack_checks_the_certificate_without_a_signature_and_sends_no_item(tenant):
    post = incoming(tenant, "SLACK")
    assert [tenant.status("", post, body) for body in (b"token=x&ssl_check=1", b"text=ssl_check=1")] == [200, 401]
    assert tenant.take() == []


def test_meta_gets_its_challenge_back_and_only_a_signed_event_becomes_an_item(tenant):
    post, body = incoming(tenant, "META"), b'{"object": "page"}'
    handshake = post.replace("POST", "GET") + "?hub.mode=subscribe&hub.verify_token=any&hub.challenge=1158"
    assert tenant.fetch("", handshake)[:2] == (200, b"1158")
    signed = "sha256=" + hmac.digest(SECRETS[0].encode(), body, "sha256").hex()
    assert [tenant.status("", post, body, x_hub_signature_256=value) for value in ("sha256=00", signed)] == [401, 200]
    assert len(tenant.take()) == 1


def test_microsoft_graph_gets_its_token_back_and_its_item_lacks_the_secret(tenant):
    post = incoming(tenant, "MICROSOFT_GRAPH")
    assert tenant.fetch("", f"{post}?validationToken=Validation%3A+%3Cb%3E", b"")[:2] == (200, b"Validation: <b>")
    assert tenant.status("", post.replace("POST", "GET")) == 405
    bodies = [{"value": [{"clientState": state, "resource": "me"}]} for state in ("other", SECRETS[0])]
    assert [tenant.status("", post, body) for body in bodies] == [401, 200]
    [item] = tenant("POST rooms/lab/queues/jobs:receive", {"maxItems": 3})["deliveries"]
    assert json.loads(base64.b64decode(item["body"])) == {"value": [{"resource": "me"}]}


def test_item_keeps_the_type_of_its_event_and_no_credential(tenant):
    post = f"{incoming(tenant, 'BEARER')}?token={SECRETS[0]}&kind=a+b"
    headers = {"x_event_key": "repo:push", "x_api_key": "a", "cookie": "a", "x_uri": post, "webhook_file": "salaries"}
    assert tenant.status("", post, {}, **headers) == 200
    assert tenant.take()[0]["headers"] == {"webhook": "in", "webhook-query": "kind=a+b", "x-event-key": "repo:push"}


def test_compressed_json_with_a_byte_order_mark_arrives_plain(tenant):
    url, packed = incoming(tenant, "BEARER"), gzip.compress('{"a": 1}'.encode("utf-8-sig"))
    bodies = [packed, packed[:-9], gzip.compress(bytes(26 << 20))]
    assert [tenant.status(SECRETS[0], url, body, content_encoding="gzip") for body in bodies] == [200, 400, 413]
    [item] = tenant("POST rooms/lab/queues/jobs:receive", {"maxItems": 3})["deliveries"]
    assert base64.b64decode(item["body"]) == b'{"a": 1}'
