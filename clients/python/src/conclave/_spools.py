"""Writes, reads and frees the spools in which large inputs and results wait."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress

from conclave import errors, v1
lazy from conclave.room import Room

#: A spool also expires, so an outage need not hold up its reader.
DISCARD_SECONDS = 2.0
CHUNK_BYTES = 1 << 20


async def upload(room: Room, data: bytes) -> str:
    spool = ""
    for index, start in enumerate(range(0, len(data) or 1, CHUNK_BYTES)):
        chunk = data[start : start + CHUNK_BYTES]
        request = v1.WriteSpoolRequest(parent=room.path, spool=spool, index=index, data=chunk)
        spool = (await room.raw.write_spool(request)).spool
    return spool


async def parts(room: Room, rows: v1.TableData) -> AsyncGenerator[bytes]:
    """Yields the parts of a table's result, and then frees its spool."""
    request = v1.ReadSpoolRequest(parent=room.path, spool=rows.spool)
    unread = bytearray(rows.data)
    try:
        for size in rows.part_sizes:
            # The spool's chunks do not end where the parts do.
            while len(unread) < size:
                chunk = (await room.raw.read_spool(request)).data
                if not chunk:
                    raise errors.Internal("the result is shorter than its parts")
                unread += chunk
                request.index += 1
            yield bytes(unread[:size])
            del unread[:size]
    finally:
        await discard(room, rows.spool)


async def discard(room: Room, spool: str) -> None:
    if spool:
        with suppress(errors.ConclaveError, TimeoutError):
            async with asyncio.timeout(DISCARD_SECONDS):
                await room.raw.delete_spool(v1.DeleteSpoolRequest(parent=room.path, spool=spool))
