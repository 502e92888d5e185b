"""The model proxy bills, limits and separates projects, and passes on every good answer."""

import http.client
import json
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from harness import Tenant, until

CHAT, RESPONSES = "/models/openai/v1/chat/completions", "/models/openai/v1/responses"
PROMPT = {"model": "small", "max_tokens": 200, "messages": [{"role": "user", "content": "abc " * 1_000}]}
USAGE = {"choices": [], "usage": {"prompt_tokens": 1_000, "completion_tokens": 200}}
WORD = {"choices": [{"delta": {"content": "word"}}]}
STOP = {"choices": [{"delta": {}, "finish_reason": "stop"}]}


@pytest.fixture
def provider(platform):
    platform.outside.bodies.clear()
    platform.outside.gates.clear()
    platform.outside.answer = lambda _: (200, USAGE)
    return platform.outside


def ask(tenant, gateway=None, **more):
    connection = http.client.HTTPConnection((gateway or tenant.platform.gateway).address, timeout=60)
    connection.request("POST", CHAT, json.dumps(PROMPT | more), {"x-api-key": tenant.key, "connection": "close"})
    return connection


def billed(tenant, requests=1):
    def read():
        rows = tenant.operate("model-usage")
        sums = [sum(row[name] for row in rows) for name in ("requests", "estimated", "input_tokens", "output_tokens")]
        return sums[0] == requests and sums[1:]

    return until("the usage", read)


def test_client_that_leaves_is_billed_by_the_report_or_by_an_estimate(platform, provider):
    for reports, expected in [(True, [0, 1_000, 200]), (False, [1, 1_011, 150])]:
        tenant, left = Tenant(platform), Event()
        provider.answer = lambda _, left=left: (200, [WORD] * 150 + [STOP, left, USAGE, "[DONE]"])
        with ask(tenant, stream=True).getresponse() as stream:
            next(line for line in stream if b"stop" in line)
        if reports:
            left.set()
        assert billed(tenant) == pytest.approx(expected, rel=0.01)


def test_client_that_gives_up_before_the_answer_is_billed(tenant, provider):
    provider.gates["/chat/completions"] = left = Event()
    connection = ask(tenant)
    until("the request", lambda: provider.bodies)
    connection.close()
    tenant("GET rooms/lab")
    left.set()
    assert billed(tenant) == [0, 1_000, 200]


def test_budget_holds_for_calls_that_begin_together_at_two_gateways(platform, tenant, provider):
    tenant.limit("--model-tokens-per-month 5000")
    provider.gates["/chat/completions"] = gate = Event()
    with ThreadPoolExecutor(24) as pool:
        calls = [
            pool.submit(gateway.fetch, CHAT, tenant.key, "POST", PROMPT)
            for gateway in platform.cluster.gateways[:2] * 12
        ]
        until(
            "all decisions",
            lambda: sum(call.done() for call in calls) + len(provider.bodies.get("/chat/completions", [])) == 24,
        )
        gate.set()
    assert sorted(call.result()[0] for call in calls) == [200] * 5 + [429] * 19
    assert billed(tenant, 5) == [0, 5_000, 1_000]
    assert b"model_tokens_per_month = 5000 of the project" in tenant.fetch(tenant.key, f"POST {CHAT}", PROMPT)[1]
    assert Tenant(platform)(f"POST {CHAT}", PROMPT) == USAGE


def test_each_participant_has_its_budget_and_its_rows_and_refusals_cost_nothing(tenant, provider):
    ada, bob = (tenant.token("models", name=name) for name in ("ada", "bob"))
    tenant(f"POST {CHAT}", PROMPT, ada)
    billed(tenant)
    tenant.limit("--participant '*' --model-tokens-per-day 2000")
    assert [tenant.status(ada, f"POST {CHAT}", PROMPT) for _ in range(2)] == [200, 429]
    provider.answer = lambda body: (400, {}) if "wrong" in body else (200, USAGE)
    assert [tenant.status(bob, f"POST {CHAT}", PROMPT | {"wrong": 1}) for _ in range(3)] == [400] * 3
    assert [tenant.status(bob, f"POST {CHAT}", PROMPT | {"max_tokens": 64_000}) for _ in range(3)] == [200, 200, 429]
    assert [tenant.status(key, f"POST {CHAT}", PROMPT, conclave_room="other") for key in (tenant.key, bob)] == [
        200,
        403,
    ]
    billed(tenant, 5)
    for by, expected in [("room", {"lab": 4_000, "other": 1_000}), ("participant", {"ada": 2_000, "bob": 2_000})]:
        assert {
            row[by]: row["input_tokens"] for row in tenant.operate(f"model-usage --by {by}")
        }.items() >= expected.items()
    assert tenant.status(Tenant(tenant.platform).key, f"GET {tenant.path}/modelUsage") == 403


def test_token_for_several_rooms_must_name_an_existing_one_under_a_room_budget(tenant, provider):
    def statuses(credential, *rooms):
        headers = [{"conclave_room": room} if room else {} for room in rooms]
        return [tenant.status(credential, f"POST {CHAT}", PROMPT, **header) for header in headers]

    token, elsewhere = (tenant.token("models", room=pattern) for pattern in ("la*", "shop*"))
    tenant("POST rooms/lake")
    tenant.limit("--room lab --model-tokens-per-day 1000")
    assert statuses(token, "", "lax", "lab", "lab", "lake") == [403, 403, 200, 429, 200]
    assert b"conclave-room" in tenant.fetch(token, f"POST {CHAT}", PROMPT)[1]
    assert statuses(elsewhere, "", "shop") == [200, 200]
    tenant.limit("--room '*' --model-tokens-per-month 9000")
    assert statuses(elsewhere, "", "shop") == [403, 403]
    narrow = tenant.platform.sh(f"conclave keys create --project {tenant.name} --scope models --room 'la*'")
    assert statuses(narrow, "", "lake") == [403, 200]
    assert statuses(tenant.key, "") == [200]


def test_scope_bounds_every_named_model_and_an_id_stays_in_its_project(platform, tenant, provider):
    token = tenant.token("models=anthropic/small")
    for more in [{"tools": [{"model": "large"}]}, {"fallbacks": [{"model": "large"}]}, {"fallbacks": "default"}]:
        assert tenant.status(token, "POST /models/anthropic/v1/messages", PROMPT | more) == 403
    assert not provider.bodies
    assert {event["participant"] for event in tenant.operate("audit --kind refusal")} == {"ada"}

    provider.answer = lambda _: (
        200,
        {"object": "response", "id": "resp_1", "output": [{"id": "ci_1", "container_id": "cntr_1"}]},
    )
    tenant(f"POST {RESPONSES}", {"model": "small"})
    other = Tenant(platform)
    for more in [{"previous_response_id": "resp_1"}, {"input": [{"id": "ci_1"}]}, {"tools": [{"container": "cntr_1"}]}]:
        assert [one.status(one.key, f"POST {RESPONSES}", PROMPT | more) for one in (tenant, other)] == [200, 403]
    assert other.status(other.key, f"POST {RESPONSES}", PROMPT | {"previous_response_id": "resp_of_nobody"}) == 403


def test_strict_server_streams_and_may_end_without_done(tenant, provider):
    provider.answer = lambda body: (
        (422, {"extra": "stream_options"}) if "stream_options" in body else (200, [WORD, STOP])
    )
    assert (
        ask(tenant, stream=True).getresponse().read().decode()
        == f"data: {json.dumps(WORD)}\n\ndata: {json.dumps(STOP)}\n\n"
    )
    assert billed(tenant)[0] == 1


def test_streams_count_as_connections(tenant, provider):
    tenant.limit("--connections 2")
    gate = Event()
    provider.answer = lambda _: (200, [WORD, gate, "[DONE]"])
    streams = [ask(tenant, stream=True).getresponse() for _ in range(3)]
    gate.set()
    assert [stream.status for stream in streams] == [200, 200, 429]


@pytest.mark.parametrize(("drain", "last", "estimated"), [("1m", b"[DONE]", 0), ("0s", b"the gateway stops", 1)])
def test_stopping_gateway_finishes_and_bills_its_answers(platform, tenant, provider, drain, last, estimated):
    gateway, gate = platform.cluster.add_gateway(f"--model-drain {drain}"), Event()
    provider.answer = lambda _: (200, [WORD, gate, STOP, USAGE, "[DONE]"])
    stream = ask(tenant, gateway, stream=True).getresponse()
    gateway.process.terminate()
    until("the closed port", lambda: gateway.fetch("/")[0] == 0)
    if not estimated:
        gate.set()
    assert last in stream.read()
    assert gateway.process.wait(30) == 0
    assert billed(tenant)[0] == estimated
