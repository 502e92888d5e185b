"""Slows, freezes and fills the hosts' disks."""

import asyncio
import os
import shutil
import subprocess
from functools import partial
from pathlib import Path

from kube import HOSTS, process_of, repeating, require
from trial import Trial

#: A new host refuses a data folder with other files than this folder.
BALLAST = "lost+found/ballast"
#: The major number of loop devices.
LOOP_DEVICES = 7
#: Freezes the file system of its standard input for some seconds.
FREEZE = 'fsfreeze --freeze /dev/stdin && { sleep "$0"; fsfreeze --unfreeze /dev/stdin; }'


async def data_folder(host: str) -> Path:
    return Path(f"/proc/{await process_of(host)}/root/data")


def open_disk(folder: Path) -> int:
    """Opens a folder of a disk of `disk.sh`, and never one of the machine's own file system."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    require(os.major(os.fstat(descriptor).st_dev) == LOOP_DEVICES, f"{folder} has no disk of its own")
    return descriptor


async def freeze(folder: Path, seconds: float) -> None:
    # `setsid` detaches the shell, which so thaws the disk even if this process and its children are killed.
    command, disk = ["setsid", "--fork", "sh", "-c", FREEZE, str(seconds)], open_disk(folder)
    try:
        await asyncio.to_thread(subprocess.run, command, stdin=disk, capture_output=True, check=True)
    finally:
        os.close(disk)


def fill(folder: Path, free_bytes: float) -> None:
    """Lets a file grow until so many bytes are free."""
    os.close(open_disk(folder))
    with open(folder / BALLAST, "ab") as ballast:
        os.posix_fallocate(ballast.fileno(), ballast.tell(), shutil.disk_usage(folder).free - int(free_bytes))


async def cause_disk_faults(trial: Trial) -> None:
    prometheus, host = trial.prometheus, HOSTS[1]
    folder = await data_folder(host)
    await prometheus.inactive("DiskSlow", instance=host)
    async with repeating(partial(freeze, folder, 0.8), pause=0.02):
        await prometheus.fires("DiskSlow", "a disk keeps stalling for 0.8 s", instance=host)
    await prometheus.inactive("DiskSlow", instance=host)
    async with prometheus.firing("DiskHung", "a disk is frozen for 16 s", instance=host):
        await freeze(folder, 16)

    [reserve] = await prometheus.wait_for(f'conclave_disk_reserve_bytes{{instance="{host}"}}')
    async with prometheus.firing("DiskFilling", "1.5 times the reserve is free", instance=host):
        fill(folder, 1.5 * float(reserve["value"][1]))
    async with prometheus.firing("DiskFull", "half of the reserve is free", instance=host):
        fill(folder, 0.5 * float(reserve["value"][1]))
    (folder / BALLAST).unlink()
    for alert in ("DiskHung", "DiskFilling", "DiskFull"):
        await prometheus.inactive(alert, instance=host)
