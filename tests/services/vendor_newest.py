"""Follows the manual's way to a deployed agent, with MeshAgent's newest command line in its own environment."""

import asyncio
import re
import shlex
import sys
from importlib.metadata import distributions
from pathlib import Path

from vendor import build_image

import commands
from kit import bearer, check, equal, main, scenario

MANUAL = (Path(__file__).absolute().parents[2] / "docs/meshagent.md").read_text("utf-8")


def load():
    from meshagent.cli import cli

    return lambda words: sys.exit(cli.app(words, prog_name="meshagent"))


@scenario("manual", "the manual's commands deploy an agent that does a job, and a build names the other way")
async def _(stage):
    # No package can be installed here, so the image has this environment, which is what those lines install.
    installed = {package.name.replace("_", "-"): package.version for package in distributions()}
    equal(re.findall(r"pip install.* (\S+)", MANUAL), [f"meshagent-cli=={installed['meshagent-cli']}"] * 2, "the packages")
    check("meshagent-otel" not in installed, "the environment has more than the manual installs")
    await asyncio.to_thread(build_image)

    script = stage.model.script(call=("write_file", {"path": "/done.txt", "text": "done", "overwrite": True}))
    [block] = [block for block in MANUAL.split("```")[1::2] if "process deploy" in block]
    room = stage.name("office")
    # The manual's first steps end with this, which gives the command line a user.
    await stage.cli("project activate", stage.options.project)
    for line in block.replace(" office", f" {room}").splitlines()[1:]:
        _, verb, *words = shlex.split(line)
        await stage.cli(verb, *({"prompt": script.question} if "prompt" in word else word for word in words))

    async def read(path):
        async with stage.web.get(f"{stage.options.routes}/v1/rooms/{room}/{path}", headers=bearer(stage.options.api_key)) as reply:
            return await reply.text() if reply.ok else None

    async def is_written():
        await asyncio.sleep(1)
        check("BACKOFF" not in await read("services"), f"the agent has ended: {await read('services/clerk/logs')}")
        return await read("files/done.txt")

    equal(await stage.until(is_written, "the agent writes its file"), "done", "the file")
    stage.file("app/Dockerfile", "FROM scratch\n")
    refusal = await stage.attempt("deploy app --tag app:1 --room", room)
    said = " ".join((refusal.out + refusal.err).replace("│", " ").split())
    check(refusal.status != 0 and "/repositories" in said and "deploy --tag IMAGE" in said, refusal.last_words)
    await stage.rest("DELETE", f"rooms/{room}/services/clerk")


if __name__ == "__main__":
    commands.load = load
    main()
