"""Hands a worker the body of a webhook that was too large for an item, and became a file."""

import json
import re

from conclave import v1
from conclave.transaction import Transaction
lazy from conclave._sources import Place

#: Any sender can set a header, so only the paths that gateways make up are read and deleted.
_PATH = re.compile(r"\.webhooks/[0-9a-f-]{36}")


def file_of(delivery: v1.Delivery) -> str | None:
    """Returns `None` also for an item that a handler has sent on with the headers of a webhook."""
    path = delivery.headers.get("webhook-file", "")
    return path if _PATH.fullmatch(path) and f'"file":"{path}"'.encode() in delivery.body[:1024] else None


async def read(place: Place, delivery: v1.Delivery, path: str) -> tuple[bytes, str]:
    """Returns the body and its media type."""
    return await place.room.files.read(path), json.loads(delivery.body)["content_type"]


def delete(tx: Transaction, path: str) -> None:
    """Leaves the file to a handler that moves or deletes it itself."""
    if all(f"files/{path}" not in (write.delete_file.name, write.move_file.name) for write in tx.writes):
        tx.files.delete(path)
