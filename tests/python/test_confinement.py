"""The kernel confines the engines of a table server, and the server and `doctor` say where it cannot."""

import json
import os
import shutil
import socket
import struct
import subprocess
import sys
from pathlib import Path

from harness import until

# Runs a command as on a kernel without some system calls, whose numbers come first.
WITHOUT_CALLS = """
import ctypes, errno, os, struct, sys
rules = [(0x20, 0, 0, 0)]
for number in sys.argv[1].split(","):
    rules += [(0x15, 0, 1, int(number)), (0x06, 0, 0, 0x50000 | errno.ENOSYS)]
rules += [(0x06, 0, 0, 0x7FFF0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
prctl = ctypes.CDLL(None).prctl
assert prctl(38, 1, 0, 0, 0) == 0 and prctl(22, 2, struct.pack("HP", len(rules), ctypes.addressof(code))) == 0
os.execvp(sys.argv[2], sys.argv[2:])
"""
LANDLOCK_CALLS = "444,445,446"
SECCOMP_CALL = {"x86_64": "317", "aarch64": "277"}[os.uname().machine]


def without(cluster, calls):
    (cluster.sh.folder / "without.py").write_text(WITHOUT_CALLS)
    return f"{sys.executable} without.py {calls}"


def select(cluster, expression):
    return cluster.sh.json(f'conclave room sql run lab d "SELECT {expression} AS value"')[0]["value"]


def serve(cluster, prefix):
    """Starts a table server through another command, and returns the folder in /proc of its first engine."""
    cluster.start()
    server = cluster.spawn("tables", f"{prefix} conclave tables")
    until("a table server", lambda: "table server is serving" in server.log())
    cluster.sh("conclave rooms create lab; conclave room sql create lab d")
    return Path("/proc", cluster.sh(f"grep -l '^PPid:.{server.process.pid}$' /proc/*/status || true").split("/")[2])


def test_engine_can_neither_read_the_cluster_token_nor_open_a_socket(cluster):
    probed = cluster.sh("mkdir own; echo secret >cluster-token; conclave-tables probe own cluster-token; true")
    assert json.loads(probed) == {"files": False, "sockets": False, "memory": False, "signals": False}


def test_engine_that_is_told_to_read_a_foreign_file_is_denied(cluster, tmp_path):
    (tmp_path / "foreign-list.json").write_text("[]")
    prefix = b"../foreign-"
    resume_spools = bytes([6 << 3 | 2, len(prefix)]) + prefix
    program = shutil.which("conclave-tables", path=cluster.sh.variables["PATH"])
    ours, theirs = socket.socketpair()
    with subprocess.Popen([program, "engine", tmp_path / "own", str(1 << 30), "9000"], stdin=theirs), ours, theirs:
        ours.settimeout(60)
        ours.sendall(struct.pack(">I", len(resume_spools)) + resume_spools)
        with ours.makefile("rb") as replies:
            _started, outcome = (replies.read(*struct.unpack(">I", replies.read(4))) for _ in range(2))
        assert b"Permission denied" in outcome
    assert (tmp_path / "foreign-list.json").exists()


def test_engine_inherits_nothing_and_all_its_threads_are_filtered(cluster):
    engine = serve(cluster, """sh -c 'exec "$@" 7<cluster-token' sh""")
    assert [variable.split("=")[0] for variable in (engine / "environ").read_text().split("\0")] == ["TMPDIR", ""]
    folder = (engine / "environ").read_text().removeprefix("TMPDIR=").rstrip("\0")
    targets = [str(descriptor.readlink()) for descriptor in (engine / "fd").iterdir()]
    assert [target for target in targets if not target.startswith(("socket:", "/dev/null", folder))] == []
    threads = [(thread / "status").read_text() for thread in (engine / "task").iterdir()]
    assert len(threads) > 1
    assert all("Seccomp:\t2" in status and "NoNewPrivs:\t1" in status for status in threads)
    local = cluster.sh("date --date @0 '+%F %T'")
    assert select(cluster, "datetime(0, 'unixepoch', 'localtime')") == local


def test_engine_builds_a_vector_index_on_threads_and_the_next_one_loads_it(cluster):
    serve(cluster, "env CONCLAVE_TABLES_MAX_ROOMS=1")
    rows = (json.dumps({"id": number, "place": [number, number % 7]}) for number in range(2_100))
    (cluster.sh.folder / "rows.jsonl").write_text("\n".join(rows))
    cluster.sh("""
        conclave room table create lab t id=int 'place=vector(2)'
        conclave room table import lab t rows.jsonl
        conclave room table index lab t place --kind vector
        conclave room table optimize lab t
        conclave rooms create other; conclave room sql create other d
    """)
    assert cluster.sh.json("conclave room table search lab t --vector '[700, 0]' --limit 1")[0]["id"] == 700


def test_server_warns_at_its_start_only_on_a_kernel_without_landlock(cluster):
    cluster.start()
    cluster.sh("conclave rooms create lab")

    def warnings(name, prefix):
        server = cluster.spawn("tables", f"{prefix} conclave tables")
        # The server checks the kernel before it takes calls.
        until("a database", lambda: cluster.sh.succeeds(f"conclave room sql create lab {name}"))
        server.stop()
        return [line for line in server.log().splitlines() if "confine" in line]

    assert warnings("usual", "") == []
    files, memory = warnings("without", without(cluster, LANDLOCK_CALLS))
    assert all(word in files for word in ("WARN", "cluster token", "landlock"))
    assert "memory" in memory


def test_engine_runs_on_a_kernel_without_the_means_and_doctor_names_each(cluster):
    def findings(prefix=""):
        # The verdicts of the other checks depend on the machine.
        found = json.loads(cluster.sh.attempt(f"{prefix} conclave doctor tables --output json").stdout)
        return [f"{one['verdict']} {one['found']} {one['remedy']}" for one in found if one["check"] == "engines"]

    serve(cluster, without(cluster, f"{LANDLOCK_CALLS},{SECCOMP_CALL}"))
    assert select(cluster, "1 + 1") == 2
    assert [finding.split()[0] for finding in findings()] == ["ok"]
    files, memory = findings(without(cluster, LANDLOCK_CALLS))
    assert all(word in files for word in ("warning", "cluster token", "landlock"))
    assert "memory" in memory
    assert all(word in findings(without(cluster, SECCOMP_CALL))[0] for word in ("warning", "sockets", "seccomp"))
