"""A room, the entrance to all its data."""

import asyncio
from collections.abc import AsyncGenerator, Mapping
from contextlib import asynccontextmanager, suppress
from weakref import WeakValueDictionary

from google.protobuf.field_mask_pb2 import FieldMask

from conclave import _loops, _tasks, errors, v1
from conclave._batches import Batches
from conclave._connection import Connection
from conclave._generated.raw import Raw
from conclave._names import room_name
from conclave._pages import pages
from conclave._session import Session
from conclave._values import T
from conclave._writes import TEXT
from conclave.database import Database
from conclave.documents import Documents
from conclave.files import Files
from conclave.handles import JobHandle, JobStep, job_step
from conclave.lock import DEFAULT_TTL_SECONDS, Lock
from conclave.memory import Memory
from conclave.messages import Messages
from conclave.presence import Presence
from conclave.queues import Queue
from conclave.state import State
from conclave.streams import Stream
from conclave.tables import Tables
from conclave.tools import Tools
from conclave.transaction import Transaction
from conclave.trash import Deletion, Trash, deletion_of
lazy from conclave.document import Document


class Room:
    """A handle from `Client.room`. It keeps a stream open only for presence, tools and ephemeral messages."""

    def __init__(self, connection: Connection, name: str) -> None:
        self.name = room_name(name)
        #: The application's id, from which `name` derives.
        self.id = self.name if name == f"rooms/{self.name}" else name
        #: `rooms/NAME`, for requests of `raw`.
        self.path = f"rooms/{self.name}"
        self.raw = Raw(connection)
        self.state = State(self)
        self.messages = Messages(self)
        self.presence = Presence(self)
        self.documents = Documents(self)
        self.files = Files(self)
        self.tables = Tables(self)
        self.tools = Tools(self)
        self.trash = Trash(self.raw, self.path)
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self._open_session: Session | None = None
        self._sends: WeakValueDictionary[object, Batches[v1.NewItem, int | None]] = WeakValueDictionary()

    def queue(self, name: str, type: type[T] | None = None) -> Queue[T]:
        """Returns a queue, which is created on first use. Workers check its items against `type`."""
        return Queue(self, name, type)

    async def queues(self) -> AsyncGenerator[v1.Queue]:
        """Lists the queues with their sizes."""
        async for page in pages(self.raw.list_queues, v1.ListQueuesRequest(parent=self.path)):
            for queue in page.queues:
                yield queue

    def job(self, id: str) -> JobHandle:
        """Returns the handle of a job from `Queue.submit`."""
        return JobHandle(self, id)

    async def waits(self) -> AsyncGenerator[JobStep]:
        """Lists the open waits of the room's jobs, such as the approvals that are due."""
        async for page in pages(self.raw.list_job_waits, v1.ListJobWaitsRequest(parent=self.path)):
            for wait in page.waits:
                yield job_step(wait, wait.job)

    def stream(self, path: str, content_type: str = TEXT) -> Stream:
        """Returns a stream. Writers append any values to one of `application/json`, and else text or bytes."""
        return Stream(self, path, content_type)

    async def streams(self, prefix: str = "") -> AsyncGenerator[v1.Stream]:
        """Lists the streams with their states and offsets."""
        async for page in pages(self.raw.list_streams, v1.ListStreamsRequest(parent=self.path, prefix=prefix)):
            for stream in page.streams:
                yield stream

    def lock(self, name: str, *, ttl: float = DEFAULT_TTL_SECONDS, wait: float | None = None) -> Lock:
        """Returns a lock for `async with`, which raises `TimeoutError` if the lock is not free in `wait` seconds."""
        return Lock(self, name, ttl, wait)

    @asynccontextmanager
    async def transaction(self) -> AsyncGenerator[Transaction]:
        """Collects writes, and commits them when the block ends without an exception."""
        tx = Transaction()
        yield tx
        await self.commit(tx)

    async def commit(self, tx: Transaction) -> v1.CommitResponse:
        """Applies all writes or none. A transaction without writes does nothing."""
        if not tx.writes:
            return v1.CommitResponse()
        try:
            return await self.raw.commit(v1.CommitRequest(parent=self.path, conditions=tx.conditions, writes=tx.writes))
        except errors.ConditionFailed as error:
            if lock := tx._fences.get(error.metadata.get("field", "").partition(".")[0]):
                raise errors.LockLost(f"the lock {lock!r} was lost, so nothing was written") from error
            raise

    async def document(self, path: str, *, create: bool = True) -> Document:
        """Opens a live copy of a Yjs document. Needs the extra `documents`."""
        return await Document.open(self, path, create=create)

    async def database(self, name: str, *, create: bool = False) -> Database:
        """Opens an SQLite database. Without `create`, a missing one raises `RecordNotFound`."""
        database = Database(self, name)
        await database._open(create=create)
        return database

    async def databases(self, prefix: str = "") -> AsyncGenerator[v1.Database]:
        """Lists the databases with their sizes."""
        async for page in pages(self.raw.list_databases, v1.ListDatabasesRequest(parent=self.path, prefix=prefix)):
            for database in page.databases:
                yield database

    async def memory(self, name: str, *, create: bool = False) -> Memory:
        """Opens a memory. Without `create`, a missing one raises `RecordNotFound`."""
        memory = Memory(self, name)
        await memory._open(create=create)
        return memory

    async def memories(self, prefix: str = "") -> AsyncGenerator[v1.Memory]:
        """Lists the memories with their sizes."""
        async for page in pages(self.raw.list_memories, v1.ListMemoriesRequest(parent=self.path, prefix=prefix)):
            for memory in page.memories:
                yield memory

    async def describe(self) -> v1.Room:
        """Returns the room's metadata and settings."""
        return (await self.raw.get_room(v1.GetRoomRequest(name=self.path))).room

    async def uid(self) -> str:
        """Returns the id that tells this room from earlier rooms of its name. Needs no scope."""
        try:
            return (await self.describe()).uid
        except errors.ScopeMissing:
            session = Session(self._connection, self.path)
        try:
            return await session.room_uid()
        finally:
            await session.close()

    async def annotate(self, changes: Mapping[str, str | None]) -> None:
        """Sets these annotations, removes those with `None`, and keeps all others."""
        while True:
            old = await self.describe()
            kept = {key: value for key, value in {**old.annotations, **changes}.items() if value is not None}
            mask = FieldMask(paths=["annotations"])
            request = v1.UpdateRoomRequest(name=self.path, annotations=kept, update_mask=mask, etag=old.etag)
            with suppress(errors.EtagMismatch):
                await self.raw.update_room(request)
                return

    async def lock_deletion(self) -> None:
        """Makes the room's deletion raise `DeletionLocked`. Its content can still be deleted."""
        await self.raw.lock_room(v1.LockRoomRequest(name=self.path))

    async def unlock_deletion(self) -> None:
        """Needs the scope `purge`."""
        await self.raw.lock_room(v1.LockRoomRequest(name=self.path, unlock=True))

    async def delete(self, *, purge: bool = False) -> Deletion:
        """Moves the room to the trash with all its data, or with `purge` erases it."""
        await self.close()
        response = await self.raw.delete_room(v1.DeleteRoomRequest(name=self.path, purge=purge))
        return deletion_of(self.name, "room", [response])

    async def close(self) -> None:
        """Ends this handle's presence, tools and listeners."""
        if self._open_session and self._open_session.loop is asyncio.get_running_loop():
            await asyncio.shield(_tasks.clean_up(self._open_session.close()))

    def _session(self) -> Session:
        session = self._open_session
        if session and not session.error:
            if session.loop is asyncio.get_running_loop():
                return session
            if _loops.is_alive(session.loop):
                raise RuntimeError("another event loop has this handle's presence and tools; call client.room() again")
        self._open_session = Session(self._connection, self.path)
        return self._open_session
