"""Checks the checkers of the soak test in tests/soak, and runs that test for two minutes."""

import math
import os
import re
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import pytest

SOAK = Path(__file__).parents[1] / "soak"
sys.path.append(str(SOAK))
from ledger import Ledger, Period
from levels import CACHE, DISK, MEMORY, OPEN_FILES, PEAKS, STORE_DISK, STORE_FILES, Level
from outcomes import STATES, check_steps

READ = Period(10, 20)
#: The minutes of the samples in a run of one hour.
MINUTES = [sample / 6 for sample in range(240)]


def ledger(**times):
    ledger = Ledger()
    vars(ledger.add("value")).update(times)
    return ledger


@pytest.mark.parametrize(
    ("times", "found", "problem"),
    [
        ({"write_acknowledged": 9}, [], "is lost"),
        ({"write_acknowledged": 9, "deletion_begun": 21, "deletion_acknowledged": 22}, [], "is lost"),
        ({"write_acknowledged": 1, "deletion_begun": 8, "deletion_acknowledged": 9}, ["value"], "is back"),
        ({}, ["value", "value"], "exists 2 times"),
        ({}, ["other"], "damaged or foreign"),
    ],
)
def test_read_that_contradicts_an_acknowledgement_fails(times, found, problem):
    with pytest.raises(AssertionError, match=problem):
        ledger(**times).check(found, READ)


@pytest.mark.parametrize(
    "times",
    [
        {},
        {"write_acknowledged": 11},
        {"write_acknowledged": 1, "deletion_begun": 2},
        {"write_acknowledged": 1, "deletion_begun": 19, "deletion_acknowledged": 21},
    ],
)
def test_unknown_or_concurrent_operation_may_have_either_outcome(times):
    assert [ledger(**times).check(found, READ) for found in ([], ["value"])] == [0, 0]


def test_acknowledged_value_counts_as_verified():
    assert ledger(write_acknowledged=9).check(["value"], READ) == 1


@pytest.mark.parametrize(("resource", "start", "per_hour"), [(MEMORY, 40, 15), (OPEN_FILES, 50, 20), (DISK, 100, 75)])
def test_steady_growth_is_caught(resource, start, per_hour):
    assert Level.of(resource, [start + per_hour * minute / 60 for minute in MINUTES]).is_growing


@pytest.mark.parametrize(
    "curve",
    [
        lambda minute: min(20 * minute, 220),
        lambda minute: 100 + 16 * (minute % 1.5),
        lambda minute: 90 + math.sin(minute),
    ],
    ids=["warm-up", "sawtooth", "wave"],
)
def test_bounded_use_is_level(curve):
    assert not Level.of(MEMORY, list(map(curve, MINUTES))).is_growing


@pytest.mark.parametrize(("resource", "leak_per_hour"), [(STORE_FILES, 25), (STORE_DISK, 75)])
@pytest.mark.parametrize("compactions", [(9, 23, 37), (13, 18, 22, 36), (1, 12, 26)])
def test_time_of_compactions_neither_fakes_nor_hides_growth_of_a_store(resource, leak_per_hour, compactions):
    def level(per_hour):
        last = [max(at for at in (0, *compactions) if at <= minute) for minute in MINUTES]
        samples = [100 + 7 * (minute - at) + per_hour * minute / 60 for minute, at in zip(MINUTES, last, strict=True)]
        return Level.of(resource, samples)

    assert not level(0).is_growing
    assert level(leak_per_hour).is_growing


@pytest.mark.parametrize("resource", PEAKS)
@pytest.mark.parametrize(("height", "is_growing"), [(lambda _: 150, False), (lambda minute: 15 * minute, True)])
def test_store_whose_compactions_fall_behind_is_caught_by_its_peaks(resource, height, is_growing):
    samples = [100 + height(minute) * (minute % 5) / 5 for minute in MINUTES]
    assert not Level.of(resource, samples).is_growing
    assert Level.of(PEAKS[resource], samples).is_growing == is_growing


@pytest.mark.parametrize(("growth", "peak", "is_growing"), [(2, -1, False), (3, 100, True)])
def test_one_peak_of_memory_neither_fakes_nor_hides_growth(growth, peak, is_growing):
    samples = [50] * 156 + [50 + growth] * 84
    samples[peak] += 90
    assert Level.of(MEMORY, samples).is_growing == is_growing


@pytest.mark.parametrize(("most", "is_growing"), [(192, False), (200, True)])
def test_cache_may_grow_only_to_its_limit(most, is_growing):
    assert Level.of(CACHE, [min(8 * minute, most) for minute in MINUTES]).is_growing == is_growing


def steps(name="value", **changes):
    """Returns the steps of a job that is parked for its approval, with changes to one of them."""
    seconds = {"nap": 1, "never": 2}
    steps = {
        name: SimpleNamespace(state=state, value="tea", time=datetime.fromtimestamp(seconds.get(name, 0), UTC))
        for name, state in {**STATES, "approval": "open"}.items()
    }
    vars(steps[name]).update(changes)
    return steps


def test_job_whose_waits_have_ended_as_planned_passes():
    check_steps(steps())


@pytest.mark.parametrize(
    ("name", "changes", "problem"),
    [
        ("fails", {"state": "complete"}, "have ended as"),
        ("is-cancelled", {"state": "open"}, "have ended as"),
        ("approval", {"state": "timed_out"}, "has not waited for its approval"),
        ("returns", {"value": "coffee"}, "a child has returned"),
        ("fails", {"time": datetime.fromtimestamp(0.5, UTC)}, "the wait nap has ended"),
        ("never", {"time": datetime.fromtimestamp(1.5, UTC)}, "the wait never has ended"),
    ],
)
def test_wait_that_ends_wrongly_or_early_fails(name, changes, problem):
    with pytest.raises(AssertionError, match=problem):
        check_steps(steps(name, **changes))


def test_disk_is_thawed_when_the_run_is_killed(tmp_path):
    script = """
import os, pathlib, subprocess, disks
with disks.thaw_guard(pathlib.Path.cwd()) as images:
    os.environ[disks.LIST_VARIABLE] = str(images)
    disks.Disk(pathlib.Path("data").absolute()).freeze()
    subprocess.Popen(["sh", "-c", "touch data/file && echo written"])
    os.kill(os.getpid(), 9)
"""
    command, variables = ["unshare", "--mount", sys.executable, "-B", "-c", script], {"PYTHONPATH": str(SOAK)}
    done = subprocess.run(
        command, cwd=tmp_path, env=os.environ | variables, stdout=subprocess.PIPE, timeout=60, check=False
    )
    assert (done.returncode, done.stdout) == (-9, b"written\n")


def test_short_run_loses_nothing_and_its_backups_restore(tmp_path):
    options = ["--binary", os.environ["CONCLAVE_BIN"], "--minutes", "2", "--report", tmp_path / "soak.md"]
    subprocess.run([sys.executable, "-B", SOAK / "main.py", *options], check=True)
    report = (tmp_path / "soak.md").read_text()
    assert "- verdict: passed" in report
    assert re.search(r"Hung disks of a leader: [1-9]", report)
    for feature in ("trash", "waits"):
        assert re.search(rf"^\| {feature} \|.*( [1-9]\d* \|){{3}}$", report, re.MULTILINE), f"{feature} is not verified"
