"""Runs commands in the Kubernetes cluster, and finds the processes of its pods."""

import asyncio
import json
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
HOSTS = [f"conclave-host-{number}" for number in range(3)]
PATIENCE_SECONDS = 180
BEGAN = time.monotonic()

#: An object of Kubernetes or Prometheus, as JSON.
type Object = dict[str, Any]


class Failure(Exception):
    """A command has failed, or a claim does not hold."""


def require(claim: object, otherwise: str) -> None:
    if not claim:
        raise Failure(otherwise)


def say(text: str) -> None:
    print(f"{time.monotonic() - BEGAN:4.0f} s  {text}")


async def run(*command: str | Path, stdin: str = "") -> str:
    """Returns the output of a command that succeeds."""
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=pipe, cwd=ROOT)
    try:
        output, errors = await process.communicate(stdin.encode())
    finally:
        if process.returncode is None:
            process.kill()
    require(process.returncode == 0, f"{' '.join(map(str, command[:9]))}: {output.decode()}{errors.decode()}")
    return output.decode().strip()


async def kubectl(*arguments: str, namespace: str = "rooms", stdin: str = "") -> str:
    return await run("kubectl", "--namespace", namespace, *arguments, stdin=stdin)


async def get(*arguments: str, namespace: str = "rooms") -> Object:
    found: Object = json.loads(await kubectl("get", *arguments, "--output=json", namespace=namespace))
    return found


async def apply(manifests: str | Object) -> None:
    text = manifests if isinstance(manifests, str) else json.dumps(manifests)
    await run("kubectl", "apply", "--filename=-", stdin=text)


def manifest(kind: str, name: str, namespace: str = "rooms", **fields: object) -> Object:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


async def pods(component: str) -> list[Object]:
    """Returns the pods of a role that are not being deleted."""
    found = await get("pods", f"--selector=app.kubernetes.io/component={component}")
    return [pod for pod in found["items"] if "deletionTimestamp" not in pod["metadata"]]


async def wait_until_ready(*names: str, namespace: str = "rooms") -> None:
    command = ["wait", "--for=condition=Ready", "--timeout=20s", *(f"pod/{name}" for name in names)]
    await eventually(lambda: kubectl(*command, namespace=namespace))


async def operate(*arguments: str) -> str:
    """Runs `conclave` with an operator's settings."""
    return await kubectl("exec", "deployment/conclave-gateway", "--", "conclave", *arguments)


async def process_of(pod: str) -> int:
    """Returns this machine's id of the first process in a pod's container. The nodes must run on this machine."""
    status = (await get("pod", pod))["status"].get("containerStatuses", [{}])[0]
    require("running" in status.get("state", {}), f"{pod} does not run")
    group = f"k8s.io/{status['containerID'].removeprefix('containerd://')}/cgroup.procs"
    for members in (Path("/sys/fs/cgroup", version, group) for version in ("pids", "")):
        for pid in members.read_text().split() if members.exists() else []:
            if re.search(r"^NSpid:.*\t1$", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE):
                return int(pid)
    raise Failure(f"{pod} has no process on this machine")


async def eventually[T](attempt: Callable[[], Awaitable[T]]) -> T:
    """Repeats `attempt` until it raises no `Failure`."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return await attempt()
        except Failure:
            if time.monotonic() > deadline:
                raise
        await asyncio.sleep(1)


@asynccontextmanager
async def repeating(*actions: Callable[[], Awaitable[object]], pause: float = 1) -> AsyncIterator[None]:
    """Repeats each action during the block."""

    async def repeat(action: Callable[[], Awaitable[object]]) -> None:
        while True:
            await action()
            await asyncio.sleep(pause)

    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(repeat(action)) for action in actions]
        yield
        for task in running:
            task.cancel()
