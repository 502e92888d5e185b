"""The interface between calls and the network. Failures are raised as `ConclaveError`."""

import os
from pathlib import Path
from typing import Protocol, TypedDict
from urllib.parse import urlsplit

from conclave.errors import FieldInvalid, Unreachable

#: The largest response is a tool's item of 16 MiB.
MAX_RESPONSE_BYTES = 17 << 20
CONNECT_SECONDS = 5

Metadata = tuple[tuple[str, str], ...]


class Options(TypedDict, total=False):
    """Further arguments of `connect`."""

    #: Seconds for which a call is retried; default 30.
    retry_for: float
    #: PEM files; default CONCLAVE_TLS_CA, CONCLAVE_TLS_CERT and CONCLAVE_TLS_KEY.
    tls_ca: str | Path
    tls_cert: str | Path
    tls_key: str | Path


class Target:
    """A checked address, with the files for TLS."""

    def __init__(self, address: str, options: Options) -> None:
        try:
            url = urlsplit(address)
            if url.scheme not in ("http", "https") or not url.hostname:
                raise ValueError("expected http://HOST:PORT or https://HOST:PORT, and optionally a proxy's path")
            self.is_secure = url.scheme == "https"
            self.authority = url.netloc if url.port is not None else f"{url.netloc}:{443 if self.is_secure else 80}"
        except ValueError as error:
            raise Unreachable(f"{address!r} is not an address: {error}") from None
        self.prefix = url.path.rstrip("/")
        self.address = f"{url.scheme}://{url.netloc}{self.prefix}"
        self.is_remote = url.hostname not in ("localhost", "127.0.0.1", "::1")
        paths = (
            options.get(name) or os.getenv(f"CONCLAVE_{name.upper()}") for name in ["tls_ca", "tls_key", "tls_cert"]
        )
        self.ca, self.key, self.cert = (
            Path(str(path)).absolute() if path and self.is_secure else None for path in paths
        )
        if (self.key is None) != (self.cert is None):
            raise FieldInvalid("tls_cert and tls_key must be set together", field="tls_key", rule="both or neither")
        self.pems = [path.read_bytes() if path else None for path in (self.ca, self.key, self.cert)]


class Stream(Protocol):
    async def write(self, message: bytes) -> None: ...

    async def done_writing(self) -> None: ...

    async def read(self) -> bytes | None:
        """Returns the next message, or `None` at a successful end."""

    def cancel(self) -> None:
        """Frees the stream. Call it once, also after the end."""


class Transport(Protocol):
    """The connections of one event loop."""

    async def call(self, path: str, request: bytes, metadata: Metadata, timeout: float | None) -> bytes: ...

    async def open(self, path: str, request: bytes | None, metadata: Metadata) -> Stream:
        """Starts a stream, which takes writes if it has no `request`."""

    async def close(self) -> None: ...
