"""Readings: requests that change no data, each with the answer that the release gave.

An archive's readings are stored with it, so the writers can change for a later release.
"""

import base64
import dataclasses
import json
from collections.abc import Sequence
from typing import Any

from ..api import Refused
from ..expect import differences
from ..observe import body
from .client import Client, Json

# Longer texts are stored as their checksums.
LONGEST_TEXT = 2000


@dataclasses.dataclass
class Reading:
    # The kind of data. The report has one line for each.
    kind: str
    # A method of `Client`, its first argument, and its other arguments.
    way: str
    target: str
    arguments: Json
    # Fields that are not compared, at any depth.
    ignored: Sequence[str] = ()
    # The field that identifies the entries of a list that may grow.
    identifier: str = ""
    # True if numbers may grow.
    has_counters: bool = False
    # True if time alone changes the answer after some minutes.
    is_transient: bool = False
    # Fields that an import of the room changes. None if an import leaves this data out.
    changed_by_import: Sequence[str] | None = None
    answer: Any = None

    def ignoring(self, *fields: str) -> "Reading":
        self.ignored = fields
        return self

    def growing(self, identifier: str, counters: bool = False) -> "Reading":
        self.identifier = identifier
        self.has_counters = counters
        return self

    def transient(self) -> "Reading":
        self.is_transient = True
        return self

    def imported(self, *changed: str) -> "Reading":
        self.changed_by_import = changed
        return self

    def ask(self, client: Client) -> Any:
        answer = getattr(client, self.way)(self.target, **self.arguments)
        if self.way == "rpc":
            # Jobs and timers advance the room's revision, and the form of a page token is no promise.
            answer = {key: value for key, value in answer.items() if key not in ("revision", "next_page_token")}
        if self.identifier:
            (entries,) = answer.values()
            answer = {entry[self.identifier]: entry for entry in entries}
        if self.has_counters:
            answer = {key: numbers_of(entry) for key, entry in answer.items()}
        return without(readable(answer), self.ignored)

    def record(self, client: Client) -> Json:
        """Asks the release, and returns the reading as `expected.json` holds it."""
        self.answer = self.ask(client)
        if self.has_counters:
            for entry in self.answer.values():
                entry.update({name: {"at_least": count} for name, count in entry.items()})
        defaults = {field.name: field.default for field in dataclasses.fields(self)}
        return {name: value for name, value in vars(self).items() if value != defaults[name]}

    def compare(self, client: Client, after_import: bool = False) -> list[str]:
        title = f"{self.target:.60} {self.arguments.get('name', self.arguments.get('parent', ''))}"
        expected = without(self.answer, self.changed_by_import) if after_import else self.answer
        try:
            return differences(expected, self.ask(client), path=title)
        except (Refused, ValueError) as error:
            return [f"{title}: {error}"]


class Recorder(Client):
    """Writes one kind of data, and collects the readings to take once all kinds are written."""

    def __init__(self, client: Client, kind: str, operator_key: str, outside_url: str) -> None:
        super().__init__(client.cluster, client.key)
        self.kind = kind
        self.operator_key = operator_key
        self.outside_url = outside_url
        self.readings: list[Reading] = []

    def read(self, target: str, way: str = "rpc", **arguments: Any) -> Reading:
        self.readings.append(Reading(self.kind, way, target, arguments))
        return self.readings[-1]


def numbers_of(entry: Json) -> dict[str, int]:
    return {name: int(value) for name, value in entry.items() if value.isdigit()}


def readable(value: Any, field: str = "") -> Any:
    """Parses the JSON that an answer holds as text or bytes, and shortens long texts."""
    if isinstance(value, dict) and value.get("format") == "jsonl":
        return [readable(json.loads(line)) for line in base64.b64decode(value["data"]).splitlines()]
    if isinstance(value, dict):
        return {key: readable(inner, key) for key, inner in value.items()}
    if isinstance(value, list):
        return [readable(inner, field) for inner in value]
    if isinstance(value, str) and field.endswith(("json", "spec")) and value.startswith(("{", "[")):
        return readable(json.loads(value))
    if isinstance(value, str) and len(value) > LONGEST_TEXT:
        return body(value.encode())
    return value


def without(value: Any, fields: Sequence[str]) -> Any:
    if isinstance(value, dict):
        return {key: without(inner, fields) for key, inner in value.items() if key not in fields}
    if isinstance(value, list):
        return [without(inner, fields) for inner in value]
    return value
