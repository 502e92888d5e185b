"""Takes and prunes backups with the commands of docs/backup.md."""

import json
import time
from dataclasses import dataclass

from harness import Shell
from kills import Kills
from ledger import Period

KEPT = 3


@dataclass(frozen=True)
class Backup:
    id: str
    period: Period


class Backups:
    def __init__(self, sh: Shell, kills: Kills) -> None:
        self.taken: list[Backup] = []
        self.near_kills = 0
        #: The errors of the backups that a kill has ended.
        self.interruptions: list[str] = []
        self._sh = sh
        self._kills = kills

    def take(self) -> None:
        start = time.monotonic()
        done = self._sh.attempt("exec conclave backup create --verify 10 --output json")
        is_disturbed = self._kills.has_disturbed(start)
        if done.returncode != 0:
            assert is_disturbed, f"a backup has failed without a kill: {done.stderr}"
            self.interruptions.append(done.stderr.strip())
            return
        self.taken.append(Backup(json.loads(done.stdout)["id"], Period(start, time.monotonic())))
        self.near_kills += is_disturbed
        self._sh(f"exec conclave backup prune --keep-last {KEPT}")

    def take_last(self) -> Backup:
        count = len(self.taken)
        self.take()
        assert len(self.taken) > count, f"the last backup has failed: {self.interruptions[-1]}"
        self._sh("exec conclave backup verify")
        return self.taken[-1]
