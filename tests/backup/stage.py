"""Starts nodes and calls them. The ports are fixed, so the suite `backup` runs this in namespaces of its own."""

import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

HERE = Path(__file__).absolute().parent
ORIGINAL, COPY = "http://127.0.0.1:7080", "http://127.0.0.1:7280"
ENVIRONMENT = {"CONCLAVE_CLUSTER_TOKEN_FILE": "cluster-token", "CONCLAVE_CLUSTER_DISK_RESERVE_MIB": "0"}
started = []


class Refused(Exception):
    pass


@contextlib.contextmanager
def stage():
    """Works in a new folder. Ends all processes afterwards, and prints their logs after a failure."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        os.chdir(folder)
        Path("conclave").symlink_to(os.environ["CONCLAVE_BIN"])
        Path("cluster-token").write_text("the token of this test\n")
        ENVIRONMENT.update(PATH=f"{folder}:{os.environ['PATH']}", TMPDIR=folder)
        try:
            yield
            assert not any("panicked" in file.read_text() for file in Path().glob("*.log"))
        except BaseException:
            for file in Path().glob("*.log"):
                print(f"--- {file}\n{file.read_text()[-1200:]}")
            raise
        finally:
            for process in started:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def start(name, script):
    with open(f"{name}.log", "w") as output:
        command = ["bash", "-euc", script]
        started.append(subprocess.Popen(command, env=ENVIRONMENT, stdout=output, stderr=output, start_new_session=True))
    return started[-1]


def log(name):
    return Path(f"{name}.log").read_text()


def conclave(line, **variables):
    done = subprocess.run(["conclave", *line.split()], env=ENVIRONMENT | variables, capture_output=True, check=False)
    if done.returncode:
        raise Refused(f"{line}: {done.stderr.decode()}")
    return done.stdout.decode().strip()


def data(line, **variables):
    return json.loads(conclave(f"{line} --output json", **variables))


def refused(line, saying, **variables):
    try:
        answer = f"accepted {line}: {len(conclave(line, **variables))} bytes"
    except Refused as refusal:
        answer = str(refusal).removeprefix(line)
    assert not answer.startswith("accepted") and re.search(saying, answer), answer


def fetch(url, method="GET", body=None):
    request = urllib.request.Request(
        url, body, {"Authorization": f"Bearer {ENVIRONMENT['CONCLAVE_TOKEN']}"}, method=method
    )
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.read()
    except urllib.error.HTTPError as error:
        raise Refused(f"{url}: {error.read().decode()}") from None


def api(address, path, method="GET", body=None):
    return json.loads(fetch(f"{address}/v1/rooms/{path}", method, None if body is None else json.dumps(body).encode()))


def until(condition):
    deadline = time.monotonic() + 60
    while True:
        try:
            if result := condition():
                return result
        except (Refused, OSError) as error:
            result = error
        assert time.monotonic() < deadline, f"the condition never held: {result}"
        time.sleep(0.05)


def serve(server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_address[1]}"


def start_original(count, shards):
    """Returns the hosts' processes by address, once the room `lab` exists."""
    addresses = [f"127.0.0.1:{7100 + index}" for index in range(count)]
    ENVIRONMENT["CONCLAVE_GATEWAY_HOSTS"] = ",".join(addresses)
    host = f"exec conclave host --shards {shards} --initial-hosts {','.join(addresses)}"
    hosts = {at: start(f"host-{at[-1]}", f"{host} --data old-{at[-1]} --listen {at}") for at in addresses}
    start("gateway", "exec conclave gateway --listen 127.0.0.1:7080")
    start("worker", "exec conclave worker")
    until(lambda: "following all shards" in log("worker"))
    ENVIRONMENT["CONCLAVE_TOKEN"] = conclave("token create --name ada --scope admin --scope keys --scope secrets --scope purge")
    until(lambda: api(ORIGINAL, "lab", "POST", {}))
    return hosts


@contextlib.contextmanager
def suspended_backup():
    """Holds a backup still after its snapshot, and expects it to succeed afterwards."""
    backup = start("backup", "exec conclave backup create --mib-per-second 1")
    until(lambda: "took a snapshot" in log("backup"))
    backup.send_signal(signal.SIGSTOP)
    yield
    backup.send_signal(signal.SIGCONT)
    assert backup.wait() == 0
