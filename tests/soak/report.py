"""Collects the results of a run, judges them, and writes the report."""

import os
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from pathlib import Path

from backups import Backups
from deployment import HAS_ENGINE
from levels import MIN_WARM_UP_SECONDS, WARM_UP_SHARE, Level

from load import Failures, Load

#: The share of its planned steps that each feature must get acknowledged in each project.
MIN_STEPS_SHARE = 0.5
MIN_BACKUPS = 2
MAX_LISTED_FAILURES = 30


class Results:
    def __init__(self, minutes: float) -> None:
        self.minutes = minutes
        self.failures = Failures()
        self.loads: list[Load] = []
        self.kills: Counter[str] = Counter()
        #: For each hang of a disk, the seconds until all rooms took writes again.
        self.hangs: list[float] = []
        self.levels: list[tuple[str, Level]] = []
        #: The number of things that had to be there, by cluster and feature.
        self.verified: dict[str, Counter[str]] = defaultdict(Counter)
        self.calm_seconds = 0.0
        self.cores = 0.0
        self._backups = "The run ended before its backups were counted."
        self._start = time.monotonic()

    def add_backups(self, backups: Backups) -> None:
        taken = len(backups.taken)
        self._backups = f"{taken} backups were taken under load, {backups.near_faults} of them amid faults."
        self._backups += f" Faults ended {len(backups.interruptions)} more."
        if taken < MIN_BACKUPS or not backups.near_faults:
            self.failures.note(f"not enough evidence: {self._backups}")

    def judge(self, logs: Iterable[Path]) -> None:
        note = self.failures.note
        for log in logs:
            lines = log.read_text("utf-8", "replace").splitlines()
            if errors := [line for line in lines if " ERROR " in line or "panicked" in line]:
                note(f"{log.parent.name}/{log.name} has {len(errors)} errors, first: {errors[0]}")
        for load in self.loads:
            if load.acknowledged < MIN_STEPS_SHARE * self.minutes * 60 / load.feature.interval:
                note(f"not enough evidence: {load.name} has {load.acknowledged} acknowledged steps")
        if spared := [name for name, count in self.kills.items() if not count]:
            note(f"not enough evidence: {', '.join(spared)} never killed")
        if not self.hangs:
            note("not enough evidence: no disk has hung")
        for owner, level in self.levels:
            if self._judges_levels() and level.is_growing:
                note(f"{owner} does not level off: {level.resource.name} from {level.earlier:.1f} to {level.later:.1f}")

    def markdown(self) -> str:
        parts = [self._head(), "\n".join(f"- failure: {text}" for text in self.failures[:MAX_LISTED_FAILURES])]
        parts += [self._summary(), self._features(), self._levels()]
        return "\n\n".join(part for part in parts if part) + "\n"

    def _judges_levels(self) -> bool:
        return self.calm_seconds * WARM_UP_SHARE >= MIN_WARM_UP_SECONDS

    def _head(self) -> str:
        commit = _output("git", "rev-parse", "HEAD") or "unknown"
        if _output("git", "--no-optional-locks", "status", "--porcelain", "--", ":/", ":/!tests/reports"):
            commit += ", with changes that are not committed"
        return (
            f"# soak, {datetime.now(UTC).date()}\n\n"
            f"`cargo xtask soak --minutes {self.minutes:g}`, {time.monotonic() - self._start:.0f} s\n\n"
            f"- commit: {commit}\n"
            f"- binary: {', '.join(_output(os.environ['CONCLAVE_BIN'], 'version').splitlines()[:2])}\n"
            f"- verdict: {f'failed, {len(self.failures)} failures' if self.failures else 'passed'}"
        )

    def _summary(self) -> str:
        kills = ", ".join(f"{name} {count}" for name, count in self.kills.items())
        lines = [f"{sum(load.acknowledged for load in self.loads)} steps were acknowledged."]
        lines += [f"There were {self.kills.total()} kills: {kills}."]
        if self.hangs:
            pause = f"all rooms took writes again after at most {max(self.hangs):.1f} s"
            lines += [f"Hung disks of a leader: {len(self.hangs)}; {pause}."]
        lines += [self._backups]
        lines += [f"Between the faults, the cluster, the object store and the clients used {self.cores:.2f} cores."]
        if not HAS_ENGINE:
            lines.append("The machine has no Docker, so containers and services were left out.")
        return "\n".join(lines)

    def _features(self) -> str:
        rows = []
        for name in dict.fromkeys(load.feature.name for load in self.loads):
            loads = [load for load in self.loads if load.feature.name == name]
            steps = [sum(load.acknowledged for load in loads), sum(load.unavailable.total() for load in loads)]
            slowest = f"{max(load.slowest_seconds for load in loads):.1f}"
            rows.append([name, *steps, slowest, *(counts[name] for counts in self.verified.values())])
        titles = ["feature", "acknowledged steps", "unavailable", "slowest step, s"]
        return _table([*titles, *(f"verified: {cluster}" for cluster in self.verified)], rows)

    def _levels(self) -> str:
        minutes = self.calm_seconds * (1 - WARM_UP_SHARE) / 120
        text = f"These are the averages of the last two periods of {minutes:.1f} minutes without faults."
        if not self._judges_levels():
            text += "\nThe run was too short for them to count in the verdict."
        rows = []
        for owner, level in self.levels:
            figures = [f"{figure:.1f}" for figure in (level.earlier, level.later, level.allowed_growth)]
            rows.append([level.resource.name, owner, *figures, "no" if level.is_growing else "yes"])
        return f"{text}\n\n{_table(['resource', 'of', 'earlier', 'later', 'allowed growth', 'level'], rows)}"


def _table(titles: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    return "\n".join(f"| {' | '.join(map(str, row))} |" for row in [titles, ["---"] * len(titles), *rows])


def _output(*command: str) -> str:
    return subprocess.run(
        command, cwd=Path(__file__).parent, capture_output=True, text=True, check=False
    ).stdout.strip()
