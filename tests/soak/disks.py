"""Gives a host a file system of its own, which can be frozen so that every write to it blocks.

A process that waits for a frozen file system cannot be killed, so a guard outside the test's namespaces thaws it.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

#: Names the file that lists the images to thaw. The guard of tests/src/site/freeze.rs sets it too.
LIST_VARIABLE = "CONCLAVE_FROZEN_IMAGES"
#: The image is sparse. On a disk of this size, the load stays far from the reserve.
DISK_BYTES = 16 << 30
_FORMAT = "-q -F -m 0 -N 16384 -J size=32 -E lazy_itable_init=1,lazy_journal_init=1,nodiscard"
_MOUNT = "loop,discard,noinit_itable"
#: Waits for the end of its input. Then reaches each listed image that is still mounted through a second mount.
_THAW = """read -r _
while read -r image; do
    for device in $(losetup --noheadings --output NAME --associated "$image"); do
        unshare --mount sh -c 'mount "$0" "$1" && fsfreeze --unfreeze "$1"' "$device" "${image%/*}"
    done
done < "$0"
"""


class Disk:
    """An ext4 image, which stays mounted at `folder` until the mount namespace ends."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        image = folder.with_suffix(".ext4")
        with image.open("xb") as file:
            file.truncate(DISK_BYTES)
        with open(os.environ[LIST_VARIABLE], "a", encoding="utf-8") as listed:
            print(image, file=listed)
        folder.mkdir()
        _run("mkfs.ext4", *_FORMAT.split(), image)
        _run("mount", "-o", _MOUNT, image, folder)

    def freeze(self) -> None:
        # Otherwise the file system of the parent folder would freeze.
        assert self._folder.is_mount(), f"{self._folder} is not mounted"
        _run("fsfreeze", "--freeze", self._folder)

    def thaw(self) -> None:
        _run("fsfreeze", "--unfreeze", self._folder)


@contextmanager
def thaw_guard(folder: Path) -> Iterator[Path]:
    """Yields the list for `LIST_VARIABLE`, whose images are thawed when the block ends or this process dies."""
    # A guard of the caller also outlives the namespaces that this process is in.
    listed = Path(os.environ.get(LIST_VARIABLE, folder / "images"))
    listed.touch()
    # A group of its own, because test runners and terminals signal the whole group of the test.
    command = ["sh", "-c", _THAW, str(listed)]
    with subprocess.Popen(command, env=_variables(), stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, process_group=0):
        yield listed


def _run(*command: str | Path) -> None:
    subprocess.run(command, env=_variables(), check=True)


def _variables() -> dict[str, str]:
    return {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
