"""Connects to a cluster."""

import os
from collections.abc import AsyncGenerator, Generator, Mapping
from contextlib import suppress
from typing import Any, Self, Unpack

from conclave import errors, v1
from conclave._connection import Connection
from conclave._credential import Token
from conclave._generated.raw import Raw
from conclave._listings import ListingOptions, list_rooms, watch_rooms
from conclave._names import ID_ANNOTATION, name_prefix
from conclave._transport.base import Options
from conclave._values import T
from conclave.pool import Pool
from conclave.projects import Projects
from conclave.room import Room
from conclave.trash import Deletion, Trash

DEFAULT_ADDRESS = "http://127.0.0.1:7080"


def connect(address: str | None = None, token: Token | None = None, **options: Unpack[Options]) -> Client:
    """Returns a client, to be used with `async with` or `await`. Both check the address and the token.

    The defaults are CONCLAVE_ADDRESS and CONCLAVE_TOKEN. If `token` is a function, the client calls it again before
    the token expires.
    """
    if unknown := options.keys() - Options.__optional_keys__:
        raise TypeError(f"connect() has no argument {min(unknown)!r}")
    address = os.environ.get("CONCLAVE_ADDRESS", DEFAULT_ADDRESS) if address is None else address
    return Client(Connection(address, os.environ.get("CONCLAVE_TOKEN", "") if token is None else token, options))


class Client:
    """A connection for any number of rooms and tasks. It connects in each event loop and process that uses it."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        #: Every method of the API, with the messages of `conclave.v1`.
        self.raw = Raw(connection)
        #: The trash of all rooms.
        self.trash = Trash(self.raw)
        self.projects = Projects(self.raw)

    async def room(self, name: str, *, create: bool = False, annotations: Mapping[str, str] | None = None) -> Room:
        """Returns a room by its name or any id. Raises `RoomNotFound` if it is missing, unless `create` is set.

        A room that this call creates gets `annotations`.
        """
        room = Room(self._connection, name)
        try:
            await room.uid()
        except errors.RoomNotFound:
            if not create:
                raise
            if room.id != room.name:
                annotations = {**(annotations or {}), ID_ANNOTATION: room.id}
            with suppress(errors.RoomExists):
                await self.raw.create_room(v1.CreateRoomRequest(name=room.path, annotations=annotations))
        return room

    def rooms(self, prefix: str = "", **options: Unpack[ListingOptions]) -> AsyncGenerator[v1.Room]:
        """Lists the token's rooms whose names start with `prefix`, or those of a group such as `Org:42/`."""
        return list_rooms(self.raw, prefix, options)

    def watch_rooms(
        self, prefix: str = "", *, limit: int = 100, **options: Unpack[ListingOptions]
    ) -> AsyncGenerator[list[v1.Room]]:
        """Yields the first `limit` rooms of a list, at once and after changes, at most twice a second."""
        return watch_rooms(self.raw, prefix, limit, options)

    async def delete_room(self, name: str, *, purge: bool = False) -> Deletion:
        """Moves a room to the trash without opening it, or with `purge` erases it."""
        return await Room(self._connection, name).delete(purge=purge)

    async def delete_rooms(self, prefix: str) -> v1.DeleteRoomsResponse:
        """Moves the rooms of a group such as `Org:42/`, or with a start of names, to the trash. Locked rooms stay."""
        return await self.raw.delete_rooms(v1.DeleteRoomsRequest(name_prefix=name_prefix(prefix.removesuffix("*"))))

    def queue(self, name: str, type: type[T] | None = None, *, rooms: str = "") -> Pool[T]:
        """Returns the queues of this name in `rooms`, such as `chat-*`. Default: all rooms of the token."""
        return Pool(self._connection, name, type, rooms)

    async def pools(self) -> list[v1.PoolSettings]:
        """Returns the settings of all pools that have any."""
        return [*(await self.raw.list_pool_settings(v1.ListPoolSettingsRequest())).settings]

    async def close(self) -> None:
        """Saves the open documents, leaves all rooms, and ends running calls with `Closed`."""
        await self._connection.close()

    async def __aenter__(self) -> Self:
        try:
            await self.raw.get_limits(v1.GetLimitsRequest())
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()
