"""Runs the Python examples of the manual, which install.sh copies next to the tests."""

import ast
import asyncio
import inspect
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import conclave.blocking
from conclave import v1
from conclave.blocking._loop import run

EXAMPLE_SECONDS = 120
# The examples of these pages are for other libraries, and have tests of their own.
OTHER_PAGES = ("access", "meshagent")
DOCS = Path(__file__).parent.parent / "docs"
BLOCK = re.compile(r"(?ms)^```python\n(.*?)^```")
EXAMPLES = [
    pytest.param(code, id=f"{page.stem}-{number}")
    for page in sorted(DOCS.glob("*.md"))
    if not page.stem.startswith(OTHER_PAGES)
    for number, code in enumerate(BLOCK.findall(page.read_text("utf-8")), start=1)
]


def test_manual_is_found():
    assert {"quickstart-1", "python-1", "state-1", "commits-1"} <= {example.id for example in EXAMPLES}


@pytest.mark.parametrize("code", EXAMPLES)
def test_example_runs_and_its_assertions_hold(code, client, room, tmp_path):
    assert "assert " in code
    if "asyncio.run(" in code or "def test_" in code:
        (tmp_path / "example.py").write_text(code, "utf-8")
        runner = ["-m", "pytest"] if "def test_" in code else []
        subprocess.run([sys.executable, *runner, "example.py"], cwd=tmp_path, check=True, timeout=EXAMPLE_SECONDS)
        return
    names = {"__name__": __name__, "asyncio": asyncio, "conclave": conclave, "client": client, "room": room}
    result = eval(compile(code, "example", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
    if inspect.iscoroutine(result):
        run(asyncio.wait_for(result, EXAMPLE_SECONDS))


def test_cluster_accepts_the_token_of_the_example(blocking_client, capsys):
    """Needs CONCLAVE_API_KEY."""
    [code] = BLOCK.findall((DOCS / "access.md").read_text("utf-8"))
    project = blocking_client.raw.get_caller(v1.GetCallerRequest()).caller.project.removeprefix("projects/")
    eval(compile(code.replace('"shop"', repr(project)), "example", "exec"), {})
    with conclave.blocking.connect(token=capsys.readouterr().out) as client:
        assert client.raw.get_caller(v1.GetCallerRequest()).caller.participant == "ada"


def test_commands_of_the_pages_on_tools_call_tools(blocking_room, tmp_path):
    def add(terms: dict[str, int]) -> int:
        return terms["a"] + terms["b"]

    def upper(texts: Iterator[str]) -> Iterator[str]:
        return map(str.upper, texts)

    def shrink(picture: bytes) -> bytes:
        return picture[::2]

    for toolkit, tool in {"math": add, "kettle": add, "text": upper, "images": shrink}.items():
        blocking_room.tools.offer(toolkit, [tool])
    (tmp_path / "big.png").write_bytes(b"\xff-\x00-")
    (tmp_path / "conclave").symlink_to(os.environ["CONCLAVE_BIN"])
    for page, room, results in [("calls", "lab", ["42", "TEA", "COFFEE"]), ("meshagent", "my-room", ["42"])]:
        blocks = re.findall(r"(?s)```sh\n(.*?)```", (DOCS / f"{page}.md").read_text("utf-8"))
        [code] = [block for block in blocks if "room tools call" in block]
        command = ["sh", "-ec", f"PATH=$PWD\n{code.replace(room, blocking_room.name)}"]
        printed = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=EXAMPLE_SECONDS)
        assert printed.replace('"', "").splitlines()[-len(results) :] == results
    assert (tmp_path / "small.png").read_bytes() == b"\xff\x00"
