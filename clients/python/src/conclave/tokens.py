"""Signs participant tokens with an API key, without a call."""

import base64
import hmac
import json
import math
import os
import re
import time
from collections.abc import Sequence

from conclave._names import is_alias, name_prefix, room_name
from conclave.errors import FieldInvalid


def sign_token(
    name: str | int,
    scopes: Sequence[str],
    *,
    room: str | None = None,
    rooms: str | None = None,
    ttl: float = 3600,
    role: str = "user",
    project: str = "default",
    api_key: str | None = None,
) -> str:
    """Returns a token with scopes such as `queues.submit=prompts`. The key defaults to CONCLAVE_API_KEY.

    Pass either the id of one `room`, or a pattern of `rooms`: `chat-*`, `Org:42/*` or `*`.
    """
    key = re.fullmatch(r"ck_([^_]+)_(\S+)", (os.getenv("CONCLAVE_API_KEY", "") if api_key is None else api_key).strip())
    if not key:
        raise _invalid("api_key", "or CONCLAVE_API_KEY must be a key `ck_…` from `conclave keys create`")
    if name in (None, ""):
        raise _invalid("name", "must be the participant's name or id")
    if isinstance(scopes, str):
        raise _invalid("scopes", "must be a list")
    if not 0 < ttl < math.inf:
        raise _invalid("ttl", "must be a positive number of seconds")
    grants = {**_room_grants(room, rooms), "role": role, "scopes": list(scopes)}
    now = time.time()
    claims = {
        "sub": project,
        "name": str(name),
        "iat": now,
        "exp": math.ceil(now + ttl),
        "grants": [{"name": grant, "scope": scope} for grant, scope in grants.items()],
    }
    header = {"alg": "HS256", "typ": "JWT", "kid": key[1]}
    signed = ".".join(_base64(json.dumps(part, separators=(",", ":")).encode()) for part in (header, claims))
    return f"{signed}.{_base64(hmac.digest(key[2].encode(), signed.encode(), 'sha256'))}"


def _room_grants(room: str | None, rooms: str | None) -> dict[str, str]:
    if room is not None and rooms is None:
        name = room_name(room)
        if is_alias(room):
            raise _invalid("room", "must be the room's id, and not its path or derived name")
        return {"room": name}
    if room is not None or rooms is None or not rooms.endswith("*"):
        raise _invalid("room", "must be an id, or else `rooms` a pattern that ends in *")
    return {} if rooms == "*" else {"room_prefix": name_prefix(rooms[:-1])}


def _invalid(field: str, rule: str) -> FieldInvalid:
    return FieldInvalid(f"`{field}` {rule}", field=field, rule=rule)


def _base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
