"""Takes and prunes backups with the commands of docs/backup.md."""

import json
import time
from dataclasses import dataclass

from faults import Faults
from harness import Shell
from ledger import Period

KEPT = 3


@dataclass(frozen=True)
class Backup:
    id: str
    period: Period


class Backups:
    def __init__(self, sh: Shell, faults: Faults) -> None:
        self.taken: list[Backup] = []
        self.near_faults = 0
        #: The errors of the backups that a fault has ended.
        self.interruptions: list[str] = []
        self._sh = sh
        self._faults = faults

    def take(self) -> None:
        start = time.monotonic()
        done = self._sh.attempt("exec conclave backup create --verify 10 --output json")
        is_disturbed = self._faults.has_disturbed(start)
        if done.returncode != 0:
            assert is_disturbed, f"a backup has failed without a fault: {done.stderr}"
            self.interruptions.append(done.stderr.strip())
            return
        self.taken.append(Backup(json.loads(done.stdout)["id"], Period(start, time.monotonic())))
        self.near_faults += is_disturbed
        self._sh(f"exec conclave backup prune --keep-last {KEPT}")

    def take_last(self) -> Backup:
        count = len(self.taken)
        self.take()
        assert len(self.taken) > count, f"the last backup has failed: {self.interruptions[-1]}"
        self._sh("exec conclave backup verify")
        return self.taken[-1]
