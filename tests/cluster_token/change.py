"""Changes the token of a cluster under load, with the commands of docs/cluster-token.md. Takes five free addresses."""

import contextlib
import http.client
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HOSTS, GATEWAYS = sys.argv[1:4], sys.argv[4:6]
PAGE = (Path(__file__).resolve().parents[2] / "docs/cluster-token.md").read_text("utf-8")
MAKE, SWITCH, REVOKE = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
ENVIRONMENT = {
    "PATH": f"{Path(os.environ['CONCLAVE_BIN']).resolve().parent}:{os.environ['PATH']}",
    "CONCLAVE_GATEWAY_HOSTS": ",".join(HOSTS),
    "CONCLAVE_ADDRESS": f"http://{GATEWAYS[0]}",
    "CONCLAVE_CLUSTER_TOKEN_FILE": "old-token",
}
BOTH = "--cluster-token-file old-token --next-token-file next-token"
NEW = "--cluster-token-file next-token"
processes = {}


def shell(script):
    return subprocess.run(
        ["sh", "-ec", script], env=ENVIRONMENT, capture_output=True, text=True, timeout=60, check=False
    )


def run(script):
    done = shell(script)
    assert done.returncode == 0, (script, done.stderr)
    return done.stdout.strip()


def refused(script, reason):
    done = shell(script)
    assert done.returncode != 0 and reason in done.stderr, (script, done.stderr)


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.03)


def fetch(address, path, credential=None, method="GET", body=None):
    """Returns the status, which is 0 for a node that is down, and the body."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=30)) as connection:
        try:
            headers = {"Authorization": f"Bearer {credential}"} if credential else {}
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read()
        except (ConnectionError, http.client.HTTPException):
            return 0, b""


def node(address, flags):
    host = f"host --data data-{address} --shards 1 --initial-hosts {','.join(HOSTS)}"
    return f"conclave {host if address in HOSTS else 'gateway'} --listen {address} {flags}"


def start(name, command):
    with Path(f"{name}.log").open("a") as log:
        words = ["setpriv", "--pdeathsig", "KILL", *command.split()]
        processes[name] = subprocess.Popen(words, env=ENVIRONMENT, stdout=log, stderr=log)


def stop(address):
    processes[address].terminate()
    processes[address].wait(60)


def restart(addresses, flags, load):
    for address in addresses:
        stop(address)
        start(address, node(address, flags))
        path = "/ready" if address in HOSTS else "/v1/rooms/lab"
        until(lambda address=address, path=path: fetch(address, path, load.credentials[0])[0] == 200)
        load.wait_for_progress()


class Load:
    """Counts and reads a secret with each credential. Like a load balancer, it retries only at the other gateway."""

    def __init__(self, credentials, pool):
        self.credentials, self.count, self.stopped = credentials, 0, threading.Event()
        self.work = pool.submit(self.run)

    def call(self, path, *request):
        for gateway in GATEWAYS[:: 1 if self.count % 2 else -1]:
            status, body = fetch(gateway, f"/v1/rooms/lab/{path}", self.credentials[self.count % 3], *request)
            if status not in (0, 503):
                break
        assert status == 200, (path, self.count, status, body)

    def run(self):
        while not self.stopped.wait(0.005):
            self.call("state/count:add", "POST", {"delta": 1, "requestId": uuid.uuid4().hex})
            self.call("secrets/old")
            self.count += 1

    def wait_for_progress(self):
        goal = self.count + 6
        until(lambda: self.work.result() if self.work.done() else self.count >= goal)


def issue(name):
    """Stores a secret, and returns a credential of each kind, and the path of a signed URL."""
    key = ENVIRONMENT["CONCLAVE_TOKEN"] = run("conclave keys create --project default")
    run(f"printf {name} | conclave room secrets put lab {name} --file -; echo | conclave room files put lab - {name}")
    scopes = f"--name {name} --scope state --scope secrets --scope rooms.read"
    credentials = [key, run(f"conclave token create {scopes}"), run(f"conclave room keys create lab {scopes}")]
    credentials.append(run(f"conclave token create {scopes} --api-key {key}"))
    credentials.append(run(f"conclave token create {scopes} --project shop"))
    url = urllib.parse.urlsplit(run(f"conclave room files url lab {name}"))
    return credentials, f"{url.path}?{url.query}"


def statuses(credentials, url):
    requests = [(url,), *(("/v1/caller", credential) for credential in credentials)]
    return {fetch(gateway, *request)[0] for gateway in GATEWAYS for request in requests}


def change(load):
    run(MAKE)
    refused("conclave cluster-token revoke-old --yes", "first token")
    refused("conclave cluster-token switch", "--next-token-file")
    stop(HOSTS[0])
    refused(node(HOSTS[0], NEW), "another token")
    refused(node(HOSTS[0], f"{NEW} --next-token-file old-token"), "another token")
    restart([HOSTS[0], *GATEWAYS, HOSTS[1]], BOTH, load)
    refused(SWITCH, "nothing was changed")
    restart(HOSTS[2:], BOTH, load)
    # This stream opens before the switch, and must follow its room to hosts that have only the new token.
    start("watch", "conclave room state watch lab mark")
    run("conclave room state put lab mark before")
    until(lambda: "before" in Path("watch.log").read_text("utf-8"))
    run(SWITCH + SWITCH)
    ENVIRONMENT["CONCLAVE_CLUSTER_TOKEN_FILE"] = "next-token"
    refused("conclave cluster-token switch --next-token-file old-token", "make a new one")
    new = issue("new")
    stop(HOSTS[0])
    refused(node(HOSTS[0], "--cluster-token-file old-token"), "another token")
    restart([HOSTS[0], GATEWAYS[1], *HOSTS[1:]], NEW, load)
    run("conclave room state put lab mark later")
    until(lambda: "later" in Path("watch.log").read_text("utf-8"))
    stop("watch")
    restart(GATEWAYS[:1], NEW, load)
    return new


def main(pool):
    Path("old-token").write_text("the token that has leaked", "utf-8")
    for address in HOSTS + GATEWAYS:
        start(address, node(address, ""))
    until(lambda: shell("conclave projects create shop").returncode == 0)
    ENVIRONMENT["CONCLAVE_TOKEN"] = run("conclave token create --name ada")
    run("conclave rooms create lab")
    until(lambda: shell("conclave room files list lab").returncode == 0)
    old = issue("old")
    until(lambda: statuses(*old) == {200})
    load = Load(old[0], pool)
    try:
        new = change(load)
    finally:
        load.stopped.set()
    load.work.result()
    assert run("conclave room state get lab count --field value") == str(load.count)
    assert statuses(*old) == statuses(*new) == {200}
    refused("conclave cluster-token switch --next-token-file old-token", "has another cluster token")

    before = json.loads(run("conclave cluster-token status --output json"))
    assert (before["generation"], len(before["old_keys"]), before["accepts_old_credentials"]) == (1, 2, True), before
    refused("conclave cluster-token revoke-old", "--yes")
    run(REVOKE)
    until(lambda: statuses(*old) == {401})
    assert statuses(*new) == {200}
    assert run("conclave room secrets get lab old; conclave room secrets get lab new") == "oldnew"
    assert not any("panicked" in log.read_text("utf-8") for log in Path().glob("*.log"))


with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(1) as threads:
    os.chdir(folder)
    try:
        main(threads)
    except Exception:
        for file in Path().glob("*.log"):
            print(file, file.read_text("utf-8")[-800:], file=sys.stderr)
        raise
    finally:
        for process in processes.values():
            process.kill()
            process.wait()
