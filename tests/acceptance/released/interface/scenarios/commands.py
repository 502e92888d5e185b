"""Plays `commands.txt`: a step is the arguments of `conclave`, run in a copy of the release's folder `files`.

A step gets `--output json`, unless it starts with `$`, which compares its plain output, or with `-`, which compares
only its exit status.
"""

import shlex
import shutil
import subprocess
from typing import Any

from kit.api import LISTS
from kit.cluster import Cluster, environment

from .. import json_output
from .steps import play
from .summary import Summary

TIMEOUT_SECONDS = 120


def collect(cluster: Cluster, variables: dict[str, str]) -> dict[str, Summary]:
    home = shutil.copytree(LISTS / "files", cluster.folder.with_name("home-of-commands"))
    home.chmod(0o700)
    settings = environment(
        CONCLAVE_ADDRESS=cluster.address,
        CONCLAVE_TOKEN=variables["token"],
        CONCLAVE_GATEWAY_HOSTS=",".join(cluster.plan["hosts"]),
        CONCLAVE_CLUSTER_TOKEN=cluster.plan["cluster_token"],
        CONCLAVE_MESH_ADDRESS=cluster.address,
        CONCLAVE_MESH_KEY=variables["token"],
        CONCLAVE_BACKUP_REPOSITORY=str(home / "backups"),
        HOME=str(home),
        XDG_CONFIG_HOME=str(home),
    )

    def perform(step: str) -> dict[str, Any]:
        first, *rest = shlex.split(step)
        words = rest if first in ("$", "-") else [first, *rest, "--output", "json"]
        done = subprocess.run(
            [cluster.binary, *words],
            env=settings,
            cwd=home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        if done.returncode:
            return {"status": str(done.returncode), "refused": " ".join(done.stderr.split())}
        if first == "-":
            return {"status": "0"}
        return {"status": "0", "body": done.stdout if first == "$" else parse(done.stdout)}

    return play(LISTS / "commands.txt", perform, variables)


def parse(output: str) -> Any:
    try:
        documents = json_output.read(output)
    except ValueError:
        return output
    return documents[0] if len(documents) == 1 else {"lines": documents}
