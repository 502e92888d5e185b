"""Reads the use of resources from /proc, which shows only the processes of the test's namespace."""

import os
import re
from contextlib import suppress
from pathlib import Path

_GONE = (FileNotFoundError, ProcessLookupError)


def children(pid: int) -> list[int]:
    return [child for child, fields in _statuses().items() if int(fields[1]) == pid]


def is_running(pid: int) -> bool:
    return _statuses().get(pid, ["Z"])[0] != "Z"


def memory_bytes(pid: int) -> int:
    """Returns the resident memory without mapped files, which the kernel loads and drops as it likes."""
    with suppress(*_GONE):
        return 1024 * sum(map(int, re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())))
    return 0


def open_files(pid: int) -> int:
    with suppress(*_GONE):
        return len(os.listdir(f"/proc/{pid}/fd"))
    return 0


def cpu_seconds() -> float:
    """Returns the processor time of all processes, including those that have ended."""
    return sum(int(ticks) for fields in _statuses().values() for ticks in fields[11:15]) / os.sysconf("SC_CLK_TCK")


def _statuses() -> dict[int, list[str]]:
    """Returns the fields of each /proc/PID/stat, from the state on."""
    statuses = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(*_GONE):
            statuses[int(pid)] = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return statuses
