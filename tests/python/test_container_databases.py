"""Syncs folders with SQLite databases as the mounts of containers are synced, while other processes write to them."""

import contextlib
import json
import os
import runpy
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest
from harness import Cluster, in_full_form, until

LEDGER = runpy.run_path(str(Path(__file__).parents[1] / "containers/sqlite_ledger.py"))
COMMIT, setup, check = LEDGER["COMMIT"], LEDGER["setup"], LEDGER["check"]
SYNC = "conclave room files sync lab box --for-container"
# Has no busy timeout, so any lock of the sync would end it.
WRITER = """
import sqlite3, sys
database = sqlite3.connect("box/a.db", timeout=0, isolation_level=None)
database.executescript(sys.argv[1])
print(flush=True)
while sys.argv[2]:
    database.executescript(sys.argv[2])
sys.stdin.read()
"""


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("databases"))
    cluster.start()
    yield cluster
    cluster.close()


@pytest.fixture
def lab(running, monkeypatch):
    monkeypatch.chdir(running.sh.folder)
    running.sh("mkdir box; conclave rooms create lab")
    yield running
    running.sh("rm -rf box; conclave rooms delete lab")


@contextlib.contextmanager
def writer(first, repeated=""):
    """Kills the process at the end."""
    with subprocess.Popen([sys.executable, "-c", WRITER, first, repeated], stdin=-1, stdout=-1) as process:
        try:
            assert process.stdout.readline()
            yield
            assert process.poll() is None, "the writer has failed"
        finally:
            process.kill()


def stored(lab):
    """Returns the number of commits in the room's database, which must be its only file."""
    files = lab.files("lab")
    assert list(files) == ["a.db"]
    Path("copy.db").write_bytes(files["a.db"])
    return check(Path("copy.db"))[0]


def execute(script, path="box/a.db"):
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(script)


@pytest.mark.parametrize("mode", ["wal", "delete", "truncate", "persist"])
def test_each_pass_stores_a_newer_sound_state_and_fails_no_commit(lab, mode):
    counts = []
    with writer(f"pragma synchronous = off; {setup(mode)}", COMMIT):
        for _ in range(10 if in_full_form("ten passes beside a busy writer") else 2):
            lab.sh(SYNC)
            counts.append(stored(lab))
    lab.sh(SYNC)
    assert counts == sorted(set(counts))
    assert stored(lab) == check(Path("box/a.db"))[0]


@pytest.mark.parametrize("mode", ["wal", "delete"])
def test_open_transaction_that_has_spilled_is_left_out_also_after_a_kill(lab, mode):
    spill = "pragma cache_size = 5; begin; update head set commits = -1; update rows set body = id;"
    with writer(setup(mode, 300) + COMMIT + spill):
        lab.sh(SYNC)
        assert stored(lab) == 1
    lab.sh(f"conclave room files delete lab a.db; {SYNC}")
    assert stored(lab) == 1


def test_commit_that_is_only_in_the_log_arrives(lab):
    with writer(setup("wal", 10)):
        lab.sh(SYNC)
        before = Path("box/a.db").read_bytes()
        execute(COMMIT)
        lab.sh(SYNC)
        assert (stored(lab), Path("box/a.db").read_bytes()) == (1, before)
        assert lab.sh(SYNC) == ""


def test_log_that_the_room_has_stays_until_its_database_changes(lab):
    with writer(setup("wal", 10) + COMMIT):
        pass
    lab.sh("conclave room files sync lab box; rm -r box")
    before = lab.files("lab")
    lab.sh(f"{SYNC}; {SYNC}")
    assert lab.files("lab") == before and "a.db-wal" in before
    with writer(COMMIT):
        lab.sh(f"{SYNC}; {SYNC}")
        assert stored(lab) == 2
    assert check(Path("box/a.db"))[0] == 2


def test_conflict_keeps_both_databases_whole(lab):
    execute(setup("wal", 10) + COMMIT * 5, "other.db")
    with writer(setup("wal", 10) + COMMIT):
        lab.sh(f"{SYNC}; conclave room files put lab other.db a.db; {SYNC}")
        [kept, conflict] = sorted(lab.files("lab"))
        Path("copy.db").write_bytes(lab.files("lab")[conflict])
        assert [check(Path(path))[0] for path in (f"box/{kept}", "copy.db")] == [5, 1]


def test_own_upload_that_was_never_recorded_is_no_conflict(lab):
    with writer(setup("wal", 10)):
        lab.sh(SYNC)
        state = Path("box/.conclave-sync.json").read_text()
        execute(COMMIT)
        lab.sh(SYNC)
        Path("box/.conclave-sync.json").write_text(json.dumps(json.loads(state) | {"log_id": None}))
        execute(COMMIT)
        lab.sh(SYNC)
        assert stored(lab) == 2


def test_files_that_only_look_like_a_database_arrive_as_they_are(lab):
    execute("create table t(a)", "real.db")
    header = Path("real.db").read_bytes()[:100]
    files = {"words": b"SQLite format 3\0 is its name", "words-wal": b"1", "diary-journal": b"2", "cut.db": header[:30]}
    files |= {"noise.db": header + os.urandom(5000)}
    for name, content in files.items():
        Path("box", name).write_bytes(content)
    Path("box/noise.db-wal").write_bytes(os.urandom(5000))
    lab.sh(SYNC)
    assert lab.files("lab") == files


def test_journal_that_names_a_huge_database_is_refused(lab):
    execute("create table t(a)")
    numbers = b"".join(number.to_bytes(4) for number in (0, 0, 2**32 - 1, 512, 65536))
    Path("box/a.db-journal").write_bytes(bytes.fromhex("d9d505f920a163d7") + numbers)
    lab.sh.refused(SYNC, "the database's log is damaged")


def test_database_that_outgrows_the_room_leaves_its_last_copy_and_says_so(lab):
    lab.sh("conclave room files limits lab --max-embedded-bytes 1000000")
    with writer(setup("wal", 10) + COMMIT):
        lab.sh(SYNC)
        execute(setup("wal", 2000) + COMMIT)
        Path("box/note").write_text("still arrives")
        lab.sh.refused(SYNC, "1000000")
        assert lab.sh("conclave room files get lab note -; rm box/note; conclave room files delete lab note")
        assert stored(lab) == 1
        lab.sh("conclave room files limits lab --max-embedded-bytes 9000000")
        until("the room takes the database", lambda: lab.sh.succeeds(SYNC))
        assert stored(lab) == 2
