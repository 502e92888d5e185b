"""Changes the token of a cluster under load, with the commands of docs/tls.md."""

import re
import threading
import urllib.parse
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import until

PAGE = (Path(__file__).resolve().parents[2] / "docs/tls.md").read_text("utf-8")
SECTION = PAGE.partition("## Change the cluster token")[2]
MAKE, SWITCH, REVOKE = re.findall(r"```sh\n(.*?)```", SECTION, re.DOTALL)
BOTH = "--cluster-token-file old-token --next-token-file next-token"
NEW = "--cluster-token-file next-token"


def restart(nodes, flags, load):
    for node in nodes:
        node.stop()
        node.start(flags)
        path = "/v1/rooms/lab" if node in load.gateways else "/ready"
        until(node.name, lambda node=node, path=path: node.fetch(path, load.credentials[0])[0] == 200)
        load.wait_for_progress()


class Load:
    """Counts and reads a secret with each credential. Like a load balancer, it retries only at the other gateway."""

    def __init__(self, gateways, credentials, pool):
        self.gateways = gateways
        self.credentials, self.count, self.stopped = credentials, 0, threading.Event()
        self.work = pool.submit(self.run)

    def call(self, path, *request):
        for gateway in self.gateways[:: 1 if self.count % 2 else -1]:
            status, body = gateway.fetch(f"/v1/rooms/lab/{path}", self.credentials[self.count % 3], *request)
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
        until("progress", lambda: self.work.result() if self.work.done() else self.count >= goal)


def issue(sh, name):
    """Stores a secret, and returns a credential of each kind, and the path of a signed URL."""
    key = sh.variables["CONCLAVE_TOKEN"] = sh("conclave keys create --project default")
    sh(f"printf {name} | conclave room secrets put lab {name} --file -; echo | conclave room files put lab - {name}")
    scopes = f"--name {name} --scope state --scope secrets --scope rooms.read"
    credentials = [key, sh(f"conclave token create {scopes}"), sh(f"conclave room keys create lab {scopes}")]
    credentials.append(sh(f"conclave token create {scopes} --api-key {key}"))
    credentials.append(sh(f"conclave token create {scopes} --project shop"))
    url = urllib.parse.urlsplit(sh(f"conclave room files url lab {name}"))
    return credentials, f"{url.path}?{url.query}"


def statuses(gateways, credentials, url):
    requests = [(url,), *(("/v1/caller", credential) for credential in credentials)]
    return {gateway.fetch(*request)[0] for gateway in gateways for request in requests}


def change(cluster, load):
    sh, hosts, gateways = cluster.sh, cluster.hosts, cluster.gateways
    sh(MAKE)
    sh.refused("conclave cluster-token revoke-old --yes", "first token")
    sh.refused("conclave cluster-token switch", "--next-token-file")
    hosts[0].stop()
    sh.refused(f"{hosts[0].command} {NEW}", "another token")
    sh.refused(f"{hosts[0].command} {NEW} --next-token-file old-token", "another token")
    restart([hosts[0], *gateways, hosts[1]], BOTH, load)
    sh.refused(SWITCH, "nothing was changed")
    restart(hosts[2:], BOTH, load)
    # This stream opens before the switch, and must follow its room to hosts that have only the new token.
    watch = cluster.spawn("watch", "conclave room state watch lab mark")
    sh("conclave room state put lab mark before")
    until("the change", lambda: "before" in watch.log())
    sh(SWITCH + SWITCH)
    sh.variables["CONCLAVE_CLUSTER_TOKEN_FILE"] = "next-token"
    sh.refused("conclave cluster-token switch --next-token-file old-token", "make a new one")
    new = issue(sh, "new")
    hosts[0].stop()
    sh.refused(f"{hosts[0].command} --cluster-token-file old-token", "another token")
    restart([hosts[0], gateways[1], *hosts[1:]], NEW, load)
    sh("conclave room state put lab mark later")
    until("the change", lambda: "later" in watch.log())
    watch.stop()
    restart(gateways[:1], NEW, load)
    return new


def test_token_changes_under_load_and_old_credentials_work_until_they_are_revoked(cluster):
    cluster.start(hosts=3, gateways=2, CONCLAVE_CLUSTER_TOKEN_FILE="old-token")
    sh, gateways = cluster.sh, cluster.gateways
    sh("conclave projects create shop; conclave rooms create lab")
    old = issue(sh, "old")
    until("the old credentials", lambda: statuses(gateways, *old) == {200})
    with ThreadPoolExecutor(1) as pool:
        load = Load(gateways, old[0], pool)
        try:
            new = change(cluster, load)
        finally:
            load.stopped.set()
    load.work.result()
    assert sh("conclave room state get lab count --field value") == str(load.count)
    assert statuses(gateways, *old) == statuses(gateways, *new) == {200}
    sh.refused("conclave cluster-token switch --next-token-file old-token", "has another cluster token")

    before = sh.json("conclave cluster-token status")
    assert (before["generation"], len(before["old_keys"]), before["accepts_old_credentials"]) == (1, 1, True), before
    sh.refused("conclave cluster-token revoke-old", "--yes")
    sh(REVOKE)
    until("the revocation", lambda: statuses(gateways, *old) == {401})
    assert statuses(gateways, *new) == {200}
    assert sh("conclave room secrets get lab old; conclave room secrets get lab new") == "oldnew"
