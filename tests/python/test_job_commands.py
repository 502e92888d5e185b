"""The command line shows what a job waits for, and gives it its signal."""

import urllib.request

import pytest

JOB = "rooms/lab/jobs/refunds-1"


@pytest.fixture
def sh(platform, tenant):
    platform.sh.variables["CONCLAVE_TOKEN"] = tenant.key
    platform.sh("conclave room queue send lab refunds a --keep-result 1h; conclave room queue receive lab refunds")
    yield platform.sh
    platform.sh.variables["CONCLAVE_TOKEN"] = platform.cluster.token


def park(tenant):
    tenant(f"PATCH {JOB}", {"attempt": 1, "step": "quote", "result": {"text": "42", "contentType": "application/json"}})
    tenant(f"POST {JOB}:spawn", {"attempt": 1, "step": "look", "queue": "checks", "item": {}})
    tenant(f"POST {JOB}:wait", {"attempt": 1, "step": "ask\x1b[2J", "signal": "approval", "timeout": "3600s"})
    tenant(f"POST {JOB}:park", {"attempt": 1, "steps": ["ask\x1b[2J"]})


def test_parked_job_shows_its_waits_and_goes_on_after_a_signal(tenant, sh):
    park(tenant)
    job = sh.json("conclave room jobs get lab refunds-1")
    assert (job["state"], [wait["signal"] for wait in job["waits"]]) == ("parked", ["approval"])
    assert "signal approval until 2" in sh("conclave room jobs get lab refunds-1")
    assert sh.json("conclave room jobs get lab checks-1")["parent"] == "refunds-1"
    assert [job["state"] for job in sh.json("conclave room jobs list lab refunds")] == ["parked"]
    waits = [(wait["job"], wait["kind"], wait["child"]) for wait in sh.json("conclave room jobs waits lab")]
    assert waits == [("refunds-1", "signal", None), ("refunds-1", "child", "checks-1")]
    assert "\x1b" not in sh("conclave room jobs waits lab; conclave room jobs steps lab refunds-1")

    signal = "conclave room jobs signal lab refunds-1 approval --if-first"
    sh.refused(f"{signal} --json 1 --text a", "cannot be used with")
    sh.refused(f"{signal} --text no", "queues.signal", CONCLAVE_TOKEN=tenant.token("queues.receive"))
    signaller = sh(f"conclave token create --project {tenant.name} --name boss --scope queues.signal=refunds")
    sh(f"""{signal} --json '{{"ok": true}}'""", CONCLAVE_TOKEN=signaller)
    sh.refused(f"{signal} --text no", "has had a signal")
    steps = sh.json("conclave room jobs steps lab refunds-1")
    assert [(step["number"], step["state"], step["signaller"], step["value"]) for step in steps] == [
        (1, "complete", None, 42),
        (2, "complete", "boss", {"ok": True}),
        (None, "open", None, None),
    ]


def test_link_that_the_command_prints_wakes_the_job(tenant, sh):
    park(tenant)
    url = sh("conclave room jobs url lab refunds-1 approval --text yes --ttl 1h")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    for body, state in ((None, "parked"), (b"", "waiting")):
        with opener.open(url, body, timeout=30) as page:
            assert b"<dd>yes</dd>" in page.read()
        assert sh.json("conclave room jobs get lab refunds-1")["state"] == state


def test_spared_nack_uses_no_attempt(sh):
    sh("conclave room queue update lab refunds --max-attempts 1")
    sh("conclave room queue nack lab refunds 1.1 --spare --delay 0s")
    assert [item["attempt"] for item in sh.json("conclave room queue receive lab refunds")] == [2]
    sh("conclave room queue nack lab refunds 1.2")
    assert sh.json("conclave room jobs get lab refunds-1")["state"] == "failed"
