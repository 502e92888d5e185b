"""Checks the files that `setup` writes against the JSON schemas that editors publish.

Usage: CONCLAVE_MESH_KEY=KEY python3 check_schemas.py PROGRAM ADDRESS SCHEMAS

PROGRAM is `conclave` or `conclave-mesh`, ADDRESS is the URL of a gateway, and KEY is the key of an account there.
The script creates the meshwork `schema-check`. It needs the package `jsonschema`.
SCHEMAS is a folder with these files, which are not part of this repository. A missing file skips its checks.

- claude-code-settings.json: https://www.schemastore.org/claude-code-settings.json
- codex-config.json: https://developers.openai.com/codex/config-schema.json
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import tomllib
import urllib.request
from pathlib import Path
from typing import Any, NamedTuple

from jsonschema.validators import validator_for

MESH = "schema-check"
AGENT = "backend"
KEY_VARIABLE = "CONCLAVE_MESH_KEY"
TIMEOUT_SECONDS = 60


class Case(NamedTuple):
    """One run of `setup`, the file that it writes in the workspace, and the schema of that file."""

    editor: str
    flags: list[str]
    file: str
    schema: str


CASES = [
    Case("claude-code", ["--approve"], ".claude/settings.json", "claude-code-settings.json"),
    Case("claude-code", ["--approve", "--hook"], ".claude/settings.json", "claude-code-settings.json"),
    Case("codex", [], ".codex/config.toml", "codex-config.json"),
    Case("codex", ["--approve"], ".codex/config.toml", "codex-config.json"),
    Case("codex", ["--approve", "--http"], ".codex/config.toml", "codex-config.json"),
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("address")
    parser.add_argument("schemas", type=Path)
    options = parser.parse_args()
    if not os.environ.get(KEY_VARIABLE):
        parser.error(f"set {KEY_VARIABLE} to the key of an account")
    address = options.address.rstrip("/")
    call_tool(address, "create_meshwork", {"name": MESH})
    call_tool(address, "add_agent", {"name": AGENT, "role": "checks schemas", "meshwork": MESH})

    counts = {"passed": 0, "failed": 0, "skipped": 0}
    for case in CASES:
        schema = options.schemas / case.schema
        if schema.is_file():
            notes = problems_of(case, options.program.resolve(), address, json.loads(schema.read_bytes()))
            result = "failed" if notes else "passed"
        else:
            result, notes = "skipped", [f"{schema} is missing"]
        counts[result] += 1
        print(f"{result:8}{' '.join([case.editor, *case.flags]):32}{case.file}", *notes, sep="\n    ")
    print(", ".join(f"{count} {result}" for result, count in counts.items()))
    return 0 if counts["passed"] and not counts["failed"] else 1


def call_tool(address: str, name: str, arguments: dict[str, str]) -> None:
    """Calls a tool of the account, and exits if the tool reports an error."""
    params = {"name": f"meshcode_{name}", "arguments": arguments}
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}).encode()
    headers = {
        "Authorization": f"Bearer {os.environ[KEY_VARIABLE]}",
        "Content-Type": "application/json",
        "Accept": "application/json",
    }
    request = urllib.request.Request(f"{address}/mcp", body, headers)
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
        answer = json.load(response)
    if "result" not in answer or answer["result"].get("isError"):
        sys.exit(f"{name} failed: {answer}")


def problems_of(case: Case, program: Path, address: str, schema: dict[str, Any]) -> list[str]:
    """Runs `setup` in an empty home folder without a keychain, and returns the violations of the schema."""
    with tempfile.TemporaryDirectory() as home:
        workspace = Path(home, "code")
        workspace.mkdir()
        environment = {
            "HOME": home,
            "DBUS_SESSION_BUS_ADDRESS": f"unix:path={home}/no-bus",
            KEY_VARIABLE: os.environ[KEY_VARIABLE],
        }
        command = [str(program)] if program.stem == "conclave-mesh" else [str(program), "mesh"]
        command += ["setup", MESH, AGENT, "--editor", case.editor, "--dir", str(workspace), "--address", address]
        command += ["--yes", *case.flags]
        done = subprocess.run(
            command,
            env=environment,
            cwd=home,
            input="",
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        file = workspace / case.file
        if done.returncode != 0 or not file.is_file():
            return [f"setup exited with {done.returncode} and did not write the file: {done.stderr.strip()}"]
        text = file.read_text(encoding="utf-8")
    document = tomllib.loads(text) if file.suffix == ".toml" else json.loads(text)
    return [f"{error.json_path}: {error.message}" for error in validator_for(schema)(schema).iter_errors(document)]


if __name__ == "__main__":
    sys.exit(main())
