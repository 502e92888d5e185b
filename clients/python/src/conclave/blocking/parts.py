"""The blocking forms of the parts of a room and of a client."""

from collections.abc import AsyncIterable, AsyncIterator, Callable, Generator, Iterable
from typing import Any, Self, Unpack

lazy import pycrdt

from conclave import documents, errors, files, lock, messages, presence, projects, state, tools, trash, upload, v1
from conclave._values import T
from conclave.blocking._loop import (
    Blocking,
    InCaller,
    iterating,
    listing,
    on_loop,
    run,
    run_calling_back,
    step,
    waiting,
)
from conclave.transaction import Fence
lazy from conclave import document


class State(Blocking[state.State]):
    """See `conclave.state.State`."""

    get = waiting(state.State.get)
    entry = waiting(state.State.entry)
    put = waiting(state.State.put)
    add = waiting(state.State.add)
    delete = waiting(state.State.delete)
    delete_prefix = waiting(state.State.delete_prefix)
    list = listing(state.State.list)
    watch = iterating(state.State.watch)

    def update(
        self,
        key: str,
        change: Callable[[T], T],
        type: type[T] | None = None,
        *,
        default: Any = None,
        ttl: float | None = None,
        fence: Fence | None = None,
    ) -> T:
        async def update(in_caller: InCaller) -> T:
            async def change_there(value: T) -> Any:
                return await in_caller(lambda: change(value))

            return await self._inner.update(key, change_there, type, default=default, ttl=ttl, fence=fence)

        return run_calling_back(update)


class Lock(Blocking[lock.Lock]):
    """A thread cannot be cancelled, so a lost lock raises `LockLost` at the next fenced write or at the block's end."""

    def __init__(self, inner: lock.Lock) -> None:
        super().__init__(inner)
        self.name = inner.name
        self.token = 0

    @property
    def is_held(self) -> bool:
        return self._inner.is_held

    def __enter__(self) -> Self:
        run(self._inner._acquire())
        self.token = self._inner.token
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if not run(self._inner._release()) and kind is None:
            raise errors.LockLost(f"the lock {self.name!r} was lost before its block ended")


class Messages(Blocking[messages.Messages]):
    """See `conclave.messages.Messages`."""

    post = waiting(messages.Messages.post)
    last = waiting(messages.Messages.last)
    send = waiting(messages.Messages.send)
    follow = iterating(messages.Messages.follow)
    listen = iterating(messages.Messages.listen)


class Presence(Blocking[presence.Presence]):
    """See `conclave.presence.Presence`."""

    join = waiting(presence.Presence.join)
    leave = waiting(presence.Presence.leave)
    list = waiting(presence.Presence.list)
    watch = iterating(presence.Presence.watch)


class Documents(Blocking[documents.Documents]):
    """See `conclave.documents.Documents`."""

    read = waiting(documents.Documents.read)
    insert = waiting(documents.Documents.insert)
    patch = waiting(documents.Documents.patch)
    blocks = waiting(documents.Documents.blocks)
    markdown = waiting(documents.Documents.markdown)
    edit_blocks = waiting(documents.Documents.edit_blocks)
    rename = waiting(documents.Documents.rename)
    delete = waiting(documents.Documents.delete)
    list = listing(documents.Documents.list)


class Document:
    """See `conclave.document.Document`. The background thread owns the Yjs document, so reach it through `use`."""

    def __init__(self, inner: document.Document) -> None:
        self._inner = inner

    def use(self, function: Callable[[pycrdt.Doc[Any]], T]) -> T:
        """Runs a function that reads or edits the document. It must not block."""
        return on_loop(lambda: function(self._inner.doc))

    def saved(self) -> None:
        run(self._inner.saved())

    def changes(self) -> Generator[None]:
        changes = self._inner.changes()
        while run(step(changes)):
            yield

    def close(self) -> None:
        run(self._inner.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Upload(Blocking[upload.Upload]):
    """See `conclave.upload.Upload`."""

    write = waiting(upload.Upload.write)
    finish = waiting(upload.Upload.finish)
    finish_in = waiting(upload.Upload.finish_in)
    abort = waiting(upload.Upload.abort)


class Files(Blocking[files.Files]):
    """See `conclave.files.Files`."""

    read = waiting(files.Files.read)
    stat = waiting(files.Files.stat)
    move = waiting(files.Files.move)
    delete = waiting(files.Files.delete)
    delete_many = waiting(files.Files.delete_many)
    delete_folder = waiting(files.Files.delete_folder)
    url = waiting(files.Files.url)
    stream = iterating(files.Files.stream)
    list = listing(files.Files.list)
    folder = listing(files.Files.folder)
    watch = iterating(files.Files.watch)

    def write(
        self,
        path: str,
        content: bytes | str | Iterable[bytes] | AsyncIterable[bytes],
        **options: Unpack[files.WriteOptions],
    ) -> v1.File:
        is_whole = isinstance(content, (str, bytes, bytearray, memoryview)) or hasattr(content, "read")
        if is_whole or not isinstance(content, Iterable):
            return run(self._inner.write(path, content, **options))
        boxes: Generator[tuple[Any]] = ((chunk,) for chunk in content)

        async def chunks(in_caller: InCaller) -> AsyncIterator[bytes]:
            while box := await in_caller(lambda: next(boxes, None)):
                yield box[0]

        return run_calling_back(lambda in_caller: self._inner.write(path, chunks(in_caller), **options))

    def upload(self, path: str, **options: Unpack[files.WriteOptions]) -> Upload:
        return Upload(self._inner.upload(path, **options))


class Offer(Blocking[tools.Offer]):
    """See `conclave.tools.Offer`."""

    wait = waiting(tools.Offer.wait)
    withdraw = waiting(tools.Offer.withdraw)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.withdraw()


class Tools(Blocking[tools.Tools]):
    """See `conclave.tools.Tools`."""

    call = waiting(tools.Tools.call)
    stream = iterating(tools.Tools.stream)
    list = listing(tools.Tools.list)

    def offer(self, toolkit: str, functions: tools.Functions, *, description: str = "", private: bool = False) -> Offer:
        return Offer(run(self._inner.offer(toolkit, functions, description=description, private=private)))


class Trash(Blocking[trash.Trash]):
    """See `conclave.trash.Trash`."""

    restore = waiting(trash.Trash.restore)
    purge = waiting(trash.Trash.purge)
    list = listing(trash.Trash.list)


class Projects(Blocking[projects.Projects]):
    """See `conclave.projects.Projects`."""

    delete = waiting(projects.Projects.delete)
    deleted = waiting(projects.Projects.deleted)
    restore = waiting(projects.Projects.restore)
    purge = waiting(projects.Projects.purge)
    lock_deletion = waiting(projects.Projects.lock_deletion)
    unlock_deletion = waiting(projects.Projects.unlock_deletion)
