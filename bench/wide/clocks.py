"""Times a piece of work, by the wall clock or by the CPU time of this process and all that it has started."""

import os
import resource
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

type Clock = Callable[[Callable[[], object]], tuple[float, object]]


def wall(work: Callable[[], object]) -> tuple[float, object]:
    start = time.perf_counter()
    result = work()
    return time.perf_counter() - start, result


def cpu(work: Callable[[], object], *, omitted: str = "") -> tuple[float, object]:
    """Leaves out the running program `omitted`. Other load barely changes this time, but waits do not count."""
    others = dict(of_descendants(os.getpid(), omitted))
    start = own()
    result = work()
    seconds = own() - start
    return seconds + sum(used - others.get(pid, 0) for pid, used in of_descendants(os.getpid(), omitted)), result


def own() -> float:
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + ended.ru_utime + ended.ru_stime


def of_descendants(parent: int, omitted: str) -> Iterator[tuple[int, float]]:
    for children in Path(f"/proc/{parent}/task").glob("*/children"):
        with suppress(OSError):  # The process or thread has just ended.
            for pid in map(int, children.read_text().split()):
                if Path(f"/proc/{pid}/comm").read_text().strip() == omitted:
                    continue
                # This is the clock that `clock_getcpuclockid` returns on Linux.
                yield pid, time.clock_gettime(~pid << 3 | 2)
                yield from of_descendants(pid, omitted)


CLOCKS: dict[str, Clock] = {"wall": wall, "cpu": cpu, "client": partial(cpu, omitted="conclave")}
