"""Turns the JSON that pydantic writes for a type into the JSON that it reads for the same type.

The two differ in aliases, computed fields and `Json` fields. The reader adapts, so that the stored form stays the one
that other languages and earlier releases know.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from pydantic_core import from_json, to_json

Schema = Mapping[str, Any]
Path = list[str | int]

_WRAPPED = ("schema", "json_schema", "strict_schema")
_PARTS = (*_WRAPPED, "items_schema", "values_schema", "definitions", "steps", "fields", "choices")


class Shape:
    """The facts of one of pydantic's core schemas."""

    def __init__(self, schema: Schema) -> None:
        nodes = list(_walk(schema))
        kinds = {node["type"] for node in nodes}
        self.has_json_fields = "json" in kinds
        self.has_early_validators = bool(kinds & {"function-before", "function-wrap"})
        self.classes = {node["cls"] for node in nodes if "cls" in node}
        self._root = schema
        self._definitions = {node["ref"]: node for node in nodes if "ref" in node}
        self._differs = self.has_json_fields or any(
            node.get("computed_fields") or any([written] not in paths for written, paths, _ in _fields(node))
            for node in nodes
        )

    def readable(self, data: bytes) -> bytes:
        try:
            return to_json(self._adapt(self._root, from_json(data))) if self._differs else data
        except ValueError:
            return data

    def _adapt(self, schema: Schema, value: Any) -> Any:
        schema = self._unwrap(schema)
        if schema["type"] == "json":
            return value if value is None or isinstance(value, str) else to_json(value).decode()
        if choices := _children(schema, "choices"):
            return self._adapt(max(choices, key=lambda choice: self._fit(choice, value)), value)
        if isinstance(value, list) and (items := _children(schema, "items_schema")):
            return [self._adapt(items[min(index, len(items) - 1)], item) for index, item in enumerate(value)]
        if isinstance(value, dict) and "values_schema" in schema:
            return {key: self._adapt(schema["values_schema"], item) for key, item in value.items()}
        return self._adapt_fields(schema, value) if isinstance(value, dict) else value

    def _adapt_fields(self, schema: Schema, value: dict[str, Any]) -> dict[str, Any]:
        found = [(written, paths, field) for written, paths, field in _fields(schema) if written in value]
        computed = {field.get("alias", field["property_name"]) for field in schema.get("computed_fields", ())}
        moved = computed | {written for written, _, _ in found}
        adapted = {key: item for key, item in value.items() if key not in moved}
        for written, paths, field in found:
            adapted = _placed(
                adapted, [written] if [written] in paths else paths[0], self._adapt(field, value[written])
            )
        return adapted

    def _unwrap(self, schema: Schema) -> Schema:
        while schema["type"] != "json":
            inner = next((schema[key] for key in _WRAPPED if key in schema), None)
            if not (inner := inner or self._definitions.get(schema.get("schema_ref"))):
                break
            schema = inner
        return schema

    def _fit(self, schema: Schema, value: Any) -> float:
        """Rates how likely a member of a union has written the value."""
        schema = self._unwrap(schema)
        if choices := _children(schema, "choices"):
            return max(self._fit(choice, value) for choice in choices)
        if isinstance(value, list) and value and (items := _children(schema, "items_schema")):
            return self._fit(items[0], value[0])
        if not isinstance(value, dict):
            return 0
        if value and "values_schema" in schema:
            return self._fit(schema["values_schema"], next(iter(value.values())))
        literals = {written: self._unwrap(field).get("expected") for written, _, field in _fields(schema)}
        if any(
            allowed and key in value and value[key] not in from_json(to_json(allowed))
            for key, allowed in literals.items()
        ):
            return -1
        return len(literals.keys() & value) / (len(literals.keys() | value) or 1)


def _fields(schema: Schema) -> Iterator[tuple[str, list[Path], Schema]]:
    """Yields the key under which each field is written, the paths at which it is read, and its schema."""
    fields = schema.get("fields", {}) if schema["type"] != "dataclass" else {}
    for name, field in fields.items() if isinstance(fields, dict) else ((field["name"], field) for field in fields):
        alias = field.get("validation_alias", name)
        paths: list[Path] = [[alias]] if isinstance(alias, str) else alias if isinstance(alias[0], list) else [alias]
        yield field.get("serialization_alias", name), paths, field["schema"]


def _placed(container: Any, path: Path, value: object) -> Any:
    """Puts a value at a path, unless there is one already."""
    if not path:
        return value if container is None else container
    step, *rest = path
    if container is None:
        container = {} if isinstance(step, str) else []
    if isinstance(container, dict):
        container[step] = _placed(container.get(step), rest, value)
    elif isinstance(container, list) and isinstance(step, int):
        container += [None] * (max(step + 1, -step) - len(container))
        container[step] = _placed(container[step], rest, value)
    return container


def _children(schema: Schema, key: str) -> list[Schema]:
    part = schema.get(key, [])
    if isinstance(part, dict):
        return list(part.values()) if key in ("fields", "choices") else [part]
    return [child[0] if isinstance(child, tuple) else child for child in part if not isinstance(child, str)]


def _walk(schema: Schema) -> Iterator[Schema]:
    yield schema
    for key in _PARTS:
        for child in _children(schema, key):
            yield from _walk(child)
