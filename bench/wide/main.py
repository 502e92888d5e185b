"""Times every feature through each interface, on a small and a large input, and sorts by the worst ratio.

A work's yardstick is one put through the same interface, plus the same work with SQLite or a local folder.
"""

import argparse
import asyncio
import itertools
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import clocks
import conclave
import conclave.testing
import features
import with_commands
import with_http
import with_python
from features import FEATURES, Input

#: The size, the time and the yardstick of each input, by work and interface.
type Rows = dict[tuple[str, str], list[tuple[int, float, float]]]

INTERFACES = ["commands", "python", "typescript", "http"]
#: The large input has this many times the records of the small one.
GROWTH = 100
#: Number of times that a small request is made. Its time is the median.
REPEATS = 7


@dataclass(frozen=True)
class Interface:
    works: dict[str, Callable[[Input], object]]
    #: Opens the input's room, which is not timed.
    begin: Callable[[Input], object] = lambda _: None


@contextmanager
def python() -> Generator[Interface]:
    """Its `begin` also creates the room."""
    rooms: dict[str, conclave.Room] = {}

    def begin(given: Input) -> None:
        rooms[given.room] = runner.run(client.room(given.room, create=True))

    def run(work: with_python.Work, given: Input) -> object:
        return runner.run(work(rooms[given.room], given))

    with asyncio.Runner() as runner:
        client = conclave.connect()
        try:
            yield Interface({name: partial(run, work) for name, work in with_python.works(client).items()}, begin)
        finally:
            runner.run(client.close())


@contextmanager
def typescript(project: Path) -> Generator[Interface]:
    def ask(**request: str) -> object:
        print(json.dumps(request), file=node.stdin, flush=True)
        return json.loads(next(lines))

    def run(work: str, _: Input) -> object:
        return ask(work=work)

    # Node looks for packages beside the program.
    program = shutil.copy(Path(__file__).with_name("with_typescript.mjs"), project)
    command = ["node", program, json.dumps({name: vars(features)[name] for name in ("SQL", "TABLE", "QUESTION")})]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8") as node:
        lines = iter(node.stdout or ())
        works: dict[str, Callable[[Input], object]] = {name: partial(run, name) for name in json.loads(next(lines))}
        yield Interface(works, lambda given: ask(name=given.room, folder=str(given.folder)))


def measure(
    feature: str, given: Input, interface: Interface, helper: Interface, clock: clocks.Clock
) -> Iterator[tuple[str, float, float]]:
    """Yields the name, time and yardstick of each work. `helper` fills the room if the interface cannot."""

    def median(work: Callable[[Input], object]) -> float:
        return statistics.median(clock(partial(work, given))[0] for _ in range(REPEATS))

    helper.begin(given)
    interface.begin(given)
    for work in FEATURES[feature][1]:
        name = f"{feature}: {work.name}"
        yardstick = clock(partial(work.local, given))[0] if work.local else 0
        if name not in interface.works:
            if work.name == "load":
                helper.works[name](given)
            continue
        yardstick += median(interface.works["put"])
        if work.local is None:
            yield name, median(interface.works[name]), yardstick
            continue
        seconds, result = clock(partial(interface.works[name], given))
        if work.counts and result != given.size:
            raise RuntimeError(f"{name} returned {result} instead of {given.size}")
        yield name, seconds, yardstick


def report(rows: Rows) -> None:
    print(f"{'work':<24}{'interface':<11}" + f"{'size':>8}{'ms':>10}{'yardstick':>10}{'ratio':>7}" * 2)
    for (name, interface), cells in sorted(rows.items(), key=lambda row: -max(t / y for _, t, y in row[1])):
        figures = "".join(f"{size:>8}{t * 1e3:>10.1f}{y * 1e3:>10.1f}{t / y:>7.1f}" for size, t, y in cells)
        print(f"{name:<24}{interface:<11}{figures}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="cargo xtask bench wide", description=__doc__)
    parser.add_argument(
        "names", nargs="*", choices=[*FEATURES, *INTERFACES], help="features and interfaces; default all"
    )
    parser.add_argument("--scale", type=float, default=1, help="factor for all sizes")
    parser.add_argument("--clock", choices=clocks.CLOCKS, default="wall", help="`client` is `cpu` without the cluster")
    parser.add_argument("--node-project", type=Path, required=True, help=argparse.SUPPRESS)
    options = parser.parse_args()
    chosen_features, chosen = ([n for n in names if n in options.names] or [*names] for names in (FEATURES, INTERFACES))
    clock = clocks.CLOCKS[options.clock]
    rows: Rows = defaultdict(list)
    rooms = (f"r{number}" for number in itertools.count())
    with ExitStack() as stack:
        cluster = stack.enter_context(conclave.testing.cluster())
        os.environ.update(CONCLAVE_ADDRESS=cluster.address, CONCLAVE_TOKEN=cluster.token)
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        interfaces = {
            "commands": Interface(with_commands.WORKS),
            "python": stack.enter_context(python()),
            "typescript": stack.enter_context(typescript(options.node_project)),
            "http": Interface(with_http.WORKS),
        }
        for feature in chosen_features:
            large = round(FEATURES[feature][0] * options.scale)
            for name in (name for name in chosen if any(w.startswith(f"{feature}:") for w in interfaces[name].works)):
                print(f"{feature}, {name}", file=sys.stderr)
                # The first round warms up the interface, and is not reported.
                for place, size in enumerate([2, max(large // GROWTH, 2), large]):
                    room = next(rooms)
                    given = Input(feature, room, size, folder / room)
                    for work, seconds, yardstick in measure(
                        feature, given, interfaces[name], interfaces["python"], clock
                    ):
                        rows[work, name].extend([(size, seconds, yardstick)] if place > 0 else [])
                    given.sqlite.close()
                    shutil.rmtree(given.folder)
    report(rows)


main()
