"""A TCP relay in front of the gateway, with which a test breaks a client's connection."""

import asyncio
import os
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlsplit

import conclave


class Relay:
    def __init__(self):
        self.drops_replies = False
        self.is_down = False
        self._writers = []

    def cut(self):
        self.drops_replies = False
        while self._writers:
            self._writers.pop().transport.abort()

    async def serve(self, from_client, to_client):
        gateway = urlsplit(os.environ["CONCLAVE_ADDRESS"])
        from_gateway, to_gateway = await asyncio.open_connection(gateway.hostname, gateway.port)
        self._writers += [to_client, to_gateway]
        if self.is_down:
            self.cut()

        async def copy(reader, writer):
            with suppress(OSError):
                while (data := await reader.read(1 << 16)) and not writer.is_closing():
                    if writer is to_gateway or not self.drops_replies:
                        writer.write(data)
            writer.close()

        await asyncio.gather(copy(from_client, to_gateway), copy(from_gateway, to_client))


@asynccontextmanager
async def relayed(room, **options):
    """Yields another client's handle of the room, and the relay through which that client is connected."""
    relay = Relay()
    path = urlsplit(os.environ["CONCLAVE_ADDRESS"]).path
    async with await asyncio.start_server(relay.serve, "127.0.0.1", 0) as server:
        try:
            async with conclave.connect(
                f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}{path}", **options
            ) as client:
                yield await client.room(room.name), relay
        finally:
            relay.cut()


async def first(stream, is_wanted=bool):
    return await anext(element async for element in stream if is_wanted(element))
