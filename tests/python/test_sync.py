"""Keeps local folders in step with a room, through mistakes, crashes and restores."""

import itertools
import os
import random
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from harness import Cluster, in_full_form, until

SYNC = "conclave room files sync lab"
MARK = ".conclave-folder"
PATHS = ["a", "b", "c", "d", "d/a", "d/b", "d/e/a", "f/a"]


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("sync"))
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    cluster.add_worker()
    yield cluster
    cluster.close()


@pytest.fixture
def lab(running, monkeypatch):
    monkeypatch.chdir(running.sh.folder)
    running.sh("mkdir one two; conclave rooms create lab")
    yield running
    running.sh("rm -rf one two; conclave rooms delete lab")


@pytest.fixture
def watch(lab):
    watchers = []

    def start(folder):
        command = [*SYNC.split(), folder, "--watch", "--interval=20ms"]
        with Path(f"{folder}.log").open("w") as log:
            watchers.append(subprocess.Popen(command, env=lab.sh.variables, stdout=log, stderr=log))

    yield start
    for watcher in watchers:
        watcher.kill()
        watcher.wait()


def files(folder):
    found = (path for path in Path(folder).rglob("*") if not path.name.startswith(".conclave-") and path.is_file())
    return {str(path.relative_to(folder)): path.read_bytes() for path in found}


def test_links_empty_folders_and_the_executable_bit_arrive_and_leave(lab):
    lab.sh("echo private >outside; cd one; mkdir -p a/empty; echo >run; echo >text; chmod +x run; ln -s ../outside link")
    lab.sh(f"{SYNC} one; {SYNC} two --shared; conclave room files get lab / got")
    for folder in ["two", "got"]:
        lab.sh(f"cd {folder}; test -x run; test ! -x text; test $(readlink link) = ../outside; rmdir a/empty")
    assert lab.files("lab")["link"] == b"../outside"
    lab.put("lab", "link", b"through the link")
    lab.sh(f"chmod -x two/run; {SYNC} two; {SYNC} one; cd one; test ! -x run; test ! -L link; test ! -e a/empty -a -d a")
    assert Path("outside").read_text() == "private\n"
    assert lab.sh(f"{SYNC} one; {SYNC} two") == ""


def test_link_in_the_place_of_a_folder_is_not_followed(lab):
    lab.put("lab", "up/planted", b"x")
    lab.sh(f"ln -s .. one/up; {SYNC} one; test ! -e planted; test -f one/up/planted; test -L one/up.conflict-*")
    lab.sh.refused(f"mv one/up two/; ln -s ../two/up one/up; {SYNC} one", "has become a link")


def test_edit_that_keeps_size_and_time_is_uploaded(lab):
    lab.sh(f"for text in old new; do printf $text >one/a; touch -d 2020-01-01 one/a; {SYNC} one; done")
    assert lab.files("lab") == {"a": b"new"}


def test_content_that_is_put_back_after_a_killed_pass_stays(lab):
    lab.sh(f"printf good >one/a; {SYNC} one; printf bad >one/a; cd one; touch $(seq -f z%g 200)")
    with subprocess.Popen([*SYNC.split(), "one"], env=lab.sh.variables, stdout=subprocess.PIPE) as process:
        assert [b"uploaded", b"a"] in map(bytes.split, process.stdout)
        process.kill()
    lab.sh(f"printf good >one/a; {SYNC} one --exclude 'z*'")
    assert b"good" in files("one").values()


def test_moved_file_keeps_its_old_name_until_the_room_has_the_new_one(lab):
    token = lab.sh("conclave token create --name laptop --room lab --scope 'files=a/*' --scope 'files.read=*'")
    lab.sh(f"mkdir one/a; touch one/a/x one/a/y; {SYNC} one; mv one/a/x one/x")
    lab.sh.refused(f"CONCLAVE_TOKEN={token} {SYNC} one", '"x"')
    assert set(lab.files("lab")) == {"a/x", "a/y"}
    lab.sh(f"mv one/a/y one/y; {SYNC} one")
    assert set(lab.files("lab")) == {"x", "y", f"a/{MARK}"}
    lab.sh(f"rmdir one/a; {SYNC} one; mv one/x one/t; mkdir one/x; mv one/t one/x/; {SYNC} one")
    assert set(lab.files("lab")) == {"x/t", "y"}


def test_emptied_folder_needs_consent_but_a_renamed_one_does_not(lab):
    lab.sh(f"mkdir one/a; cd one/a; touch $(seq 50); cd ../..; {SYNC} one; mv one/a one/b; {SYNC} one; rm -r one/*")
    lab.sh.refused(f"{SYNC} one", "50 of 50 files have vanished")
    lab.sh(f"rm one/.conclave-sync.json; {SYNC} one")
    assert len(files("one")) == 50
    lab.sh(f"rm -r one/*; {SYNC} one --allow-mass-delete")
    assert not lab.files("lab")


def test_unmounted_disk_deletes_nothing(lab):
    lab.sh(f"mkdir one/disk; mount -t tmpfs tmpfs one/disk; touch one/disk/a one/b; {SYNC} one; umount one/disk")
    lab.sh.refused(f"{SYNC} one", "unmounted")
    assert set(lab.files("lab")) == {"b", "disk/a"}


def test_unreadable_folder_and_overlong_name_stop_only_themselves(lab):
    user = "setpriv --bounding-set=-dac_override,-dac_read_search"
    lab.sh(f"mkdir -m 0 one/lost+found; mkdir one/a; touch one/a/x; {user} {SYNC} one; chmod 0 one/a; touch one/b")
    lab.sh.refused(f"{user} {SYNC} one", '"a": cannot be read')
    lab.sh.refused(f"{user} conclave room files put lab one put", '"a" cannot be read')
    lab.put("lab", "n" * 300, b"")
    lab.sh.refused(f"{SYNC} two", 'nnn": a name in the path is too long')
    lab.sh(f"{SYNC} two --for-container")
    assert set(files("two")) == {"a/x", "b", "put/b"}


def test_dry_run_changes_nothing_and_exclusion_deletes_nothing(lab):
    lab.put("lab", "theirs.tmp", b"")
    lab.sh("mkdir one/.git; touch one/.git/x one/a; conclave room files put lab one --dry-run")
    assert lab.sh(f"{SYNC} one --dry-run --exclude .git") == "would upload     a\nwould download   theirs.tmp"
    lab.sh(f"{SYNC} absent --dry-run; test ! -e absent")
    assert (set(os.listdir("one")), set(lab.files("lab"))) == ({".git", "a"}, {"theirs.tmp"})
    lab.sh(f"{SYNC} one; rm one/theirs.tmp; {SYNC} one --exclude '*.tmp' --exclude .git/; {SYNC} one")
    lab.sh("conclave room files put lab one --exclude .git --exclude /theirs.tmp")
    assert set(lab.files("lab")) == {".git/x", "a", "theirs.tmp", "one/a"}


def test_watching_sends_only_the_change_and_survives_a_restore(lab, watch):
    def traffic():
        return int(re.search(r"lo:\s*(\d+)", Path("/proc/net/dev").read_text())[1])

    def download(name):
        before = traffic()
        lab.put("lab", name, b"")
        until("a download", Path("one", name).exists)
        return traffic() - before

    lab.sh(f"(cd one; touch $(seq -f %0200g 300)); {SYNC} one; conclave backup allow-effects; conclave backup create")
    watch("one")
    assert min(download(f"note-{number}") for number in range(5)) < 300 * 200
    lab.sh("mkdir -p one/a/b; echo >one/a/b/c; mv one/a one/moved; echo >one/moved/b/d")
    listing = "conclave room files list lab moved -r"
    until("the uploads", lambda: lab.sh(listing).count("moved/b/") == 2)
    kept = files("one")
    lab.restore()
    until("the uploads after the restore", lambda: "moved/b/d" in lab.sh(listing))
    assert files("one") == kept
    lab.sh("rm -r one/*")
    until("the refusal", lambda: "have vanished" in Path("one.log").read_text())
    assert len(lab.sh.json("conclave room files list lab -r")) > 300


class Story:
    """Every written content is unique. `given_up` has each path and content that a user replaced, moved or deleted."""

    def __init__(self, cluster, seed):
        self.cluster, self.random = cluster, random.Random(seed)
        self.contents = (b"%04d" % number for number in itertools.count())
        self.given_up = set()
        # A token for only this room would end with its deletion.
        self.token = cluster.sh("conclave token create --name laptop --room 'lab*' --scope files")

    def change(self, side):
        before = self.cluster.files("lab") if side == "room" else files(side)
        old, new = self.random.choice(sorted(before) or PATHS), self.random.choice(PATHS)
        (self.change_room if side == "room" else self.change_folder)(side, old, new)
        self.given_up |= before.items() - (self.cluster.files("lab") if side == "room" else files(side)).items()

    def change_room(self, _, old, new):
        write = ("PUT", new, next(self.contents))
        move = ("POST", f"{old}:move", {"newPath": new, "overwrite": True})
        method, path, body = self.random.choice([write, write, move, ("DELETE", old, None)])
        self.cluster.gateways[0].fetch(f"/v1/rooms/lab/files/{path}", self.token, method, body)

    def change_folder(self, side, old, new):
        write = f"rm -rf {new}/; printf {next(self.contents).decode()} >{new}; touch -d 2020-01-01 {new}"
        script = self.random.choice([write, write, write, f"mv -T {old} {new}", f"rm {old}", "rm -r d", "mv -T f d"])
        self.cluster.sh.attempt(f"cd {side}; mkdir -p $(dirname {new}); {script}")

    def sync(self, folder, killed_after_lines=None):
        before = files(folder)
        variables = self.cluster.sh.variables | {"CONCLAVE_TOKEN": self.token}
        with subprocess.Popen([*SYNC.split(), folder], env=variables, stdout=subprocess.PIPE) as process:
            lines = list(itertools.islice(process.stdout, killed_after_lines))
            if killed_after_lines:
                process.kill()
        kept = set(files(folder).values())
        assert {file for file in before.items() if file[1] not in kept} <= self.given_up, lines
        return lines or process.returncode

    def play(self, steps):
        for _ in range(steps):
            if self.random.random() < 0.6:
                self.change(self.random.choice(["one", "two", "room"]))
            else:
                self.sync(self.random.choice(["one", "two"]), self.random.choice([None, None, 1, 2]))


def test_sync_removes_only_content_that_a_user_had_seen_and_given_up(lab):
    ways_back = [lambda: lab.sh("conclave rooms delete lab; conclave rooms import lab saved"), lab.restore]
    for seed in range(40 if in_full_form("40 random stories of sync") else 2):
        print(f"seed {seed}")
        story = Story(lab, seed)
        story.play(story.random.randrange(10, 40))
        lab.sh("rm -f saved; conclave rooms export lab saved; conclave backup allow-effects; conclave backup create")
        story.play(story.random.randrange(10, 40))
        ways_back[seed % 2]()
        story.play(30)
        assert any(not any([story.sync("one"), story.sync("two")]) for _ in range(6)), "the folders never settle"
        in_room = {path: content for path, content in lab.files("lab").items() if not path.endswith(MARK)}
        assert files("one") == files("two") == in_room
        lab.sh("conclave room files delete lab / -r")
        for folder in ["one", "two"]:
            shutil.rmtree(folder)
            os.mkdir(folder)


def test_private_file_stays_private_in_a_conflict_and_on_another_machine(lab):
    lab.sh(f"umask 022; echo first >one/.env; chmod 600 one/.env; echo >one/open; {SYNC} one; {SYNC} two")
    lab.sh("umask 022; conclave room files get lab / got; echo mine >one/.env")
    lab.put("lab", ".env", b"theirs")
    lab.sh(f"umask 022; {SYNC} one")
    paths = ["one/.env", *Path("one").glob(".env.conflict-*"), "two/.env", "got/.env", "two/open"]
    assert [Path(path).stat().st_mode & 0o777 for path in paths] == [0o600] * 4 + [0o644]
    shutil.rmtree("got")


def test_file_or_folder_that_gets_a_name_outside_utf8_stays_in_the_room(lab):
    lab.sh(f"mkdir one/d; echo a >one/a; echo b >one/d/b; echo c >one/c; {SYNC} one; rm one/c")
    Path("one/a").rename(os.fsdecode(b"one/\xe4"))
    Path("one/d").rename(os.fsdecode(b"one/\xfc"))
    lab.sh.refused(f"{SYNC} one", "not UTF-8")
    assert set(lab.files("lab")) == {"a", "d/b"}
    Path(os.fsdecode(b"one/\xe4")).rename("one/ä")
    shutil.rmtree(os.fsdecode(b"one/\xfc"))
    lab.sh(f"{SYNC} one")
    assert set(lab.files("lab")) == {"ä"}


def test_file_that_changes_during_put_is_not_stored(lab):
    Path("one/data").write_bytes(bytes(8 << 20))
    command = ["conclave", "room", "files", "put", "lab", "one/data", "data"]
    put = subprocess.Popen(command, env=lab.sh.variables, stderr=subprocess.PIPE)
    for counter in itertools.takewhile(lambda _: put.poll() is None, itertools.count()):
        os.utime("one/data", (counter, counter))
    assert b"changed during the upload" in put.stderr.read()
    assert lab.files("lab") == {}
