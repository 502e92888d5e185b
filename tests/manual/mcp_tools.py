"""Checks that docs/mcp.md ends with the tools that a gateway lists. With --rewrite, updates the page instead.

Needs CONCLAVE_MESH_ADDRESS, and an account's key in CONCLAVE_MESH_KEY.
"""

import argparse
import difflib
import json
import os
import sys
import urllib.request
from pathlib import Path
from typing import NotRequired, TypedDict

PAGE = Path(__file__).absolute().parents[2] / "docs/mcp.md"
MARKER = "<!-- tests/manual/mcp_tools.py generates the rest of this page from the answer to tools/list. -->\n"


class Property(TypedDict):
    type: str
    description: NotRequired[str]
    enum: NotRequired[list[str]]
    minimum: NotRequired[int]
    maximum: NotRequired[int]
    maxLength: NotRequired[int]


class Schema(TypedDict):
    properties: dict[str, Property]
    required: list[str]


class Tool(TypedDict):
    name: str
    description: str
    inputSchema: Schema
    outputSchema: Schema


def list_tools() -> list[Tool]:
    request = urllib.request.Request(
        f"{os.environ['CONCLAVE_MESH_ADDRESS']}/mcp",
        json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/list"}).encode(),
        {"Authorization": f"Bearer {os.environ['CONCLAVE_MESH_KEY']}", "Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request) as answer:
        tools: list[Tool] = json.load(answer)["result"]["tools"]
    return tools


def values(parameter: Property) -> str:
    if "enum" in parameter:
        return ", ".join(f"`{value}`" for value in parameter["enum"])
    if "minimum" in parameter and "maximum" in parameter:
        return f"{parameter['type']}, {parameter['minimum']} to {parameter['maximum']}"
    if "maxLength" in parameter:
        return f"{parameter['type']}, up to {parameter['maxLength']} characters"
    return parameter["type"]


def section(tool: Tool) -> str:
    lines = ["", f"### `{tool['name']}`", "", tool["description"], ""]
    schema = tool["inputSchema"]
    if schema["properties"]:
        lines += ["| parameter | required | values | meaning |", "| --- | --- | --- | --- |"]
        for name, parameter in sorted(schema["properties"].items()):
            required = "yes" if name in schema["required"] else "no"
            lines.append(f"| `{name}` | {required} | {values(parameter)} | {parameter.get('description', '')} |")
        lines.append("")
    fields = ", ".join(f"`{name}`" for name in sorted(tool["outputSchema"]["properties"]))
    return "\n".join([*lines, f"The answer's fields include {fields}.", ""])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rewrite", action="store_true")
    rewrite = parser.parse_args().rewrite
    committed = PAGE.read_text("utf-8")
    current = committed[: committed.index(MARKER)] + MARKER + "".join(map(section, list_tools()))
    if rewrite:
        PAGE.write_text(current, "utf-8")
    elif committed != current:
        sys.stdout.writelines(difflib.unified_diff(committed.splitlines(True), current.splitlines(True), n=0))
        sys.exit("docs/mcp.md is out of date: run `python3 tests/manual/mcp_tools.py --rewrite` against `conclave dev`")


if __name__ == "__main__":
    main()
