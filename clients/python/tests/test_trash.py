"""The trash, also through fsspec. Needs CONCLAVE_API_KEY."""

import asyncio
import json
import os
import re
import subprocess
import uuid
from datetime import UTC, datetime, timedelta

import fsspec
import pytest

import conclave.blocking
from conclave import errors, v1


@pytest.fixture(scope="module")
def owner():
    with conclave.blocking.connect(token=os.environ["CONCLAVE_API_KEY"]) as client:
        yield client


@pytest.fixture
def operator():
    """Starts a cluster, whose link to the console has an operator's token."""
    command = [os.environ["CONCLAVE_BIN"], "dev", "--ephemeral", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0"]
    with subprocess.Popen(command, env={}, stdout=subprocess.PIPE, text=True) as dev:
        try:
            link = next(filter(None, (re.search(r"(http\S+)/console/\S*#token=(\S+)", line) for line in dev.stdout)))
            with conclave.blocking.connect(*link.groups()) as client:
                yield client
        finally:
            dev.terminate()


async def test_folder_comes_back_with_one_call_without_other_deletions(room, monkeypatch):
    paths = [f"a/{n:03}" for n in range(130)]
    await asyncio.gather(*(room.files.write(path, path) for path in [*paths, "a/earlier", "a/meanwhile", "ab"]))
    await room.files.delete("a/earlier")
    commit = room.commit

    async def commit_and_delete_another(tx):
        response = await commit(tx)
        await room.files.delete("a/meanwhile")
        return response

    monkeypatch.setattr(room, "commit", commit_and_delete_another)
    deletion = await room.files.delete_folder("a")
    assert [file.path async for file in room.files.list()] == ["ab"]
    assert await room.trash.restore(json.loads(json.dumps(deletion))) == 130
    assert [file.path async for file in room.files.list()] == [*paths, "ab"]
    for gone in [deletion, await room.files.delete_folder("absent")]:
        with pytest.raises(errors.TrashEntryNotFound):
            await room.trash.restore(gone)
    with pytest.raises(errors.FieldInvalid):
        await room.files.delete_folder("/")
    with pytest.raises(TypeError, match="list of paths"):
        await room.files.delete_many("ab")


def test_fsspec_undoes_a_removal_by_its_result_or_by_its_path(blocking_room):
    fs, name = fsspec.filesystem("conclave"), blocking_room.name
    files = {f"{name}/{path}": path.encode() for path in ["a/1.csv", "a/b/2.csv", "a/3.txt", "ab"]}
    fs.pipe(files)
    fs.rm(f"{name}/ab")
    fs.rm(f"{name}/a/3.txt")
    assert fs.restore(fs.rm(f"{name}/a", recursive=True)) == 2
    fs.rm(f"{name}/a", recursive=True)
    with pytest.raises(FileNotFoundError):
        fs.restore(f"{name}/a", since=datetime.now(UTC) + timedelta(hours=1))
    assert (fs.restore(f"conclave://{name}/a"), fs.restore(f"{name}/ab")) == (3, 1)
    assert fs.cat(fs.find(name)) == files


def test_restore_replaces_nothing_and_says_what_stays_in_the_trash(blocking_room):
    files, trash = blocking_room.files, blocking_room.trash
    for path in ["a/1", "a/2"]:
        files.write(path, "old")
    deletion = files.delete_folder("a/")
    files.write("a/2", "new")
    with pytest.raises(errors.ConclaveError, match="1 of the entries stay in the trash, such as a/2"):
        trash.restore(deletion)
    [entry] = trash.list()
    assert (entry.kind, entry.path, entry.size_bytes) == ("file", "a/2", 3)
    assert entry.expire_time - entry.delete_time == timedelta(days=7)
    trash.restore(entry, new_path="a/3")
    assert [files.read(f"a/{n}") for n in "123"] == [b"old", b"new", b"old"]


def test_document_database_table_and_memory_come_back(blocking_room):
    room = blocking_room
    room.documents.insert("notes", "kept")
    bank, facts = room.database("bank", create=True), room.memory("facts", create=True)
    bank.execute("CREATE TABLE t AS SELECT 7 AS n")
    room.tables.insert("rows", [{"n": 8}])
    facts.ingest("likes tea")
    deletion = room.documents.delete("notes") + bank.delete() + room.tables.drop("rows") + facts.delete()
    assert sorted(entry.kind for entry in room.trash.list()) == ["database", "document", "memory", "table"]
    assert [entry.path for entry in room.trash.list(kind="table")] == ["rows"]
    assert room.trash.restore(deletion) == 4
    assert room.documents.read("notes") == {"text": "kept"}
    assert [*bank.query("SELECT n FROM t"), *room.tables.query("SELECT n FROM rows")] == [{"n": 7}, {"n": 8}]
    assert facts.recall("tea")[0].text == "likes tea"


def test_room_is_locked_deleted_restored_and_purged(blocking_client, owner):
    client, id = blocking_client, f"Org:{uuid.uuid4().hex}/A"
    room = client.room(id, create=True)
    room.state.put("n", 1)
    room.lock_deletion()
    with pytest.raises(errors.DeletionLocked):
        client.delete_room(id)
    owner.room(id).unlock_deletion()
    first, second = room.delete(), client.room(id, create=True).delete()
    assert [entry.id for entry in client.trash.list(room=id)] == [second[0]["id"], first[0]["id"]]
    assert [(entry.room_id, entry.annotations) for entry in client.trash.list(room=id)] == [(id, {"id": id})] * 2
    with pytest.raises(errors.FieldInvalid, match="own name"):
        client.trash.restore(first, new_path="other")
    client.trash.restore(first)
    assert client.room(id).state.get("n") == 1
    with pytest.raises(errors.RoomExists):
        client.trash.restore(second)
    token = conclave.sign_token("ada", ["admin"], rooms="*")
    with conclave.blocking.connect(token=token) as admin, pytest.raises(errors.ScopeMissing):
        admin.trash.purge(second)
    assert (owner.trash.purge(second), owner.delete_room(id, purge=True)) == (1, [])
    assert not list(client.trash.list(room=id))


def test_purge_refuses_a_filter_that_selects_too_much_by_mistake(blocking_room, owner):
    room = owner.room(blocking_room.name)
    for path in "abc":
        room.files.write(path, path)
    room.files.delete_many(["a", "b"])
    room.files.delete("c", purge=True)
    for conditions in [{}, {"path": None}, {"id": ""}, {"kind": "files"}]:
        with pytest.raises(errors.FieldInvalid):
            room.trash.purge(**conditions)
    with pytest.raises(TypeError, match="prefix"):
        room.trash.purge(prefix="a")
    with pytest.raises(errors.FieldInvalid, match="`room`"):
        owner.trash.restore(path="a")
    assert (room.trash.purge([]), room.trash.purge(path="a"), room.trash.purge(all=True)) == (0, 1, 1)


def test_project_is_locked_deleted_restored_and_purged(operator):
    projects, name = operator.projects, f"shop-{uuid.uuid4().hex}"
    operator.raw.create_project(v1.CreateProjectRequest(name=f"projects/{name}"))
    projects.lock_deletion(name)
    with pytest.raises(errors.DeletionLocked):
        projects.delete(name)
    projects.unlock_deletion(name)
    entry = projects.delete(name)
    assert entry.id in [one.id for one in projects.deleted()]
    projects.restore(name, id=entry.id, with_keys=True)
    assert not operator.raw.get_project(v1.GetProjectRequest(name=f"projects/{name}")).project.restoring
    projects.delete(name)
    projects.purge(name)
    with pytest.raises(errors.TrashEntryNotFound):
        projects.restore(name)
