"""Creates, reads, lists and deletes each kind of thing that the trash takes."""

from abc import ABC, abstractmethod

import conclave

PREFIX = "old"


class Deletable(ABC):
    """The things of one kind. Each holds one value, and has a name that starts with `PREFIX`."""

    def __init__(self, client: conclave.Client, room: conclave.Room) -> None:
        self.client = client
        self.room = room

    @abstractmethod
    async def create(self, name: str, value: str) -> None: ...

    @abstractmethod
    async def read(self, name: str) -> list[str]: ...

    @abstractmethod
    async def names(self) -> list[str]: ...

    @abstractmethod
    async def delete(self, name: str, *, purge: bool) -> None: ...


class Files(Deletable):
    async def create(self, name: str, value: str) -> None:
        await self.room.files.write(name, value)

    async def read(self, name: str) -> list[str]:
        return [(await self.room.files.read(name)).decode()]

    async def names(self) -> list[str]:
        return [file.path async for file in self.room.files.list()]

    async def delete(self, name: str, *, purge: bool) -> None:
        await self.room.files.delete(name, purge=purge)


class Documents(Deletable):
    async def create(self, name: str, value: str) -> None:
        await self.room.documents.insert(name, value)

    async def read(self, name: str) -> list[str]:
        return [(await self.room.documents.read(name))["text"]]

    async def names(self) -> list[str]:
        return [document.name.rpartition("/")[2] async for document in self.room.documents.list()]

    async def delete(self, name: str, *, purge: bool) -> None:
        await self.room.documents.delete(name, purge=purge)


class Databases(Deletable):
    async def create(self, name: str, value: str) -> None:
        database = await self.room.database(name, create=True)
        await database.execute("CREATE TABLE note (body)")
        await database.execute("INSERT INTO note VALUES (?)", [value])

    async def read(self, name: str) -> list[str]:
        return [row["body"] async for row in (await self.room.database(name)).query("SELECT body FROM note")]

    async def names(self) -> list[str]:
        return [database.name.rpartition("/")[2] async for database in self.room.databases()]

    async def delete(self, name: str, *, purge: bool) -> None:
        await (await self.room.database(name)).delete(purge=purge)


class Tables(Deletable):
    async def create(self, name: str, value: str) -> None:
        await self.room.tables.insert(name, [{"body": value}])

    async def read(self, name: str) -> list[str]:
        return [row["body"] async for row in self.room.tables.query(f"SELECT body FROM {name}")]

    async def names(self) -> list[str]:
        return [table.name.rpartition("/")[2] async for table in self.room.tables.list()]

    async def delete(self, name: str, *, purge: bool) -> None:
        await self.room.tables.drop(name, purge=purge)


class Memories(Deletable):
    async def create(self, name: str, value: str) -> None:
        await (await self.room.memory(name, create=True)).ingest(value)

    async def read(self, name: str) -> list[str]:
        return [record["context"] async for record in (await self.room.memory(name)).records()]

    async def names(self) -> list[str]:
        return [memory.name.rpartition("/")[2] async for memory in self.room.memories()]

    async def delete(self, name: str, *, purge: bool) -> None:
        await (await self.room.memory(name)).delete(purge=purge)


class Rooms(Deletable):
    async def create(self, name: str, value: str) -> None:
        await (await self.client.room(name, create=True)).state.put("value", value)

    async def read(self, name: str) -> list[str]:
        return [entry.value async for entry in (await self.client.room(name)).state.list("", str)]

    async def names(self) -> list[str]:
        return [room.name.rpartition("/")[2] async for room in self.client.rooms(PREFIX)]

    async def delete(self, name: str, *, purge: bool) -> None:
        await (await self.client.room(name)).delete(purge=purge)


KINDS: list[type[Deletable]] = [Files, Documents, Databases, Tables, Memories, Rooms]
