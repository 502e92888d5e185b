"""Checks that every released route of the HTTP API leads to its method, with the same mapping to request fields.

A route has the syntax of the option `(http)`; see docs/design/http.md.
"""

import json
import re
from collections.abc import Iterator
from pathlib import Path

from google.protobuf.descriptor import MethodDescriptor

from kit.api import PACKAGE, pool
from kit.mesh import Answer

from . import web

UNKNOWN_FIELD = "noSuchField"
UNROUTED = ("PATH_NOT_FOUND", "METHOD_NOT_ALLOWED")
# A valid name and a valid number, of which no resource exists.
ABSENT = "987654"
# These methods would succeed, so only the scenarios call them.
CREATING = ("CreateRoom", "CreateProject", "StartBackup")


def collect(source: Path) -> dict[str, str]:
    """Returns the route of each `Service/Method` that takes a single request."""
    routes = {}
    for file in sorted(source.glob("proto/conclave/v1/*.proto")):
        for service, text in re.findall(r"(?ms)^service (\w+) \{(.*?)^\}", file.read_text()):
            for method, options in re.findall(r"(?ms)^  rpc (\w+)\((?!stream )(.*?)^  \}", text):
                option = re.search(r'option \(http\) =\s*"(.+?)"', options)
                routes[f"{service}/{method}"] = option[1] if option else f"POST /v1/{service}/{method}"
    return routes


class Gateway:
    """Sends each distinct probe once."""

    def __init__(self, address: str, operator_key: str) -> None:
        self.address = address
        self.headers = {"Authorization": f"Bearer {operator_key}"}
        self.probes: dict[tuple[str, str, str], Answer] = {}

    def breaks(self, routes: dict[str, str]) -> Iterator[str]:
        for name, route in routes.items():
            method = pool().FindMethodByName(f"{PACKAGE}.{name.replace('/', '.')}")
            for template in dict.fromkeys([route, f"POST /v1/{name}"]):
                yield from (f"{template}: {problem}" for problem in self._mapping_breaks(template, method))
            if method.name not in CREATING:
                answer = self._send(route, {})
                if answer.status in (500, 501) or problem_of(answer).get("reason") in UNROUTED:
                    yield f"{route}: answered {answer.status} {answer.body}"
            verb, path = re.sub(r"[][]|\.\.\.", "", route).split()
            operation = self._send("GET /v1/openapi.json", {}).body["paths"].get(path, {}).get(verb.lower(), {})
            # A method that had no resource path may get one, which the document then shows.
            if operation.get("operationId") != method.name and path != f"/v1/{name}":
                yield f"{route}: is not {method.name} in the OpenAPI document"

    def _mapping_breaks(self, route: str, method: MethodDescriptor) -> Iterator[str]:
        """Sends requests that the gateway refuses while it reads them, so they have no effect."""
        request = method.input_type
        bound = path_fields(route, method)
        # The gateway reads the members in order, and accepts a second value for a field only if it is equal. So it
        # refuses the last member only if it knows all the others, and has taken the same values from the path.
        members = {name: None for field in request.fields for name in (field.name, field.json_name)}
        answer = self._send(route, members | bound | {UNKNOWN_FIELD: 1})
        if refused_field(answer) != UNKNOWN_FIELD or not re.search(rf"\b{request.name}\b", str(answer.body)):
            yield f"does not read a {request.name} as before: {answer.status} {answer.body}"
            return
        for field in bound:
            if refused_field(self._send(route, {field: "1", UNKNOWN_FIELD: 1})) != field:
                yield f"the path does not set {field}"

    def _send(self, route: str, members: dict[str, object]) -> Answer:
        verb, path = fill(route).split()
        body = json.dumps(members) if members else ""
        if (verb, path, body) not in self.probes:
            self.probes[verb, path, body] = web.request(self.address, verb, path, self.headers, body)
        return self.probes[verb, path, body]


def fill(template: str) -> str:
    """Gives each variable its own value, so that two which are swapped differ."""

    def value(variable: re.Match[str]) -> str:
        return f"{ABSENT}{len(variable[1])}" + ("/below" if variable[2] else "")

    return re.sub(r"\{(\w+)(\.\.\.)?\}", value, template).replace("[", "").replace("]", "")


def path_fields(route: str, method: MethodDescriptor) -> dict[str, str]:
    """Returns the request fields that the path sets, by their JSON names."""
    request = method.input_type
    variables = re.findall(r"\{(\w+)\}", route.rpartition("]")[2])
    fields = {request.fields_by_name[name].json_name: fill(f"{{{name}}}") for name in variables}
    if resource := re.search(r"\[.+\]", route):
        fields[request.fields_by_number[1].json_name] = fill(resource[0])
    return fields


def problem_of(answer: Answer) -> dict:
    return answer.body if answer.headers.get_content_type() == "application/problem+json" else {}


def refused_field(answer: Answer) -> str | None:
    return problem_of(answer).get("metadata", {}).get("field")
