"""Frees the spools in which large results of SQL wait."""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from conclave import errors, v1

if TYPE_CHECKING:
    from conclave.room import Room

#: A spool also expires, so an outage need not hold up its reader.
DISCARD_SECONDS = 2.0


async def discard(room: "Room", spool: str) -> None:
    if spool:
        with suppress(errors.ConclaveError, TimeoutError):
            async with asyncio.timeout(DISCARD_SECONDS):
                await room.raw.delete_spool(v1.DeleteSpoolRequest(parent=room.path, spool=spool))
