"""Starts a throwaway cluster for tests."""

import os
import re
import shutil
import subprocess
import threading
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass

START_SECONDS = 60
STOP_SECONDS = 10


@dataclass(frozen=True)
class Cluster:
    address: str
    token: str


@contextmanager
def cluster(program: str | None = None) -> Generator[Cluster]:
    """Runs one host on a free port, and discards its data. The program is CONCLAVE_BIN, or `conclave` on the path."""
    program = program or os.environ.get("CONCLAVE_BIN", "conclave")
    if not shutil.which(program):
        raise FileNotFoundError(f"cannot find {program!r}: install Conclave, or set CONCLAVE_BIN")
    command = [program, "dev", "--ephemeral", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0"]
    # The settings of another cluster must not reach this one.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CONCLAVE_")}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, encoding="utf-8") as process:
        try:
            yield _read_greeting(process)
        finally:
            process.terminate()
            try:
                process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()


def _read_greeting(process: subprocess.Popen[str]) -> Cluster:
    deadline = threading.Timer(START_SECONDS, process.kill)
    deadline.start()
    try:
        for line in process.stdout or ():
            if found := re.search(r"CONCLAVE_ADDRESS=(\S+).* CONCLAVE_TOKEN=(\S+)", line):
                return Cluster(*found.groups())
    finally:
        deadline.cancel()
    raise RuntimeError(f"`conclave dev` has ended with status {process.wait()} before it was ready")
