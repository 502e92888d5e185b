"""Checks a gateway's HTTP API with requests that schemathesis generates from its OpenAPI document.

The suite `http_api` runs this on a cluster of its own.
The first two arguments are the numbers of valid and of invalid requests per operation.
With n as the third, only every nth operation gets invalid requests, which are slow to generate.
Every run generates the same requests.
"""

import gc
import os
import sys
from collections import Counter

import requests
import schemathesis
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis.errors import Unsatisfiable
from schemathesis.checks import not_a_server_error
from schemathesis.errors import FailureGroup
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_schema_conformance,
    status_code_conformance,
)

ADDRESS = os.environ["CONCLAVE_ADDRESS"]
VALID_EXAMPLES, INVALID_EXAMPLES, INVALID_STRIDE = map(int, sys.argv[1:])
CHECKS = [not_a_server_error, status_code_conformance, content_type_conformance, response_schema_conformance]
# The names of existing resources. With generated names alone, hardly any request would get past a 404.
NAMES = {"project": "default", "queue": "jobs", "path": "notes", "key": "count", "secret": "password", "item": "1"}
NAMES |= {"database": "shop", "table": "orders", "memory": "facts", "schedule": "yearly", "webhook": "github"}
NAMES |= {"job": "prompts-1", "service": "clerk"}
OPERATOR_PATHS = ("/v1/projects", "/v1/cluster", "/v1/hosts", "/v1/backup")
CONTENT = [
    ("POST", "", {"metadata": {"team": "a"}}),
    ("PUT", "/state/count", {"json": 1, "ttl": "3600s", "headers": {"a": "b"}}),
    ("PUT", "/secrets/password", {"value": "/wA="}),
    ("POST", "/queues/jobs/items", {"items": [{"text": "a"}, {"json": [1]}]}),
    ("POST", "/queues/prompts/items", {"items": [{"text": "a", "keepResult": "3600s"}]}),
    ("POST", "/streams/notes", {"text": "a"}),
    ("POST", "/messages", {"message": {"type": "chat", "text": "hello"}}),
    ("POST", "/documents/notes:edit", {"root": "text", "edits": [{"insert": "hello"}]}),
    ("POST", "/documents/notes:versions", {"label": "first"}),
    ("PUT", "/files/report.json", {"a": 1}),
    ("POST", "/participants", {}),
    ("POST", "/keys", {"participant": "bob", "scopes": ["messaging.read"]}),
]
SERVICE = "{metadata: {name: clerk}, external: {url: https://clerk.invalid}}"
# Resources that are slow to create, so a room gets one only for an operation on its kind.
SLOW_CONTENT = {
    "{database}": ("PUT", "/databases/shop", {}),
    "{table}": ("PUT", "/tables/orders", {"columns": [{"name": "id", "dataType": "Int64"}]}),
    "{memory}": ("PUT", "/memories/facts", {}),
    "{webhook}": ("POST", "/incomingWebhooks/github", {"settings": {"queue": "jobs", "sender": "SENDER_GITHUB"}}),
    "{schedule}": ("POST", "/schedules/yearly", {"settings": {"queue": "jobs", "cron": "0 0 1 1 *"}}),
    "{service}": ("POST", "/services", {"source": {"text": SERVICE}}),
}

session = requests.Session()
statuses = Counter()
succeeded = set()
failures = {}


def authorization(variable):
    return {"Authorization": f"Bearer {os.environ[variable]}"}


def create_room(room, more_content):
    for method, path, body in [*CONTENT, *more_content]:
        url = f"{ADDRESS}/v1/rooms/{room}{path}"
        response = session.request(method, url, json=body, headers=authorization("CONCLAVE_TOKEN"))
        assert response.ok, response.text


def close_objects(schema):
    """Makes undocumented members of an answer an error. The document allows them, for the sake of later versions."""
    for component in schema["components"]["schemas"].values():
        component["additionalProperties"] = False
    for operation in (operation for path in schema["paths"].values() for operation in path.values()):
        if stream := operation["responses"]["200"]["content"].get("text/event-stream"):
            data = stream["schema"]["properties"]["data"]
            data["contentSchema"] = {"anyOf": [data["contentSchema"], {"$ref": "#/components/schemas/Problem"}]}
    return schema


def confine(case):
    """Keeps a request from waiting, and from naming another server."""
    if "text/event-stream" in case.operation.definition.raw["responses"]["200"]["content"]:
        case.query["until"] = "live"
    for fields in (case.query, case.body):
        if isinstance(fields, dict):
            if "wait" in fields:
                fields["wait"] = "0.01s"
            if isinstance(fields.get("identityProvider"), dict):
                fields["identityProvider"].update(issuer=ADDRESS, jwksUri=ADDRESS)


def send(case):
    confine(case)
    credential = "OPERATOR_KEY" if case.path.startswith(OPERATOR_PATHS) else "CONCLAVE_TOKEN"
    response = case.call(base_url=ADDRESS, session=session, headers=authorization(credential), timeout=60)
    try:
        case.validate_response(response, checks=CHECKS)
    except FailureGroup as failure:
        failures.setdefault(case.operation.label, failure.message)
    statuses[response.status_code] += 1
    if response.status_code == 200:
        succeeded.add(case.operation.label)


def check(operation, mode, room):
    @settings(
        max_examples=VALID_EXAMPLES if mode == schemathesis.GenerationMode.POSITIVE else INVALID_EXAMPLES,
        derandomize=True,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(operation.as_strategy(generation_mode=mode))
    def run(case):
        send(case)
        if case.path_parameters:
            names = NAMES | {"room": room} | ({"path": "report.json"} if "/files/" in operation.path else {})
            case.path_parameters = {name: names.get(name, value) for name, value in case.path_parameters.items()}
            send(case)

    try:
        run()
    except Unsatisfiable:
        # An operation that accepts any text and any bytes has no invalid request.
        assert mode == schemathesis.GenerationMode.NEGATIVE, f"no valid request for {operation.label}"
        print(f"no invalid request for {operation.label}")


def main():
    # Generating requests allocates many objects that live long, so frequent collections find little.
    gc.set_threshold(100_000)
    schema = schemathesis.openapi.from_dict(close_objects(session.get(f"{ADDRESS}/v1/openapi.json").json()))
    schema.validate()
    schema.config.generation.update(with_security_parameters=False)
    operations = [result.ok() for result in schema.get_all_operations()]
    create_room("shared", SLOW_CONTENT.values())
    for number, operation in enumerate(operations):
        room = "shared"
        if operation.method.upper() == "DELETE" or operation.path.endswith((":purge", ":rename", "{path}:move")):
            needed = [content for kind, content in SLOW_CONTENT.items() if kind in operation.path]
            create_room(room := f"room-{number}", needed)
        check(operation, schemathesis.GenerationMode.POSITIVE, room)
        if number % INVALID_STRIDE == 0:
            check(operation, schemathesis.GenerationMode.NEGATIVE, room)
    print(f"{len(operations)} operations, {len(succeeded)} with a success; statuses: {dict(sorted(statuses.items()))}")
    assert not failures, "\n".join(failures.values())
    assert len(succeeded) > len(operations) / 2, "too few requests succeed to check the schemas of the answers"


if __name__ == "__main__":
    main()
