"""Reads a scenario, and records the answer to each step.

A scenario has one step on each line, and comments after `#` on lines of their own.

| syntax | meaning |
|---|---|
| `STEP => name=body.0.id` | keeps a part of the answer, for later steps to use as `${name}` |
| `STEP ~> TEXT` | repeats the step until the JSON of its answer contains the text |
"""

import json
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from kit.cluster import eventually

from .summary import Summary, summarize

WAIT_SECONDS = 60

Perform = Callable[[str], dict[str, Any]]


def play(file: Path, perform: Perform, variables: dict[str, str]) -> dict[str, Summary]:
    """Adds the kept values to `variables`, so that a later scenario can use them."""
    found = {}
    for line in file.read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        rest, _, kept = line.partition(" => ")
        title, _, awaited = rest.partition(" ~> ")
        if title in found:
            raise ValueError(f"{file.name} repeats the step {title}")
        step = re.sub(r"\$\{(\w+)\}", lambda name: variables[name[1]], title)
        answer = eventually(partial(attempt, perform, step, awaited), WAIT_SECONDS) or perform(step)
        found[title] = summarize(answer)
        for name, path in (pair.split("=") for pair in kept.split()):
            variables[name] = select(answer, path)
    return found


def attempt(perform: Perform, step: str, awaited: str) -> dict[str, Any] | None:
    answer = perform(step)
    return answer if awaited in json.dumps(answer) else None


def select(value: Any, path: str) -> str:
    """Returns `missing` for an absent part, so that the scenario goes on and the comparison reports the step."""
    try:
        for key in path.split("."):
            value = value[int(key)] if isinstance(value, list) else value[key]
    except (LookupError, TypeError, ValueError):
        return "missing"
    return str(value)
