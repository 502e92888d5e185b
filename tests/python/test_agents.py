"""Deployed agents keep their room awake while they work, and are watched while they run."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Platform, Tenant, in_full_form, until


@pytest.fixture
def tenant(cluster):
    cluster.sh.variables["CONCLAVE_WORKER_RUN_QUIET"] = "3s"
    return Tenant(Platform(cluster))


def active(tenant, room="lab"):
    return [run["id"] for run in tenant(f"GET rooms/{room}/runs?active=true")["runs"]]


def test_job_in_hand_and_model_call_keep_a_run_active(tenant):
    outside, tokens = tenant.platform.outside, {}
    tenant("POST rooms/asking")
    tenant("POST rooms/idle")
    for room in ["lab", "asking"]:
        tokens[room] = tenant.deploy(f"rooms/{room}", room)
    worker = tenant.join(tokens["lab"])
    worker.call("queues", "send", name="jobs", message={"n": 1})
    assert worker.call("queues", "receive", name="jobs")["json"] == {"n": 1}
    outside.gates["/responses"] = threading.Event()
    with ThreadPoolExecutor() as threads:
        answer = threads.submit(tenant.status, tokens["asking"], "POST /models/openai/v1/responses", {"model": "m"})
        runs = {room: [tenant(f"POST rooms/{room}/runs", {})["run"]["id"]] for room in tokens}
        for _ in range(2):
            tenant("POST rooms/idle/runs", {})
            until("a later run to end", lambda: not active(tenant, "idle"))
        found = {room: active(tenant, room) for room in tokens}
        outside.gates["/responses"].set()
        assert (found, answer.result()) == (runs, 200)
    worker.call("queues", "receive", name="jobs", wait=False)
    until("both rooms to rest", lambda: not active(tenant) and not active(tenant, "asking"))


if in_full_form("the half minute after which a service counts as dead"):

    def test_absent_identity_is_called_again_and_a_silent_service_is_restarted(tenant):
        outside, person = tenant.platform.outside, tenant.join(tenant.token())
        tenant.deploy()
        [calls] = outside.bodies.values()
        spec = {"metadata": {"name": "site"}, "external": {"url": outside.url}, "ports": [{"liveness": "/alive"}]}
        tenant("POST rooms/lab/services", {"source": {"text": json.dumps(spec)}})
        tenant("POST rooms/lab/services/site:wake", {})
        outside.gates["/alive"] = threading.Event()
        until("a second call", lambda: person.call("queues", "list") and len(calls) > 1)
        site = "GET rooms/lab/services/site"
        until("a restart", lambda: person.call("queues", "list") and tenant(site)["service"]["status"]["restartCount"])
