"""Runs other makers' programs against a cluster: real editors as teams, and the MCP conformance suite.

    python3 run.py CONCLAVE PACKAGES [editors | direct | pair | conformance]...

PACKAGES is a folder in which `npm ci` has installed this folder's package.json.
Everything runs with an empty environment, in new namespaces whose only network is loopback.
"""

import os
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

import conformance
import editors
import pair
from stage import Stage

PARTS = {
    "editors": editors.through_the_bridge,
    "direct": editors.over_http,
    "pair": pair.run,
    "conformance": conformance.run,
}
UNSHARE = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
INSIDE = "CONCLAVE_ENCLOSED"
LIFETIME_SECONDS = 30 * 60


def main():
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= PARTS.keys():
        sys.exit(__doc__)
    if INSIDE not in os.environ:
        environment = {INSIDE: "1", "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
        os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, "-B", "-u", *sys.argv], environment)
    # When this process ends, the kernel ends all others in the namespace.
    signal.signal(signal.SIGALRM, lambda *_: sys.exit(f"no result within {LIFETIME_SECONDS} s"))
    signal.alarm(LIFETIME_SECONDS)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "the namespace has another network"
    names, failed = sys.argv[3:] or list(PARTS), 0
    for name in names:
        with (
            tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
            Stage(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), Path(folder)) as stage,
        ):
            try:
                print(f"ok    {name}: {PARTS[name](stage)}")
            except (AssertionError, OSError, subprocess.SubprocessError):
                failed += 1
                print(f"FAIL  {name}\n{traceback.format_exc()}")
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
