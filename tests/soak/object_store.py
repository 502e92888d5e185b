"""Runs SeaweedFS as tests/src/object_store.rs does, on its default ports. Use it only in the test's namespaces."""

import os
import re
import shlex
from urllib.parse import quote

from harness import Node, Shell, until

ENDPOINT = "http://127.0.0.1:8333"
SETTINGS = {
    "CONCLAVE_CLUSTER_OBJECT_STORE": "s3://conclave/files",
    "CONCLAVE_BACKUP_REPOSITORY": "s3://conclave/backups",
    "AWS_ENDPOINT_URL": ENDPOINT,
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test-secret",
}
# SeaweedFS has Unix sockets with fixed names in /tmp, so it gets a /tmp of its own.
_SCRIPT = """exec 3<"$0" && mkdir -p /run/seaweedfs && mount --bind . /run/seaweedfs && cd /run/seaweedfs &&
mount -t tmpfs tmpfs /tmp && exec env -i AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test-secret /proc/self/fd/3 \
server -dir=. -s3 -ip=127.0.0.1 -master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=32 -volume.minFreeSpace=0
"""
_CURL = (
    "curl --fail --silent --show-error --max-time 20 --aws-sigv4 aws:amz:us-east-1:s3 --user test:test-secret "
    "--header 'x-amz-content-sha256: UNSIGNED-PAYLOAD'"
)


class ObjectStore:
    def __init__(self, sh: Shell) -> None:
        self._sh = sh
        command = shlex.join(["unshare", "--mount", "sh", "-c", _SCRIPT, os.environ["CONCLAVE_SEAWEEDFS"]])
        self.node = Node(sh, "seaweedfs", command, "")
        # A new SeaweedFS takes one write, and then holds all others for up to 15 seconds.
        for _ in range(2):
            until("the object store", lambda: sh.succeeds(f"{_CURL} -X PUT --data yes {ENDPOINT}/conclave/ready"))

    def size_bytes(self, folder: str) -> int:
        """Adds up the objects. SeaweedFS's own files also hold deleted objects, until it vacuums them."""
        total, marker = 0, ""
        while True:
            page = self._sh(f"{_CURL} '{ENDPOINT}/conclave?marker={quote(marker, safe='')}&prefix={folder}%2F'")
            total += sum(map(int, re.findall(r"<Size>(\d+)</Size>", page)))
            if "<IsTruncated>true" not in page:
                return total
            marker = re.findall(r"<Key>(.*?)</Key>", page)[-1]
