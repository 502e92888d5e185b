"""Opens the gRPC channel to a gateway."""

import os
from pathlib import Path
from typing import TypedDict
from urllib.parse import urlsplit

import grpc

from conclave.errors import FieldInvalid, Unreachable

#: The largest response is a tool's item of 16 MiB.
MAX_RESPONSE_BYTES = 17 << 20
_SETTINGS = [
    ("grpc.max_receive_message_length", MAX_RESPONSE_BYTES),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    # Despite its name, this is the time limit of one attempt to connect.
    ("grpc.min_reconnect_backoff_ms", 5_000),
    # The connections of a failed machine stay open. Only pings detect that.
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
    # A new client must not inherit the backoff of another one.
    ("grpc.use_local_subchannel_pool", 1),
]


class Options(TypedDict, total=False):
    """Further arguments of `connect`."""

    #: Seconds for which a call is retried; default 30.
    retry_for: float
    #: PEM files; default CONCLAVE_TLS_CA, CONCLAVE_TLS_CERT and CONCLAVE_TLS_KEY.
    tls_ca: str | Path
    tls_cert: str | Path
    tls_key: str | Path


def open_channel(address: str, options: Options) -> grpc.aio.Channel:
    try:
        url = urlsplit(address)
        if url.scheme not in ("http", "https") or not url.hostname or url.path.strip("/"):
            raise ValueError("expected http://HOST:PORT or https://HOST:PORT")
        target = url.netloc if url.port is not None else f"{url.netloc}:{80 if url.scheme == 'http' else 443}"
    except ValueError as error:
        raise Unreachable(f"{address!r} is not an address: {error}") from None
    is_remote = url.hostname not in ("localhost", "127.0.0.1", "::1")
    settings = [*_SETTINGS, ("grpc.enable_http_proxy", int(is_remote))]
    if url.scheme == "http":
        return grpc.aio.insecure_channel(target, settings)
    ca, key, cert = (_read_pem(options, name) for name in ["tls_ca", "tls_key", "tls_cert"])
    if (key is None) != (cert is None):
        raise FieldInvalid("tls_cert and tls_key must be set together", field="tls_key", rule="both or neither")
    return grpc.aio.secure_channel(target, grpc.ssl_channel_credentials(ca, key, cert), settings)


def _read_pem(options: Options, name: str) -> bytes | None:
    path = options.get(name) or os.environ.get(f"CONCLAVE_{name.upper()}")
    return Path(str(path)).read_bytes() if path else None
