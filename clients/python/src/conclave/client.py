"""Connects to a cluster."""

import os
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import suppress
from typing import Any, Self, Unpack

from conclave import errors, v1
from conclave._connection import Connection
from conclave._credential import Token
from conclave._generated.raw import Raw
from conclave._names import ID_ANNOTATION, check_start, name_prefix
from conclave._pages import pages
from conclave._transport.base import Options
from conclave._values import T
from conclave.pool import Pool
from conclave.room import Room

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

    async def room(self, name: str, *, create: bool = False) -> Room:
        """Returns a room by its name or any id. Raises `RoomNotFound` if it is missing, unless `create` is set."""
        room = Room(self._connection, name)
        try:
            await room.uid()
        except errors.RoomNotFound:
            if not create:
                raise
            annotations = {ID_ANNOTATION: room.id} if room.id != room.name else {}
            with suppress(errors.RoomExists):
                await self.raw.create_room(v1.CreateRoomRequest(name=room.path, annotations=annotations))
        return room

    async def rooms(
        self, prefix: str = "", *, on_unreachable: Callable[[str], object] | None = None
    ) -> AsyncGenerator[v1.Room]:
        """Lists the rooms whose names start with `prefix`, or those of a group such as `Org:42/`.

        A shard that is down fails the listing. With `on_unreachable`, that function gets its name instead.
        """
        prefix = name_prefix(prefix) if prefix.endswith("/") else prefix
        check_start(prefix)
        request = v1.ListRoomsRequest(name_prefix=prefix, return_partial_success=on_unreachable is not None)
        async for page in pages(self.raw.list_rooms, request):
            if on_unreachable is not None:
                for shard in page.unreachable:
                    on_unreachable(shard)
            for room in page.rooms:
                yield room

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
