"""The command line undoes deletions, and lists and deletes a group of rooms."""

import hashlib
import json
import os
import pty
import subprocess

import pytest
from harness import until

FOLDER = "it's $(touch run) a"
QUOTED = '"it\'s \\$(touch run) a"'


@pytest.fixture
def sh(platform, tenant):
    platform.sh.variables["CONCLAVE_TOKEN"] = tenant.key
    yield platform.sh
    platform.sh.variables["CONCLAVE_TOKEN"] = platform.cluster.token


def at_terminal(sh, script, **variables):
    """Runs a script whose standard error is a terminal, and returns the undo that it offers."""
    reader, terminal = pty.openpty()
    options = {"cwd": sh.folder, "env": sh.variables | variables, "timeout": sh.limit_seconds}
    subprocess.run(["sh", "-ec", script], stdout=subprocess.DEVNULL, stderr=terminal, check=False, **options)
    os.write(terminal, b"end")
    said = b""
    while not said.endswith(b"end"):
        said += os.read(reader, 4096)
    os.close(terminal)
    os.close(reader)
    return "\n".join(line.partition(": ")[2] for line in said.decode().splitlines() if line.startswith("to undo this"))


def paths(sh):
    return [file["path"] for file in sh.json("conclave room files list lab --recursive")]


def test_each_kind_comes_back_with_the_printed_command(sh):
    sh("""echo n > rows.csv; echo 7 >> rows.csv
        conclave room documents insert lab notes hello; conclave room files put lab rows.csv
        conclave room sql create lab shop; conclave room memory create lab facts
        conclave room table import lab orders rows.csv; conclave room table branch create lab trial""")
    (sh.folder / "commit.json").write_text(json.dumps({"writes": [{"deleteFile": {"name": "files/rows.csv"}}]}))
    for delete, read in [
        ("room documents delete lab notes", "room documents get lab notes"),
        ("room files delete lab rows.csv", "room files get lab rows.csv -"),
        ("room commit lab --file commit.json", "room files get lab rows.csv -"),
        ("room sql delete lab shop", "room sql get lab shop"),
        ("room memory delete lab facts", "room memory get lab facts"),
        ("room table drop lab orders", "room table query lab 'SELECT * FROM orders'"),
        ("room table query lab 'DROP TABLE orders'", "room table query lab 'SELECT * FROM orders'"),
        ("room table branch delete lab trial", "room table query lab --branch trial 'SELECT * FROM orders'"),
        ("rooms delete lab", "room files get lab rows.csv -"),
    ]:
        before = sh(f"conclave {read}")
        undo = at_terminal(sh, f"conclave {delete}")
        assert not sh.succeeds(f"conclave {read}"), delete
        sh(undo)
        assert sh(f"conclave {read}") == before, undo
    assert sh.json("conclave trash list") == []
    assert sh.attempt("conclave room files delete lab rows.csv").stderr == ""
    assert at_terminal(sh, "conclave room documents delete lab notes --purge") == ""
    assert [(entry["kind"], entry["path"]) for entry in sh.json("conclave trash list lab")] == [("file", "rows.csv")]


def test_folder_comes_back_without_what_was_deleted_before(sh):
    folder = sh.folder / "many"
    folder.mkdir()
    for number in range(131):
        (folder / f"{number:03}").write_text(str(number))
    sh("conclave room files put lab many; conclave room files delete lab many/000")
    before = paths(sh)
    address = sh.variables["CONCLAVE_ADDRESS"]
    undo = at_terminal(sh, f"unset CONCLAVE_ADDRESS; conclave room files delete lab many -r --address {address}")
    assert (paths(sh), f"--address='{address}'" in undo) == ([], True)
    sh("echo new | conclave room files put lab - many/001")
    sh.refused(undo, "1 of the entries did not come back")
    assert paths(sh) == before
    assert sh("conclave room files get lab many/001 -") == "new"
    sh("conclave trash restore lab --path many/001 --to old")
    assert sh("conclave room files get lab old -") == "1"


def test_folder_that_a_sync_deleted_comes_back_and_its_name_stays_text(sh):
    folder = sh.folder / "synced" / FOLDER
    folder.mkdir(parents=True)
    for name in "abc":
        (folder / name).write_text(name)
    sh("echo keep > synced/keep; conclave room files sync lab synced")
    # The upload lies between the deletions and the move, so the undo names the folder.
    sh(f"cd synced; mv {QUOTED}/c moved; rm -r {QUOTED}")
    undo = at_terminal(sh, "conclave room files sync lab synced")
    assert "--prefix=" in undo
    sh(f"{undo}; conclave room files sync lab synced")
    assert sorted(file.read_text() for file in folder.iterdir()) == ["a", "b", "c"]
    assert not (sh.folder / "run").exists()


def test_room_is_locked_copied_from_the_trash_and_purged(tenant, sh):
    sh("conclave room state put lab life --text first")
    sh("conclave room secrets put lab password swordfish")
    assert sh.json("conclave rooms lock lab")[0]["locked"]
    sh.refused("conclave rooms delete lab", "conclave rooms unlock")
    admin = sh(f"conclave token create --project {tenant.name} --name admin")
    sh.refused("conclave rooms unlock lab", "purge", CONCLAVE_TOKEN=admin)
    sh("conclave rooms unlock lab; conclave rooms delete lab; conclave rooms create lab")
    [entry] = sh.json("conclave trash list --kind room")
    sh.refused(f"conclave trash restore lab {entry['id']}", "--to")
    sh.refused("conclave trash restore lab --to copy", "ROOM_HAS_SECRETS", CONCLAVE_TOKEN=admin)
    sh("conclave trash restore lab --to copy --without-secrets", CONCLAVE_TOKEN=admin)
    assert "first" in sh("conclave room state get copy life")
    sh.refused(f"conclave trash purge lab {entry['id']} --yes", "purge", CONCLAVE_TOKEN=admin)
    assert sh.json("conclave trash purge --all-rooms --kind file --yes") == {"purged": 0}
    assert sh.json(f"conclave trash purge lab {entry['id']} --yes") == {"purged": 1}
    sh.refused("conclave rooms delete lab --purge; conclave trash restore lab", "TRASH_ENTRY_NOT_FOUND")


def test_token_for_a_group_lists_follows_deletes_and_restores_its_rooms(tenant, sh):
    def digest(text):
        return hashlib.sha256(text.encode()).hexdigest()[:24]

    names = {chat: f"0z0{digest('Org:42')}{digest(f'Org:42/{chat}')}" for chat in "abcd"}
    for chat, name in names.items():
        sh(f"conclave rooms create {name} --annotation id=Org:42/{chat} --annotation {chat}=")
    sh(f"conclave rooms delete {names['d']}; conclave room state put {names['b']} key --text 1")
    own = {"CONCLAVE_TOKEN": sh(f"conclave token create --project {tenant.name} --name ada --room 'Org:42/*'")}

    def chats(rooms):
        return "".join(room["annotations"]["id"][-1] for room in rooms)

    assert chats(sh.json("conclave rooms list --order id --page-size 2", **own)) == "abc"
    assert chats(sh.json("conclave rooms list --order activity --limit 2", **own)) == "bc"
    assert chats(sh.json("conclave rooms list --prefix Org:42/ --annotation c")) == "c"

    command = ["conclave", "rooms", "list", "--follow", "--order", "activity", "--output", "json"]
    seen = sh.folder / "followed"
    with seen.open("w") as output, subprocess.Popen(command, env=sh.variables | own, stdout=output) as follower:
        try:
            until("the first list", lambda: seen.read_text().endswith("\n"))
            sh(f"conclave room state put {names['a']} key --text 1")
            until("the next list", lambda: seen.read_text().count("\n") == 2)
        finally:
            follower.kill()
    assert [chats(json.loads(line)) for line in seen.read_text().splitlines()] == ["bca", "abc"]

    sh(f"conclave rooms lock {names['c']}")
    undo = at_terminal(sh, "conclave rooms delete --prefix Org:42/ --yes", **own)
    assert chats(sh.json("conclave rooms list", **own)) == "c"
    sh.refused("conclave rooms delete --prefix Org:42/ --yes", "locked rooms are left")
    sh(undo, **own)
    assert chats(sh.json("conclave rooms list --order id", **own)) == "abc"
    assert sh.succeeds("conclave rooms get lab")
