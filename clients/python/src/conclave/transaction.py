"""Collects the writes of a commit. Nothing here makes a call, so the blocking API uses the same classes."""

from collections.abc import Callable, Mapping
from typing import Protocol, Unpack

from conclave import _writes, errors, v1
from conclave._values import duration

MAX_COMMIT_WRITES = 128


class Fence(Protocol):
    """A lock of either API."""

    name: str
    token: int


class Transaction:
    """Up to 128 writes in one room, which take effect together or not at all."""

    def __init__(self) -> None:
        self.conditions: list[v1.CommitCondition] = []
        self.writes: list[v1.CommitWrite] = []
        # Names of locks, by the field that an error names for their condition.
        self._fences: dict[str, str] = {}
        self._is_in_step: Callable[[], bool] = bool

    @property
    def state(self) -> StateWrites:
        return StateWrites(self)

    @property
    def messages(self) -> MessageWrites:
        return MessageWrites(self)

    @property
    def files(self) -> FileWrites:
        return FileWrites(self)

    @property
    def documents(self) -> DocumentWrites:
        return DocumentWrites(self)

    def queue(self, name: str) -> QueueWrites:
        return QueueWrites(self, name)

    def stream(self, path: str, content_type: str = _writes.TEXT) -> StreamWrites:
        return StreamWrites(self, path, content_type)

    def fence(self, lock: Fence) -> None:
        """Makes the commit fail with `LockLost` unless this lock of the same room is still held."""
        if not lock.token:
            raise ValueError(f"the lock {lock.name!r} was never acquired; use it in a `with` block")
        self._fences[f"conditions[{len(self.conditions)}]"] = lock.name
        created = v1.EntryRevision(name=f"state/locks/{lock.name}", revision=lock.token)
        self.conditions.append(v1.CommitCondition(created=created))


class _Writes:
    def __init__(self, tx: Transaction) -> None:
        self._tx = tx
        self._require = tx.conditions.append

    def _write(self, write: v1.CommitWrite) -> None:
        if self._tx._is_in_step():
            raise errors.Reject("a retry would skip this write with its step: use `tx` after the step")
        self._tx.writes.append(write)


class StateWrites(_Writes):
    """The writes of `State`, and conditions on entries."""

    def put(self, key: str, value: object, *, ttl: float | None = None, if_revision: int | None = None) -> None:
        self._write(v1.CommitWrite(put_entry=_writes.entry(f"state/{key}", value, ttl, if_revision)))

    def add(self, key: str, delta: int = 1, *, ttl: float | None = None) -> None:
        request = v1.AddToEntryRequest(name=f"state/{key}", delta=delta, ttl=duration(ttl))
        self._write(v1.CommitWrite(add_to_entry=request))

    def delete(self, key: str, *, if_revision: int | None = None) -> None:
        request = v1.DeleteEntryRequest(name=f"state/{key}", condition=_writes.entry_condition(if_revision))
        self._write(v1.CommitWrite(delete_entry=request))

    def require(self, key: str, revision: int) -> None:
        """Requires that the entry has this revision; 0 requires that it is absent."""
        self._require(v1.CommitCondition(entry=v1.EntryRevision(name=f"state/{key}", revision=revision)))

    def require_unchanged(self, prefix: str, since: int) -> None:
        """Requires that no entry under the prefix has changed after a revision."""
        self._require(v1.CommitCondition(unchanged=v1.UnchangedPrefix(prefix=prefix, since_revision=since)))


class QueueWrites(_Writes):
    """The writes of `Queue`."""

    def __init__(self, tx: Transaction, name: str) -> None:
        super().__init__(tx)
        self._path = f"queues/{name}"

    def send(self, value: object, **options: Unpack[_writes.SendOptions]) -> None:
        request = v1.SendItemsRequest(parent=self._path, items=[_writes.item(value, options)])
        self._write(v1.CommitWrite(send_items=request))


class StreamWrites(_Writes):
    """The writes of `Stream`. For a stream that belongs to a job, pass that job."""

    def __init__(self, tx: Transaction, path: str, content_type: str) -> None:
        super().__init__(tx)
        self._name = f"streams/{path}"
        self._type = content_type

    def append(self, value: object, *, job: _writes.Attempt | None = None) -> None:
        data, writer = _writes.stream_data(value, self._type), _writes.fence(job)
        request = v1.AppendToStreamRequest(name=self._name, data=data, content_type=self._type, writer=writer)
        self._write(v1.CommitWrite(append_to_stream=request))

    def close(self, error: str = "", *, job: _writes.Attempt | None = None) -> None:
        request = v1.CloseStreamRequest(name=self._name, error=error, writer=_writes.fence(job))
        self._write(v1.CommitWrite(close_stream=request))


class MessageWrites(_Writes):
    """The writes of `Messages`."""

    def post(self, value: object, *, type: str = "", headers: Mapping[str, str] | None = None) -> None:
        self._write(v1.CommitWrite(post_message=v1.PostMessageRequest(message=_writes.message(value, type, headers))))


class DocumentWrites(_Writes):
    """Changes of documents."""

    def push(self, path: str, update: bytes) -> None:
        """Merges a Yjs update into a document."""
        self._write(v1.CommitWrite(push_update=v1.PushUpdateRequest(name=f"documents/{path}", update=update)))

    def edit_blocks(
        self, path: str, *edits: v1.BlockEdit, root: str = "", schema: Mapping[str, str] | None = None
    ) -> None:
        """Edits rich text by Markdown. Edits of one document with equal options count as one write."""
        request = v1.EditBlocksRequest(name=f"documents/{path}", root=root, schema=schema, edits=edits)
        self._write(v1.CommitWrite(edit_blocks=request))
        # The server takes one such write for each document.
        for earlier in (write.edit_blocks for write in self._tx.writes[:-1]):
            if (earlier.name, earlier.root, earlier.schema) == (request.name, root, request.schema):
                earlier.edits.extend(self._tx.writes.pop().edit_blocks.edits)
                return


class FileWrites(_Writes):
    """The writes of `Files`."""

    def write(self, path: str, data: bytes | str, *, content_type: str = "", if_revision: int | None = None) -> None:
        """Writes up to 256 KiB. For more, use `Upload.finish_in`."""
        data = data.encode() if isinstance(data, str) else data
        condition = _writes.file_condition(if_revision)
        request = v1.PutFileRequest(name=f"files/{path}", data=data, content_type=content_type, condition=condition)
        self._write(v1.CommitWrite(put_file=request))

    def move(self, path: str, new_path: str, *, overwrite: bool = False) -> None:
        request = v1.MoveFileRequest(name=f"files/{path}", new_path=new_path, overwrite=overwrite)
        self._write(v1.CommitWrite(move_file=request))

    def delete(self, path: str, *, if_revision: int | None = None, purge: bool = False) -> None:
        request = v1.DeleteFileRequest(name=f"files/{path}", condition=_writes.file_condition(if_revision), purge=purge)
        self._write(v1.CommitWrite(delete_file=request))
