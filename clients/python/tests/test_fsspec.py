"""fsspec's own tests for file systems, and what they leave out."""

import pickle
from collections import Counter

import fsspec
import pytest
from fsspec.tests import abstract

from conclave._connection import Connection


class TestFileSystem(
    abstract.AbstractCopyTests,
    abstract.AbstractGetTests,
    abstract.AbstractPutTests,
    abstract.AbstractOpenTests,
    abstract.AbstractPipeTests,
    abstract.AbstractFixtures,
):
    @pytest.fixture
    def fs(self):
        return fsspec.filesystem("conclave")

    @pytest.fixture
    def fs_path(self, blocking_room):
        return blocking_room.name

    @pytest.fixture
    def supports_empty_directories(self):
        return False

    def test_append_move_and_negative_range(self, fs, fs_path):
        for text in ["one", "two"]:
            with fs.open(f"{fs_path}/a", "a") as file:
                file.write(text)
        fs.mv(f"{fs_path}/a", f"{fs_path}/b/")
        assert fs.find(fs_path) == [f"{fs_path}/b/a"]
        assert pickle.loads(pickle.dumps(fs)).cat_file(f"{fs_path}/b/a", -4, -1) == b"etw"

    def test_find_agrees_with_a_walk_of_the_folders(self, fs, fs_path):
        fs.pipe({f"{fs_path}/{path}": b"" for path in ["a.txt", "a/b/c/d", "a/e"]})
        for path in [fs_path, f"{fs_path}/a", f"{fs_path}/a.txt", f"{fs_path}/absent", "absent/a"]:
            assert fs.find(path, withdirs=True) == fsspec.AbstractFileSystem.find(fs, path, withdirs=True)

    def test_listings_keep_the_id_by_which_a_room_was_named(self, fs, fs_path, blocking_client):
        blocking_client.room(id := fs_path.upper(), create=True)
        fs.pipe(f"{id}/a/b.txt", b"")
        assert fs.glob(f"{id}/*/*.txt") == [f"{id}/a/b.txt"]

    def test_open_file_keeps_its_version(self, fs, fs_target):
        fs.pipe(fs_target, b"old")
        with fs.open(fs_target) as file:
            fs.pipe(fs_target, b"new")
            assert file.read() == b"old"

    def test_failed_block_writes_no_file(self, fs, fs_target):
        with pytest.raises(KeyError), fs.open(fs_target, "wb", block_size=1) as file:
            file.write(b"half")
            raise KeyError
        with pytest.raises(FileNotFoundError):
            fs.rm(fs_target)

    def test_move_into_its_own_source_keeps_every_file(self, fs, fs_path):
        for name in ["may", "june"]:
            fs.pipe(f"{fs_path}/in/{name}", name.encode())
            fs.mv(f"{fs_path}/in/*", f"{fs_path}/in/done/", recursive=True)
        fs.mv(f"{fs_path}/in", f"{fs_path}/in/old", recursive=True)
        assert fs.cat(fs.find(fs_path)) == {f"{fs_path}/in/old/done/{name}": name.encode() for name in ["may", "june"]}

    def test_move_in_which_one_file_would_replace_another_changes_nothing(self, fs, fs_path):
        files = {f"{fs_path}/{path}": path.encode() for path in ["a/x", "b/x"]}
        fs.pipe(files)
        for target in [f"{fs_path}/c/", list(reversed(files))]:
            with pytest.raises(FileExistsError):
                fs.mv(list(files), target)
        assert fs.cat(fs.find(fs_path)) == files

    def test_move_with_maxdepth_leaves_the_deeper_files(self, fs, fs_path):
        fs.pipe({f"{fs_path}/a/{path}": b"" for path in ["x", "y", "deep/z"]})
        fs.mv(f"{fs_path}/a", f"{fs_path}/b", recursive=True, maxdepth=1)
        assert fs.find(fs_path) == [f"{fs_path}/{path}" for path in ["a/deep/z", "b/x", "b/y"]]

    def test_name_of_an_existing_file_is_no_pattern(self, fs, fs_path, tmp_path):
        named = f"{fs_path}/r[1].pdf"
        fs.pipe({named: b"named", f"{fs_path}/r1.pdf": b"other"})
        fs.get(named, str(tmp_path / "got"))
        fs.cp(named, f"{fs_path}/copy")
        assert fs.cat(named) == fs.cat(f"{fs_path}/copy") == (tmp_path / "got").read_bytes() == b"named"
        fs.rm(named)
        assert fs.find(fs_path) == [f"{fs_path}/copy", f"{fs_path}/r1.pdf"]

    def test_folder_takes_a_commit_for_many_files_and_one_read_for_each(self, fs, fs_path, tmp_path, monkeypatch):
        files = {f"{n % 7}/{n}.txt": b"%d" % n for n in range(130)} | {"z/empty": b"", "z/large": bytes(300_000)}
        write_files(tmp_path / "up", files)
        calls, call, in_flight = Counter(), Connection.call, []

        async def counted(self, method, *more, **options):
            calls[method.partition(".")[2]] += 1
            calls["rounds"] += not in_flight
            in_flight.append(method)
            try:
                return await call(self, method, *more, **options)
            finally:
                in_flight.pop()

        monkeypatch.setattr(Connection, "call", counted)
        progress = fsspec.Callback()
        fs.put(str(tmp_path / "up"), f"{fs_path}/a", recursive=True, callback=progress, metadata={"by": "ada"})
        assert (calls["Commit"], calls["PutFile"], progress.value, progress.size) == (2, 0, 132, 132)
        calls.clear()
        fs.get(f"{fs_path}/a", str(tmp_path / "down"), recursive=True)
        assert calls["ReadFile"] == len(files) and calls["GetFile"] < 5 and calls["rounds"] < 20
        assert {path: (tmp_path / "down" / path).read_bytes() for path in files} == files
        details = fs.info(f"{fs_path}/a/0/0.txt")
        assert (details["content_type"], details["metadata"]) == ("text/plain", {"by": "ada"})

    def test_put_names_the_file_that_fails_and_waits_for_a_transaction(self, fs, fs_path, tmp_path):
        write_files(tmp_path, dict.fromkeys("abc", b"new"))
        fs.pipe(f"{fs_path}/one/b/x", b"old")
        with pytest.raises(FileExistsError, match="one/b"):
            fs.put(f"{tmp_path}/", f"{fs_path}/one", recursive=True)
        fs.pipe(f"{fs_path}/two/b", b"old")
        with pytest.raises(FileExistsError):
            fs.put(f"{tmp_path}/", f"{fs_path}/two", recursive=True, mode="create")
        assert fs.cat(fs.find(f"{fs_path}/two")) == {f"{fs_path}/two/a": b"new", f"{fs_path}/two/b": b"old"}
        with fs.transaction:
            fs.put(f"{tmp_path}/", f"{fs_path}/three", recursive=True)
            assert fs.find(f"{fs_path}/three") == []
        assert len(fs.find(f"{fs_path}/three")) == 3

    def test_get_copies_the_whole_of_a_file_that_has_grown_since_the_listing(self, fs, fs_path, tmp_path):
        class Growing(fsspec.Callback):
            def set_size(self, _):
                fs.pipe(f"{fs_path}/a/x", bytes(300_000))

        fs.pipe(f"{fs_path}/a/x", b"small")
        fs.get(f"{fs_path}/a/", str(tmp_path), recursive=True, callback=Growing())
        assert (tmp_path / "x").read_bytes() == bytes(300_000)


def write_files(folder, files):
    for path, content in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)
