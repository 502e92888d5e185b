"""An fsspec file system for `conclave://ROOM/PATH`. Needs the extra `fsspec`."""

import errno
import functools
import os
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from glob import has_magic
from typing import Any

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.spec import AbstractBufferedFile, AbstractFileSystem
from fsspec.utils import other_paths

from conclave import blocking, errors, v1
from conclave._copies import Copies
from conclave._credential import Token
from conclave._transport.base import Options
from conclave.files import WriteOptions
from conclave.trash import Deletion, TrashFilter

MAX_CACHED_ROOMS = 256
_ERROR_NUMBERS = {
    "FILE_NOT_FOUND": errno.ENOENT,
    "ROOM_NOT_FOUND": errno.ENOENT,
    "TRASH_ENTRY_NOT_FOUND": errno.ENOENT,
    "FILE_VERSION_GONE": errno.ESTALE,
    "CONDITION_FAILED": errno.EEXIST,
    "PATH_CONFLICT": errno.EEXIST,
    "SCOPE_MISSING": errno.EACCES,
    "NAME_INVALID": errno.EINVAL,
    "FILES_FULL": errno.ENOSPC,
    "DISK_FULL": errno.ENOSPC,
}


class ConclaveFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Takes the arguments of `connect`. It has no empty folders, and never creates or deletes a room."""

    protocol = "conclave"

    def __init__(self, address: str | None = None, token: Token | None = None, **options: Any) -> None:
        super().__init__(**options)
        own = {name: value for name, value in options.items() if name in Options.__optional_keys__}
        self._client = blocking.connect(address, token, **own)
        self._room = functools.lru_cache(MAX_CACHED_ROOMS)(self._client.room)

    def ls(self, path: str, detail: bool = True, **_: Any) -> list[Any]:
        if self._strip_protocol(path):
            with self._at(path) as (room, inner):
                found = [_details(room, child) for child in room.files.folder(inner)]
            found = found if found or not inner else [self.info(path)]
        else:
            found = [_folder(room.name.removeprefix("rooms/")) for room in self._client.rooms()]
        found.sort(key=lambda details: details["name"])
        return found if detail else [details["name"] for details in found]

    def info(self, path: str, **_: Any) -> dict[str, Any]:
        if not self._strip_protocol(path):
            return _folder("")
        with self._at(path) as (room, inner):
            if inner and (file := room.files.stat(inner)):
                return _details(room, file)
            request = v1.ListFilesRequest(parent=room.path, prefix=inner and f"{inner}/", page_size=1)
            while not (page := room.raw.list_files(request)).files and page.next_page_token:
                request.page_token = page.next_page_token
            if inner and not page.files:
                raise errors.FileNotFound("no such file or folder")
            return _details(room, inner)

    def exists(self, path: str, **_: Any) -> bool:
        # The inherited method would also take an outage for a missing file.
        try:
            return bool(self.info(path))
        except FileNotFoundError:
            return False

    def isfile(self, path: str) -> bool:
        return self._file(path) is not None

    def find(
        self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any
    ) -> Any:
        if file := self._file(path):
            found = {file["name"]: file}
        elif maxdepth is None and self._strip_protocol(path):
            found = {name: details for name, details in self._tree(path) if withdirs or details["type"] == "file"}
        else:
            found = super().find(path, maxdepth, withdirs, detail=True, **options)
        return dict(sorted(found.items())) if detail else sorted(found)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **_: Any) -> bytes:
        if (start or 0) < 0 or (end or 0) < 0:
            start, end = slice(start, end).indices(self.size(path))[:2]
        with self._at(path) as (room, inner):
            return room.files.read(inner, start or 0, end)

    def pipe_file(self, path: str, value: bytes, mode: str = "overwrite", **options: Any) -> None:
        with self._at(path) as (room, inner):
            room.files.write(inner, value, **_write_options(options, 0 if mode == "create" else None))

    def cp_file(self, path1: str, path2: str, **_: Any) -> None:
        details = self.info(path1)
        if details["type"] == "file":
            with self._at(path1) as (source, old), self._at(path2) as (target, new):
                target.files.write(new, source.files.stream(old, etag=details["etag"]), **_write_options(details, None))

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **_: Any) -> list[str]:
        """Takes a path for a pattern only if nothing has exactly that name."""
        return sorted(self._expand(path, recursive, maxdepth))

    def copy(
        self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, *more: Any, **options: Any
    ) -> None:
        if self._only_looks_like_pattern(path1):
            pairs = self._pairs(path1, path2, recursive, maxdepth, self.isdir)
            path1, path2 = [old for old, _ in pairs], [new for _, new in pairs]
        super().copy(path1, path2, recursive, maxdepth, *more, **options)

    def get(
        self,
        rpath: Any,
        lpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **options: Any,
    ) -> None:
        copies = Copies(self)
        if self._only_looks_like_pattern(rpath):
            copies.expand_path(rpath, recursive, maxdepth)
            pairs = self._pairs(rpath, lpath, recursive, maxdepth, os.path.isdir)
            rpath, lpath = [old for old, _ in pairs], [new for _, new in pairs]
        AbstractFileSystem.get(copies, rpath, lpath, recursive, maxdepth=maxdepth)
        copies.download(callback, options)

    def put(
        self,
        lpath: Any,
        rpath: Any,
        recursive: bool = False,
        callback: Any = DEFAULT_CALLBACK,
        maxdepth: int | None = None,
        **options: Any,
    ) -> None:
        copies = Copies(self)
        AbstractFileSystem.put(copies, lpath, rpath, recursive, maxdepth=maxdepth, **options)
        copies.upload(callback, options)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_: Any) -> None:
        """Moves the files that match at the start. Changes nothing if one would replace another of them."""
        sources, targets = ([self._strip_protocol(one) for one in _as_list(path)] for path in (path1, path2))
        if sources == targets:
            return
        if not recursive and any(self.isdir(one) for one in sources if not self._is_pattern(one)):
            raise IsADirectoryError(errno.EISDIR, "a folder needs recursive=True", path1)
        pairs = self._pairs(path1, path2, recursive, maxdepth, self.isdir)
        if len(targets) == 1 and any(old == targets[0] for old, _ in pairs):
            pairs = [(old, new) for old, new in pairs if not f"{old}/".startswith(f"{targets[0]}/")]
        pairs = [(old, new) for old, new in pairs if old != new and self.info(old)["type"] == "file"]
        _check_overlap(pairs)
        for source, target in pairs:
            with self._at(source) as (room, old), self._at(target) as (other, new):
                if room.name == other.name:
                    room.files.move(old, new, overwrite=True)
                elif file := room.files.stat(old):
                    self.cp_file(source, target)
                    room.files.delete(old, if_revision=file.revision)

    def rm_file(self, path: str) -> Deletion:
        with self._at(path) as (room, inner):
            if self.info(path)["type"] != "file":
                raise IsADirectoryError(errno.EISDIR, "a folder needs recursive=True", path)
            return room.files.delete_many([inner])

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> Deletion:
        """Moves files to the trash, and returns the argument with which `restore` undoes exactly this call."""
        paths = self.expand_path(path, recursive=recursive, maxdepth=maxdepth)
        if len(paths) == 1 and not recursive:
            return self.rm_file(paths[0])
        by_room: dict[str, list[str]] = {}
        for name, _, inner in (path.partition("/") for path in paths):
            if inner:
                by_room.setdefault(name, []).append(inner)
        deletion = []
        for name, files in by_room.items():
            with self._at(name) as (room, _):
                deletion += room.files.delete_many(files)
        return deletion

    def restore(self, what: str | Deletion, since: datetime | None = None) -> int:
        """Undoes an `rm`, or brings back the deleted files at or below a path. Returns the number of files."""
        if not isinstance(what, str):
            with _as_os_errors(None):
                return self._client.trash.restore(what)
        files = TrashFilter(kind="file", since=since) if since else TrashFilter(kind="file")
        with self._at(what) as (room, inner):
            if inner:
                # A path can have been both a file and a folder. The later deletion counts.
                paths = (entry.path for entry in room.trash.list(**files | {"path_prefix": inner}))
                is_file = next((path for path in paths if f"{path}/".startswith(f"{inner}/")), None) == inner
                files |= {"path": inner} if is_file else {"path_prefix": f"{inner}/"}
            return room.trash.restore(**files)

    def created(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path).get("created", 0), UTC)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path).get("mtime", 0), UTC)

    def sign(self, path: str, expiration: float = 100, **_: Any) -> str:
        with self._at(path) as (room, inner):
            return room.files.url(inner, ttl=expiration)

    def _open(self, path: str, mode: str = "rb", **options: Any) -> ConclaveFile:
        if mode == "xb" and self.exists(path):
            raise FileExistsError(errno.EEXIST, "the file exists", path)
        file = ConclaveFile(self, path, mode, **options)
        if mode == "rb" and file.details["type"] != "file":
            raise IsADirectoryError(errno.EISDIR, "cannot read a folder", path)
        return file

    def _expand(self, path: Any, recursive: bool, maxdepth: int | None) -> dict[str, dict[str, Any]]:
        """Returns the paths of `expand_path`, each with its details if a listing has shown them."""
        if maxdepth is not None and maxdepth < 1:
            raise ValueError("maxdepth must be at least 1")
        found: dict[str, dict[str, Any]] = {}
        for one in map(self._strip_protocol, _as_list(path)):
            folders, depth = [one], maxdepth
            if self._is_pattern(one):
                matches = self.glob(one, maxdepth=maxdepth, detail=True)
                found.update(matches)
                folders = [name for name, details in matches.items() if details["type"] != "file"]
                depth = maxdepth and maxdepth - 1
            elif not recursive:
                found.setdefault(one, {})
            for folder in folders if recursive and depth != 0 else ():
                found.update(self.find(folder, depth, withdirs=True, detail=True))
        if not found:
            raise FileNotFoundError(path)
        return found

    def _is_pattern(self, path: str) -> bool:
        room = self._strip_protocol(path).lstrip("/").partition("/")[0]
        return has_magic(room) or (has_magic(path) and not self.exists(path))

    def _only_looks_like_pattern(self, path: object) -> bool:
        return isinstance(path, str) and has_magic(path) and not self._is_pattern(path)

    def _pairs(
        self, source: Any, target: Any, recursive: bool, maxdepth: int | None, is_folder: Callable[[str], bool]
    ) -> list[tuple[str, str]]:
        """Returns each path that `source` stands for with its new path, by fsspec's rules for copies."""
        if isinstance(source, list) and isinstance(target, list):
            parts = (self._pairs(*pair, recursive, maxdepth, is_folder) for pair in zip(source, target, strict=True))
            return [pair for part in parts for pair in part]
        paths = self.expand_path(source, recursive, maxdepth)
        is_one = isinstance(source, str | os.PathLike)
        if is_one and (not recursive or maxdepth is not None):
            paths = [path for path in paths if not self.isdir(path)]
        if not paths:
            return []
        target = target if isinstance(target, list) else os.fspath(target)
        keeps_name = False
        if is_one and self._is_pattern(os.fspath(source)):
            keeps_name = len(paths) == 1
        elif is_one and isinstance(target, str):
            keeps_name = (target.endswith("/") or is_folder(target)) and not os.fspath(source).endswith("/")
        targets = other_paths(paths, target, exists=keeps_name, flatten=not is_one)
        return list(zip(paths, map(self._strip_protocol, targets), strict=True))

    def _file(self, path: str) -> dict[str, Any] | None:
        if "/" in self._strip_protocol(path):
            with suppress(OSError), self._at(path) as (room, inner):
                if file := room.files.stat(inner):
                    return _details(room, file)
        return None

    def _tree(self, path: str) -> list[tuple[str, dict[str, Any]]]:
        """Returns a folder and all that is below it from one listing, where `walk` would list each subfolder."""
        found = {}
        with suppress(FileNotFoundError), self._at(path) as (room, inner):
            if not inner:
                found[""] = _details(room, "")
            for file in room.files.list(inner and f"{inner}/"):
                found[file.path] = _details(room, file)
                folder = file.path
                while folder != inner and (folder := folder.rpartition("/")[0]) not in found:
                    found[folder] = _details(room, folder)
        return [(details["name"], details) for details in found.values()]

    @contextmanager
    def _at(self, path: str) -> Generator[tuple[blocking.Room, str]]:
        """Splits a path into its room and the rest, and turns the block's errors into `OSError`."""
        name, _, inner = self._strip_protocol(path).lstrip("/").partition("/")
        with _as_os_errors(path):
            yield self._room(name), inner


class ConclaveFile(AbstractBufferedFile):  # type: ignore[misc]
    """Reads the version that was current when it was opened. Written content appears when it is closed."""

    def commit(self) -> None:
        with self._aborting():
            self._upload.finish()

    def discard(self) -> None:
        self.closed = True
        if hasattr(self, "_upload"):
            self._upload.abort()

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind and self.mode != "rb":
            self.discard()
        self.close()

    def _fetch_range(self, start: int, end: int) -> bytes:
        with self.fs._at(self.path) as (room, inner):
            return bytes(room.files.read(inner, start, end, etag=self.details["etag"]))

    def _initiate_upload(self) -> None:
        with self._aborting() as (room, inner):
            earlier = room.files.stat(inner) if self.mode == "ab" else None
            if earlier:
                options = _write_options(_details(room, earlier) | self.kwargs, earlier.revision)
            else:
                options = _write_options(self.kwargs, None if self.mode == "wb" else 0)
            self._upload = room.files.upload(inner, **options)
            for chunk in room.files.stream(inner, etag=earlier.etag) if earlier else ():
                self._upload.write(chunk)

    def _upload_chunk(self, final: bool = False) -> None:
        with self._aborting():
            self._upload.write(self.buffer.getvalue())
        if final and self.autocommit:
            self.commit()

    @contextmanager
    def _aborting(self) -> Generator[tuple[blocking.Room, str]]:
        try:
            with self.fs._at(self.path) as place:
                yield place
        except BaseException:
            self.discard()
            raise


@contextmanager
def _as_os_errors(path: str | None) -> Generator[None]:
    try:
        yield
    except errors.ConclaveError as error:
        if error.reason not in _ERROR_NUMBERS:
            # fsspec's `walk` skips a folder after any OSError, so an outage must not be one.
            raise
        raise OSError(_ERROR_NUMBERS[error.reason], str(error), path) from error


def _as_list(paths: Any) -> list[Any]:
    return [paths] if isinstance(paths, str | os.PathLike) else list(paths)


def _check_overlap(pairs: list[tuple[str, str]]) -> None:
    holders = {old: old for old, _ in pairs}
    for old, new in pairs:
        if holders.setdefault(new, old) != old:
            raise FileExistsError(errno.EEXIST, f"{old} would replace {holders[new]}: choose another target", new)


def _write_options(given: dict[str, Any], revision: int | None) -> WriteOptions:
    options = WriteOptions(content_type=given.get("content_type", ""), metadata=given.get("metadata", {}))
    if revision is not None:
        options["if_revision"] = revision
    return options


def _folder(name: str) -> dict[str, Any]:
    return {"name": name, "type": "directory", "size": 0}


def _details(room: blocking.Room, file: v1.File | str) -> dict[str, Any]:
    if isinstance(file, str):
        return _folder(f"{room.id}/{file}".rstrip("/"))
    return {
        "name": f"{room.id}/{file.path}",
        "type": "file",
        "size": file.size_bytes,
        "etag": file.etag,
        "content_type": file.content_type,
        "metadata": dict(file.metadata),
        "created": file.create_time.ToMilliseconds() / 1000,
        "mtime": file.update_time.ToMilliseconds() / 1000,
    }
