"""Runs command lines as a user types them."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from .waiting import LIMIT_SECONDS


class Shell:
    """Has `conclave` on its path, and none of the developer's settings. Keywords set variables for one script."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.limit_seconds = LIMIT_SECONDS
        programs = Path(os.environ["CONCLAVE_BIN"]).resolve().parent
        self.variables = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(folder), "TMPDIR": str(folder)}

    def __call__(self, script: str, **variables: str) -> str:
        """Returns the output of a script that must succeed."""
        done = self.attempt(script, **variables)
        assert done.returncode == 0, f"{script}: {done.stderr}"
        return done.stdout.strip()

    def json(self, command: str, **variables: str) -> Any:
        return json.loads(self(f"{command} --output json", **variables))

    def refused(self, script: str, reason: str, **variables: str) -> None:
        done = self.attempt(script, **variables)
        assert done.returncode != 0, f"{script} succeeded"
        assert reason in done.stderr, f"{script}: {done.stderr}"

    def succeeds(self, script: str, **variables: str) -> bool:
        return self.attempt(script, **variables).returncode == 0

    def attempt(self, script: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-ec", script],
            cwd=self.folder,
            env=self.variables | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            timeout=self.limit_seconds,
            check=False,
        )
