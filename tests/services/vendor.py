"""The whole story with MeshAgent's own `worker deploy`. Runs in the environment of the command line kit."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

from kit import bearer, check, equal, main, scenario

# The kit replaces the environment.
ENGINE = dict(os.environ)


def build_image():
    """Packs this Python, its packages and the C library, at their present paths."""
    parts = [sys.prefix, sys.base_prefix, sys.pycache_prefix, *Path("/lib").glob("ld-*"), *Path("/lib64").glob("ld-*")]
    for name in ("c", "m", "dl", "pthread", "rt", "util", "resolv", "z", "gcc_s", "stdc++"):
        parts += Path("/lib").glob(f"*-linux-gnu/lib{name}.so.?")
    # The installed script names the folder in which the environment was made.
    Path("meshagent").write_text(f"#!{sys.executable}\nfrom meshagent.cli.cli import app\napp()\n")
    Path("meshagent").chmod(0o755)
    pack = ["tar", "--create", "--dereference", "--exclude", f"{sys.prefix}/lib64", "--exclude", "python3.1", "--exclude", "terminfo", "meshagent", *parts]
    with subprocess.Popen(pack, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as archive:
        variables = ["PATH=/", f"PYTHONPYCACHEPREFIX={sys.pycache_prefix}", f"LD_LIBRARY_PATH={sys.base_prefix}/lib", "OTEL_SDK_DISABLED=true", "DO_NOT_TRACK=1"]
        changes = [f"--change=ENV {variable}" for variable in variables]
        subprocess.run([ENGINE["TEST_ENGINE"], "import", *changes, "-", "localhost/meshagent:1"], stdin=archive.stdout, env=ENGINE, check=True)


@scenario("deploy", "a deployed worker is woken by a schedule, writes a file, and is gone when the room is quiet")
async def _(stage):
    logs = []

    async def native(path):
        """Reads without joining the room."""
        async with stage.web.get(f"{stage.options.routes}/v1/rooms/{stage.room}/{path}", headers=bearer(stage.options.api_key)) as reply:
            return await reply.text() if reply.ok else None

    async def is_written():
        await asyncio.sleep(2)
        status = json.loads(await native("services"))["services"][0]["status"]
        if status["state"] != "STATE_STOPPED":
            logs.append(await native(f"containers/{status['containerId']}/log"))
        has_ended = logs and status["state"] in ("STATE_BACKOFF", "STATE_STOPPED")
        check(not has_ended, f"{status.get('error')}: {str(logs[-2:])[-500:]}")
        return await native("files/done.txt")

    async def is_asleep():
        await asyncio.sleep(0.5)
        return not json.loads(await native("runs?active=true")).get("runs") and not json.loads(await native("containers")).get("containers")

    await asyncio.to_thread(build_image)
    script = stage.model.script(call=("write_file", {"path": "/done.txt", "text": "done", "overwrite": True}))
    await stage.cli("worker deploy @ --agent-name clerk --service-name clerk --queue jobs --require-storage")
    check(await is_asleep(), "deploying has woken the room")
    await stage.cli("scheduled-task add @ --queue jobs --once --schedule", "1 second", "--payload", {"prompt": script.question})
    equal(await stage.until(is_written, "the worker writes its file"), "done", "the file")
    await stage.until(is_asleep, "the room is quiet and the container is gone")
    equal([run["cause"] for run in json.loads(await native("runs"))["runs"]], ["schedule"], "the runs")


if __name__ == "__main__":
    main()
