"""Reduces an answer to the keys and values that every run repeats, in the form that `json_output.breaks` compares."""

import re
from typing import Any

from .. import json_output

Summary = dict[str, list[Any]]

# Keys whose texts are random, may grow, or are written for people. Only their type is compared.
FREE_TEXTS = re.compile(r"detail|title|message|rule|allow|next|etag|secret|signature|credential|model|.*[Tt]oken")
RANDOM_PARTS = {
    r"(?<=signature=)[^&]+": "<signature>",
    r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b": "<uuid>",
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?": "<date>T<time>",
    r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d": "<date> <time>",
    r"\d{4}-\d\d-\d\d": "<date>",
    r"(?<![0-9A-Za-z])[0-9a-f]{14,}(?![0-9A-Za-z])": "<hex>",
    r"^\d{8}-\d{6}-\d+$": "<backup>",
    r"^[\d.]+s$": "<seconds>",
    r"^ws://127\.0\.0\.1:\d+": "<socket>",
    r"^key-[0-9a-f]{8}$": "key-<id>",
    r"^ck_.+": "<key>",
    r"^\d+$": "<digits>",
}
EXACT = ("status", "refused")


def summarize(answer: dict[str, Any]) -> Summary:
    exact = {key: answer[key] for key in EXACT if key in answer}
    return json_output.keys(without_random_parts("", answer) | exact, texts=())


def without_random_parts(key: str, value: Any) -> Any:
    if isinstance(value, dict):
        if "structuredContent" in value:
            # An MCP result repeats its content as one text, which every added field would change.
            value = value | {"content": []}
        # The mark keeps an object apart from a list of objects.
        return {
            f"{name}[]" if isinstance(inner, list) else name: without_random_parts(name, inner)
            for name, inner in value.items()
        }
    if isinstance(value, list):
        return [without_random_parts(key, element) for element in value]
    if not isinstance(value, str):
        return value
    if FREE_TEXTS.fullmatch(key):
        return "a text"
    for pattern, name in RANDOM_PARTS.items():
        value = re.sub(pattern, name, value)
    return value
