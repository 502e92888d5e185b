"""Runs one process in the background, and keeps its log."""

import http.client
import json
import random
import shlex
import socket
import subprocess
from contextlib import closing, suppress

from .shell import Shell
from .waiting import LIMIT_SECONDS

# The system gives none of these ports to outgoing connections, so a stopped node keeps its port.
_UNUSED_PORTS = iter(random.sample(range(17_000, 32_000), 15_000))


def free_address() -> str:
    for port in _UNUSED_PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"
    raise RuntimeError("no port is free")


class Node:
    def __init__(self, shell: Shell, name: str, command: str, address: str) -> None:
        self.name = name
        self.command = command
        self.address = address
        self._shell = shell
        self._log = shell.folder / f"{name}.log"
        self.start()

    def start(self, flags: str = "") -> None:
        """Starts the command with further flags. The process ends at the latest with the calling thread."""
        words = ["setpriv", "--pdeathsig", "KILL", *shlex.split(f"{self.command} {flags}")]
        shell = self._shell
        with self._log.open("a") as log:
            self.process = subprocess.Popen(
                words, cwd=shell.folder, env=shell.variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(LIMIT_SECONDS)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def log(self) -> str:
        return self._log.read_text("utf-8", "replace")

    def fetch(
        self, path: str, credential: str = "", method: str = "GET", body: object = None, **headers: str
    ) -> tuple[int, bytes]:
        """Returns the status, which is 0 for a node that is down, and the body. Sends other bodies than bytes as JSON."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if credential:
            headers["Authorization"] = f"Bearer {credential}"
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with closing(http.client.HTTPConnection(self.address, timeout=LIMIT_SECONDS)) as connection:
            try:
                connection.request(method, path, content, headers)
                response = connection.getresponse()
                return response.status, response.read()
            except (ConnectionError, http.client.HTTPException):
                return 0, b""
