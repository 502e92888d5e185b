"""Compares how late a project's runs are alone, and beside 8,000 due schedules of another project.

Run it as: python3 bench/schedules/neighbour.py PATH_OF_CONCLAVE
"""

import json
import os
import re
import statistics
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Any

CROWD, SAMPLE = 8_000, 500
# The times of the quiet project's runs, in seconds after those of the crowd.
OFFSETS = [0, 0.2, 0.5, 1, 1.5, 2, 3]


def call(key: str, path: str, body: object) -> Any:
    headers = {"authorization": f"Bearer {key}", "content-type": "application/json"}
    request = urllib.request.Request(
        f"{os.environ['CONCLAVE_ADDRESS']}/v1/rooms/lab{path}", json.dumps(body).encode(), headers
    )
    with urllib.request.urlopen(request) as answer:
        return json.load(answer)


def plan(key: str, queue: str, times: list[float]) -> None:
    def create(number: int) -> None:
        due = datetime.fromtimestamp(times[number], UTC).isoformat()
        call(key, f"/schedules/{queue}-{number}", {"settings": {"queue": queue, "time": due}})

    with ThreadPoolExecutor(32) as pool:
        list(pool.map(create, range(len(times))))


def report(key: str, queue: str, count: int) -> None:
    delays: list[float] = []
    while len(delays) < count:
        for item in call(key, f"/queues/{queue}:receive", {"take": True, "maxItems": 128, "wait": "30s"})["deliveries"]:
            sent, due = map(datetime.fromisoformat, (item["sendTime"], item["headers"]["schedule-time"]))
            delays.append((sent - due).total_seconds())
    print(f"{queue}: {statistics.median(delays):.2f} s late in the median, and {max(delays):.2f} s at most", flush=True)


def project(binary: str, name: str) -> str:
    subprocess.check_output([binary, "projects", "create", name])
    key = subprocess.check_output(
        [binary, "keys", "create", "--project", name], text=True, stderr=subprocess.DEVNULL
    ).strip()
    call(key, "", {})
    return key


def compare(quiet: str, busy: str) -> None:
    plan(quiet, "alone", [time.time() + 10 + offset for offset in OFFSETS])
    report(quiet, "alone", len(OFFSETS))
    began = time.time()
    plan(busy, "sample", [began + 3_600] * SAMPLE)
    due = time.time() + (time.time() - began) * CROWD / SAMPLE * 1.5 + 10
    plan(busy, "crowd", [due] * CROWD)
    plan(quiet, "beside", [due + offset for offset in OFFSETS])
    report(quiet, "beside", len(OFFSETS))
    report(busy, "crowd", CROWD)


def main(binary: str) -> None:
    with subprocess.Popen([binary, "dev", "--ephemeral"], stdout=subprocess.PIPE, text=True) as dev:
        try:
            exports = next(line for line in dev.stdout or [] if "export " in line)
            os.environ.update(re.findall(r"(CONCLAVE_\w+)=(\S+)", exports))
            compare(project(binary, "quiet"), project(binary, "busy"))
        finally:
            dev.terminate()


if __name__ == "__main__":
    main(sys.argv[1])
