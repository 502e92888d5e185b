"""The blocking client and room."""

from collections.abc import Generator, Mapping
from contextlib import contextmanager
from typing import Self, Unpack

import conclave
from conclave._credential import Token
from conclave._generated.blocking_raw import Raw
from conclave._transport.base import Options
from conclave._values import T
from conclave._writes import TEXT
from conclave.blocking import parts
from conclave.blocking._loop import Blocking, iterating, listing, on_loop, run, waiting
from conclave.blocking.jobs import JobHandle, Stream
from conclave.blocking.queues import Pool, Queue
from conclave.blocking.sql import Database, Memory, Tables
from conclave.lock import DEFAULT_TTL_SECONDS


def connect(address: str | None = None, token: Token | None = None, **options: Unpack[Options]) -> Client:
    """Connects like `conclave.connect`, and checks the address and the token."""

    async def open_client() -> conclave.Client:
        return await conclave.connect(address, token, **options)

    return Client(run(open_client()))


class Client(Blocking[conclave.Client]):
    """See `conclave.Client`."""

    rooms = listing(conclave.Client.rooms)
    watch_rooms = iterating(conclave.Client.watch_rooms)
    delete_room = waiting(conclave.Client.delete_room)
    delete_rooms = waiting(conclave.Client.delete_rooms)
    pools = waiting(conclave.Client.pools)
    close = waiting(conclave.Client.close)

    @property
    def raw(self) -> Raw:
        return Raw(self._inner.raw)

    @property
    def trash(self) -> parts.Trash:
        return parts.Trash(self._inner.trash)

    @property
    def projects(self) -> parts.Projects:
        return parts.Projects(self._inner.projects)

    def room(self, name: str, *, create: bool = False, annotations: Mapping[str, str] | None = None) -> Room:
        return Room(run(self._inner.room(name, create=create, annotations=annotations)))

    def queue(self, name: str, type: type[T] | None = None, *, rooms: str = "") -> Pool[T]:
        return Pool(self._inner.queue(name, type, rooms=rooms))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Room(Blocking[conclave.Room]):
    """See `conclave.Room`."""

    queues = listing(conclave.Room.queues)
    waits = listing(conclave.Room.waits)
    streams = listing(conclave.Room.streams)
    databases = listing(conclave.Room.databases)
    memories = listing(conclave.Room.memories)
    commit = waiting(conclave.Room.commit)
    describe = waiting(conclave.Room.describe)
    uid = waiting(conclave.Room.uid)
    annotate = waiting(conclave.Room.annotate)
    lock_deletion = waiting(conclave.Room.lock_deletion)
    unlock_deletion = waiting(conclave.Room.unlock_deletion)
    delete = waiting(conclave.Room.delete)
    close = waiting(conclave.Room.close)

    def __init__(self, inner: conclave.Room) -> None:
        super().__init__(inner)
        self.id = inner.id
        self.name = inner.name
        self.path = inner.path
        self.raw = Raw(inner.raw)
        self.state = parts.State(inner.state)
        self.messages = parts.Messages(inner.messages)
        self.presence = parts.Presence(inner.presence)
        self.documents = parts.Documents(inner.documents)
        self.files = parts.Files(inner.files)
        self.tables = Tables(inner.tables)
        self.tools = parts.Tools(inner.tools)
        self.trash = parts.Trash(inner.trash)

    def queue(self, name: str, type: type[T] | None = None) -> Queue[T]:
        return Queue(on_loop(lambda: self._inner.queue(name, type)))

    def job(self, id: str) -> JobHandle:
        return JobHandle(self._inner.job(id))

    def stream(self, path: str, content_type: str = TEXT) -> Stream:
        return Stream(self._inner.stream(path, content_type))

    def lock(self, name: str, *, ttl: float = DEFAULT_TTL_SECONDS, wait: float | None = None) -> parts.Lock:
        return parts.Lock(self._inner.lock(name, ttl=ttl, wait=wait))

    @contextmanager
    def transaction(self) -> Generator[conclave.Transaction]:
        tx = conclave.Transaction()
        yield tx
        self.commit(tx)

    def document(self, path: str, *, create: bool = True) -> parts.Document:
        return parts.Document(run(self._inner.document(path, create=create)))

    def database(self, name: str, *, create: bool = False) -> Database:
        return Database(run(self._inner.database(name, create=create)))

    def memory(self, name: str, *, create: bool = False) -> Memory:
        return Memory(run(self._inner.memory(name, create=create)))
