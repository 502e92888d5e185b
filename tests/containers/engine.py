"""The engine of `engine.sh`. Beside Docker, Conclave's servers run as an ordinary user; beside Podman, as root."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

CLIENT = os.environ["TEST_ENGINE"]
USER = 4242 if CLIENT == "docker" else 0


def folder() -> Path:
    """Returns a new folder of the servers' user, which ends with the namespace."""
    path = Path(tempfile.mkdtemp(dir="/var/lib"))
    os.chown(path, USER, USER)
    return path


def server_command(binary: str) -> list[str]:
    """The program and its libraries may lie in root's home, so the user gets copies."""
    place = folder()
    for library in re.findall(r"=> (/(?!lib|usr)\S+)", subprocess.check_output(["ldd", binary], text=True)):
        shutil.copy(library, place)
    user = [f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
    return ["setpriv", *user, "env", f"--chdir={place}", f"LD_LIBRARY_PATH={place}", str(shutil.copy(binary, place))]


def run(*words: str, given: str | None = None) -> str:
    return subprocess.check_output([CLIENT, *words], input=given, text=True)


def containers() -> dict[str, bool]:
    """Returns whether each container of a tenant runs, by its name."""
    rows = [line.split() for line in run("ps", "--all", "--format", "{{.Names}} {{.Status}}").splitlines()]
    return {name: status[:1] == ["Up"] for name, *status in rows if not name.startswith("conclave-tool-")}
