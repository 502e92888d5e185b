"""Damages each kind of file in a repository. `verify` must name what is lost, and a restore must bring all else."""

import contextlib
import json
import os
from pathlib import Path

import pytest
from harness import Cluster, Store, in_full_form, until

MIB = 1 << 20
SAVED = {
    "films": {"film": os.urandom(3 * MIB), "cut": os.urandom(MIB + 1), "list": b"two films"},
    "scans": {"early": b"first", "scan": os.urandom(MIB), "empty": b""},
    "notes": {"note": b"small"},
    "texts": {},
}
DAMAGES = {
    "flipped": lambda data: data[:20] + bytes([data[20] ^ 1]) + data[21:],
    "cut off": lambda data: data[:-3],
    "removed": None,
}


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("damage"))
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups", **Store().settings)
    for room, files in SAVED.items():
        cluster.sh(f"conclave rooms create {room}; conclave room queue send {room} jobs --text waiting")
        for path, content in files.items():
            cluster.put(room, path, content)
    cluster.sh("for key in a b c; do conclave room state put notes $key $(seq -s, 5000); done")
    cluster.sh("conclave room sync insert texts page Hello; conclave backup create")
    with contextlib.chdir(cluster.sh.folder):
        yield cluster
    cluster.close()


@contextlib.contextmanager
def damaged(files, how):
    contents = {file: file.read_bytes() for file in files}
    for file, content in contents.items():
        file.unlink()
        if DAMAGES[how]:
            file.write_bytes(DAMAGES[how](content))
    try:
        yield
    finally:
        for file, content in contents.items():
            file.write_bytes(content)


def repository():
    return sorted(file for file in Path("backups").rglob("*") if file.is_file())


def part_with(content):
    return next(file for file in repository() if content[1000:1032] in file.read_bytes())


def verify(cluster, file, flags=""):
    done = cluster.sh.attempt(f"conclave backup verify --output json {flags}")
    report = json.loads(done.stdout)
    assert done.returncode == 1 and file.name in str(report["problems"]), done
    return frozenset((loss["room"], loss["path"]) for loss in report["lost"])


def check_restore(cluster, lost):
    report = json.loads(cluster.restore("--output json" + " --accept-losses" * bool(lost)))
    assert {(loss["room"], loss["path"]) for loss in report["lost"]} == lost
    for room, files in SAVED.items():
        if (room, None) in lost:
            cluster.sh(f"conclave rooms create {room}")
            continue
        assert cluster.files(room) == {path: content for path, content in files.items() if (room, path) not in lost}
        assert "waiting" in cluster.sh(f"conclave room queue peek {room} jobs")
    assert ("texts", None) in lost or "Hello" in cluster.sh("conclave room sync show texts page")
    cluster.sh("conclave rooms delete scans; conclave rooms create scans")
    assert "ERROR" not in cluster.hosts[0].log()


def test_each_file_costs_only_what_verify_names(saved):
    is_full = in_full_form("a restore after each damage of each file")
    by_loss = {}
    for number, file in enumerate(repository()):
        for how in DAMAGES if is_full else [list(DAMAGES)[number % 3]]:
            with damaged([file], how):
                lost = verify(saved, file, "" if how == "flipped" else "--percent 1")
                if is_full:
                    check_restore(saved, lost)
            by_loss.setdefault(lost, []).append(file)
    for loss in [("films", "film"), ("films", "cut"), ("scans", "scan"), ("texts", None)]:
        assert frozenset([loss]) in by_loss
    # A part and its spare differ only in their checksums.
    harmless = {file.read_bytes()[:-32]: file for file in by_loss[frozenset()]}
    with damaged(harmless.values(), "removed"):
        check_restore(saved, frozenset())
    together = [by_loss[frozenset([loss])][0] for loss in [("films", "film"), ("scans", "scan"), ("texts", None)]]
    for files in [together, by_loss[frozenset([("notes", None)])][:1]]:
        with damaged(files, "flipped"):
            check_restore(saved, verify(saved, files[0]))


def test_loss_needs_consent_and_a_repaired_part_is_read_again(saved):
    restore = f"conclave backup restore --data data-0 --listen {saved.hosts[0].address}"
    saved.stop()
    with damaged([part_with(SAVED["films"]["film"]), part_with(SAVED["scans"]["scan"])], "flipped"):
        saved.sh.refused(f"rm -r data-0; {restore}", 'file "film" of room default/films, file "scan"')
        saved.sh.refused("conclave backup restore-file --room films --path / --to out", "1 of 3 files failed")
        assert set(os.listdir("out")) == {"cut", "list"} and Path("out/cut").read_bytes() == SAVED["films"]["cut"]
    assert "lost" not in saved.sh(restore)
    saved.resume()
    assert {room: saved.files(room) for room in SAVED} == SAVED
    one_file = "conclave backup restore-file --room scans --path scan"
    saved.sh(one_file)
    assert Path("scan").read_bytes() == SAVED["scans"]["scan"]
    saved.sh.refused(f"echo newer >scan; {one_file}", "another file has its name")


def test_room_comes_back_without_its_lost_file(saved):
    saved.add_worker()
    with damaged([part_with(SAVED["films"]["film"][2 * MIB :])], "removed"):
        report = saved.sh.json("conclave backup restore-room --room films --to rest --accept-losses")
    assert '"film"' in report["warnings"][0] and set(saved.files("rest")) == {"cut", "list"}
    assert saved.sh.json("conclave room files uploads rest") == []


def test_next_backup_repairs_and_prune_waits_for_it(saved):
    until("the hold", lambda: "effects are held" in saved.sh.attempt("conclave status").stderr)
    saved.sh("conclave backup allow-effects")
    assert "effects are held" not in saved.sh.attempt("conclave status").stderr
    part = part_with(SAVED["scans"]["scan"])
    with damaged([part, Path("backups/conclave-backups.json")], "cut off"):
        saved.sh.refused("conclave backup prune --keep-daily 1", "cut off")
        saved.sh("conclave backup create; conclave backup verify")
    with damaged([part], "flipped"):
        saved.sh("conclave backup create --verify 100; conclave backup prune --keep-daily 1; conclave backup verify")
    saved.sh("cp -r backups/parts nested; mv nested backups/parts/parts")
    foreign = set(Path("backups/parts/parts").rglob("*"))
    saved.sh("conclave backup prune --keep-last 1")
    assert set(Path("backups/parts/parts").rglob("*")) == foreign
    saved.sh("rm -r backups/parts/parts")
    saved.sh.refused("echo another token of a cluster >t; conclave backup verify --cluster-token-file t", "another cluster token")


def test_skipped_content_has_the_parts_of_a_full_backup_and_is_read_again_if_one_is_lost(cluster):
    def content():
        return {part for part in (cluster.sh.folder / "backups/parts").glob("*/*") if part.stat().st_size > MIB // 8}

    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    cluster.sh("conclave rooms create lab")
    files = {"film": os.urandom(6 * MIB), "later": os.urandom(MIB)}
    for path, data in files.items():
        cluster.put("lab", path, data)
        cluster.sh("conclave backup create; conclave backup prune --keep-last 1")
    skipping = content()
    cluster.sh("conclave backup create --full; conclave backup prune --keep-last 1")
    assert content() == skipping
    next(part for part in skipping if files["film"][3 * MIB :][:32] in part.read_bytes()).unlink()
    cluster.sh("conclave backup create; conclave backup verify")
    assert content() == skipping
    cluster.restore()
    assert cluster.files("lab") == files


def test_lost_database_is_left_out_and_a_vanished_repository_is_noticed(cluster):
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="backups")
    cluster.add_table_server()
    cluster.sh("conclave rooms create lab; for name in shop small; do conclave room sql create lab $name; done")
    cluster.sh("conclave room sql run lab shop 'CREATE TABLE t AS SELECT randomblob(6000000)'")
    cluster.sh("conclave backup create; mv backups unmounted; mkdir backups")
    cluster.sh.refused("conclave backup create", "mount its disk")
    cluster.sh("conclave backup create --new-repository")
    # The database's snapshot leaves a replaced copy of the blob, whose loss costs nothing. Any large part may be of it.
    for part in list((cluster.sh.folder / "backups/parts").glob("*/*")):
        if part.stat().st_size > MIB // 8:
            part.unlink()
    report = json.loads(cluster.restore("--output json --accept-losses"))
    assert [(loss["room"], loss["path"]) for loss in report["lost"]] == [("lab", "databases/shop")]
    cluster.add_table_server()
    assert [database["name"] for database in cluster.sh.json("conclave room sql list lab")] == ["small"]
