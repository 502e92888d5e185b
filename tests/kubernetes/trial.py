"""Connects to the installed release as its users do: through Traefik, with TLS."""

import base64
import ssl
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import aiohttp

import conclave
from install import NAME, traefik_address
from kube import eventually, get, kubectl, operate, run
from monitoring import Prometheus

ADDRESS = f"https://{NAME}"


@dataclass
class Trial:
    kit: Path
    prometheus: Prometheus
    http: aiohttp.ClientSession
    client: conclave.Client
    token: str

    async def command_line(self, *arguments: str) -> str:
        """Runs `conclave` in a pod of another namespace."""
        variables = [f"CONCLAVE_ADDRESS={ADDRESS}", "CONCLAVE_TLS_CA=/tmp/ca.crt", f"CONCLAVE_TOKEN={self.token}"]
        return await kubectl("exec", "client", "--", "env", *variables, "conclave", *arguments, namespace="outside")


@asynccontextmanager
async def connect(kit: Path) -> AsyncIterator[Trial]:
    """Needs a mount namespace of its own, in which it replaces /etc/hosts."""
    ca = base64.b64decode((await get("secret/rooms-tls"))["data"]["ca.crt"]).decode()
    await kubectl("exec", "--stdin", "client", "--", "tee", "/tmp/ca.crt", namespace="outside", stdin=ca)
    token = await eventually(lambda: operate("token", "create", "--name=trial"))
    prometheus = (await get("pod/prometheus", namespace="monitoring"))["status"]["podIP"]
    with tempfile.TemporaryDirectory() as folder:
        hosts, ca_file = Path(folder, "hosts"), Path(folder, "ca.crt")
        hosts.write_text(f"127.0.0.1 localhost\n{await traefik_address()} {NAME}\n")
        await run("mount", "--bind", hosts, "/etc/hosts")
        ca_file.write_text(ca)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(ca_file)
        async with (
            aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=tls)) as http,
            conclave.connect(ADDRESS, token, tls_ca=ca_file) as client,
        ):
            yield Trial(kit, Prometheus(http, prometheus), http, client, token)
