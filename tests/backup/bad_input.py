"""Spoils the two encrypted backups in the folder `backups`, and expects each command to notice."""

import contextlib
import os
import subprocess
from pathlib import Path

from stage import conclave, data, refused

RESTORE = "backup restore --data spare --listen 127.0.0.1:7300"


def files(folder):
    return {file: file.read_bytes() for file in Path(folder).rglob("*") if file.is_file()}


@contextlib.contextmanager
def changed(file, change):
    content = file.read_bytes()
    file.write_bytes(change(content))
    yield
    file.write_bytes(content)


def flip(content):
    return content[:9] + bytes([content[9] ^ 1]) + content[10:]


def check_wrong_keys():
    header, prune = Path("backups/conclave-backups.json"), "backup prune --keep-last 1"
    for file, change, saying, commands in [
        (header, lambda text: text.replace(b":1", b":2"), "format 2.*newer version", [prune, "backup create"]),
        (Path("backup-key"), lambda _: b"x" * 40, "another key", [prune, "backup create"]),
        (Path("backup-key"), lambda _: b"short", "at least 32", []),
    ]:
        with changed(file, change):
            for command in ["backup verify", RESTORE, *commands]:
                refused(command, saying)
    with changed(Path("cluster-token"), flip):
        refused(RESTORE, "another cluster token")
    with changed(Path("backup-key"), lambda text: text.decode().replace("\n", "\r\n").encode("utf-16")):
        conclave("backup list")
    assert not os.path.exists("spare")


def check_full_disk():
    os.mkdir("small")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", "small"], check=True)
    refused("backup create --repository small", "No space left")
    assert data("backup list --repository small") == []
    conclave("backup prune --repository small --keep-last 1")
    assert list(files("small")) == [Path("small/conclave-backups.json")]
    refused(RESTORE.replace("spare", "small/data"), "No space left")
    assert set(os.listdir("small/data")) <= {"unfinished-restore"}
    subprocess.run(["umount", "small"], check=True)


def check():
    before = files("backups")
    assert not any(b"busy-" in content for content in before.values())
    check_wrong_keys()
    check_full_disk()
    refused(RESTORE.replace("spare", "old-0"), "not empty")
    refused("backup verify --backup ../x", "there is no backup")
    refused("backup restore-room --room absent --to other", "has no room absent")
    refused("backup restore-room --room busy-0 --to lab", "ROOM_EXISTS")
    lock = Path(f"backups/locks/prune-0-{2**50}")
    lock.touch()
    refused("backup create", "prune` is running")
    lock.rename("backups/locks/create-0-1")
    planned = data("backup prune --keep-last 1 --dry-run")
    assert files("backups") == before

    assert data("backup prune --keep-last 1") == planned and len(planned["deleted"]) == 1
    assert len(files("backups")) == len(before) - 2 - planned["deleted_parts"] < len(before) - 2
    assert [data("backup verify")["id"]] == planned["kept"]
