"""Runs the soak test in namespaces of its own, and removes what it leaves behind. See README.md."""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import disks

ROOT = Path(__file__).resolve().parents[2]
#: Time for the start, the last faults and the restores.
EXTRA_SECONDS = 600
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def enclosure() -> list[str]:
    """Returns a command that runs its arguments in new namespaces, beside Docker if the machine has it."""
    path = f"{os.environ['PATH']}:/usr/sbin:/sbin"
    if all(shutil.which(tool, path=path) for tool in ("dockerd", "docker", "runc", "busybox", "iptables")):
        return [*UNSHARE, "bash", str(ROOT / "tests/containers/engine.sh")]
    return [*UNSHARE, "sh", "-ec", 'mount -t tmpfs tmpfs /run; ip link set lo up; "$@"', "sh"]


def run(arguments: argparse.Namespace, folder: Path) -> int:
    install = ["sh", str(ROOT / "clients/python/tests/install.sh"), sys.executable, str(folder)]
    subprocess.run(install, check=True, stdout=subprocess.DEVNULL)
    variables = {name: value for name, value in os.environ.items() if name in ("PATH", "CONCLAVE_SEAWEEDFS")}
    # The test starts processes while gRPC calls are in flight, and no child uses gRPC.
    variables |= {"CONCLAVE_BIN": str(arguments.binary.resolve()), "GRPC_ENABLE_FORK_SUPPORT": "0"}
    inner = ["env", f"PYTHONPATH={folder}/site:{ROOT}/tests/python", sys.executable, "-B", "-u"]
    inner += [str(ROOT / "tests/soak/run.py"), str(folder), str(arguments.minutes), str(arguments.report.resolve())]
    command = ["setpriv", "--pdeathsig", "KILL", *enclosure(), *inner]
    limit = arguments.minutes * 60 + EXTRA_SECONDS
    try:
        with disks.thaw_guard(folder) as images:
            variables[disks.LIST_VARIABLE] = str(images)
            done = subprocess.run(command, env=variables, stdin=subprocess.DEVNULL, timeout=limit, check=False)
        return done.returncode
    except subprocess.TimeoutExpired:
        print(f"the run did not end within {limit:.0f} s", file=sys.stderr)
        return 1


def keep_logs(folder: Path) -> None:
    kept = Path(tempfile.mkdtemp(prefix="conclave-soak-logs-"))
    for log in [*folder.glob("*/*.log"), *folder.glob("*.csv")]:
        shutil.copy(log, kept / "-".join(log.relative_to(folder).parts))
    print(f"the logs and samples are in {kept}", file=sys.stderr)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="conclave, with conclave-tables beside it")
    parser.add_argument("--minutes", type=float, default=60, help="duration of the load")
    parser.add_argument("--report", type=Path, required=True, help="Markdown file to write")
    arguments = parser.parse_args()
    if "CONCLAVE_SEAWEEDFS" not in os.environ:
        parser.error("set CONCLAVE_SEAWEEDFS to the path of SeaweedFS's program `weed`")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="conclave-soak-") as folder:
        status = run(arguments, Path(folder))
        if status:
            keep_logs(Path(folder))
        return status


if __name__ == "__main__":
    sys.exit(main())
