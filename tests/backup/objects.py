"""Backs up a cluster whose files are in an object store, into that store. The AWS_* variables name it."""

import contextlib
import os
import re
import select
import socket
import socketserver
from urllib.parse import urlsplit

from stage import (
    COPY,
    ENVIRONMENT,
    ORIGINAL,
    api,
    conclave,
    data,
    fetch,
    log,
    refused,
    serve,
    stage,
    start,
    start_original,
    suspended_backup,
    until,
)

STORE = {name: os.environ[name] for name in ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]}
KEPT, DELETED = os.urandom(5 << 20), os.urandom(3 << 19)


class FailingProxy(socketserver.BaseRequestHandler):
    """Passes 3 MiB to the store, and then closes every connection."""

    left = 3 << 20

    def handle(self):
        address = ("127.0.0.1", urlsplit(STORE["AWS_ENDPOINT_URL"]).port)
        with contextlib.suppress(OSError), socket.create_connection(address) as store:
            other = {store: self.request, self.request: store}
            while FailingProxy.left > 0:
                source = select.select(list(other), [], [])[0][0]
                if not (chunk := source.recv(1 << 16)):
                    return
                FailingProxy.left -= len(chunk)
                other[source].sendall(chunk)


def main():
    ENVIRONMENT.update(
        STORE,
        CONCLAVE_CLUSTER_OBJECT_STORE="s3://conclave/files",
        CONCLAVE_BACKUP_REPOSITORY="s3://conclave/backups",
        CONCLAVE_WORKER_OBJECT_GRACE="0s",
        CONCLAVE_WORKER_LOG="info,conclave_worker=debug",
    )
    start_original(1, 2)
    api(ORIGINAL, "doomed", "POST", {})
    fetch(f"{ORIGINAL}/v1/rooms/lab/files/big", "PUT", KEPT)

    failing = {f"BACKUP_{name}": value for name, value in STORE.items()}
    failing["BACKUP_AWS_ENDPOINT_URL"] = (
        f"http://{serve(socketserver.ThreadingTCPServer(('127.0.0.1', 0), FailingProxy))}"
    )
    refused("backup create --object-store s3://conclave/other", "missing or damaged")
    refused("backup create --repository s3://conclave/failing --retry-for 1s", "the object store failed at parts/", **failing)
    assert data("backup list") == data("backup list --repository s3://conclave/failing") == []
    assert data("backup create")["written_bytes"] > len(KEPT)

    fetch(f"{ORIGINAL}/v1/rooms/doomed/files/big", "PUT", DELETED)
    with suspended_backup():
        api(ORIGINAL, "doomed?purge=true", "DELETE")
        until(lambda: "objects stay while a backup runs" in log("worker"))
    assert data("backup prune --keep-last 1")["deleted_parts"] > 0
    assert len(DELETED) < data("backup verify")["written_bytes"] < len(DELETED) + (64 << 10)
    conclave("backup restore-room --room doomed --to doomed")
    assert fetch(f"{ORIGINAL}/v1/rooms/doomed/files/big") == DELETED

    # Every host runs the same script, as on Kubernetes.
    addresses = [f"127.0.0.1:720{index}" for index in range(3)]
    for address in addresses:
        flags = f"--data new-{address[-1]} --listen {address} --initial-hosts {','.join(addresses)}"
        start(f"new-{address[-1]}", f"conclave backup restore --if-needed {flags}; exec conclave host {flags}")
    start("new-gateway", "exec conclave gateway --hosts 127.0.0.1:7200 --listen 127.0.0.1:7280")
    until(lambda: api(COPY, "lab"))
    assert [fetch(f"{COPY}/v1/rooms/{room}/files/big") for room in ("lab", "doomed")] == [KEPT, DELETED]
    assert re.search(r"is now cluster (\S+),", log("new-0"))[1] != data("backup list")[0]["cluster"]
    until(lambda: [shard["voters"] for shard in data("status --shards --hosts 127.0.0.1:7200")] == [3, 3])
    for folder in ["new-0", "replaced"]:
        flags = f"--data {folder} --listen {addresses[0]} --initial-hosts {','.join(addresses)}"
        assert data(f"backup restore --if-needed {flags}") == {"backup": None}


with stage():
    main()
