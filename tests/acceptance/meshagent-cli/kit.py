"""What the scenarios stand on: options, the environment, a room for each, waiting, and the run itself."""

import argparse
import asyncio
import contextlib
import inspect
import json
import logging
import os
import socket
import sys
import tempfile
import time
import urllib.parse
import uuid
import warnings
from collections import namedtuple
from pathlib import Path

from commands import Command, Launcher
from model import Model

Scenario = namedtuple("Scenario", "group title needs idle run")
SCENARIOS = []


class Failed(Exception):
    """A scenario's expectation did not hold."""


def scenario(group, title, needs=(), idle=0):
    """Registers an async function of one Stage. `needs`: options; `idle`: seconds it may wait for the clock."""

    def register(run):
        SCENARIOS.append(Scenario(group, title, needs, idle, run))
        return run

    return register


def check(truth, what):
    if not truth:
        raise Failed(what)


def equal(got, wanted, what):
    if got != wanted:
        raise Failed(f"{what}: got {got!r:.300}, wanted {wanted!r:.300}")


def within(part, whole, what):
    if part not in whole:
        raise Failed(f"{what}: {part!r:.100} is not in {whole!r:.300}")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


async def listens(port, host="127.0.0.1"):
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(host, port), 5)
    except OSError:
        return False
    writer.close()
    return True


def host_and_port(text):
    host, port = text.rsplit(":", 1)
    return host, int(port)


def options():
    words = lambda text: [w.strip() for w in text.split(",") if w.strip()]
    p = argparse.ArgumentParser(description="Drives the stock MeshAgent command line against a server.")
    p.add_argument("--url", help="ws:// or http:// address of the server")
    p.add_argument("--api-key", default=os.environ.get("MESHAGENT_API_KEY"), help="ma-… key that may do everything")
    p.add_argument("--smtp", type=host_and_port, metavar="HOST:PORT", help="where the server takes mail")
    p.add_argument("--routes", metavar="URL", help="where the server serves routes; default --url without its path")
    p.add_argument("--domain", default="acceptance.test", help="of mailboxes and routes; never looked up")
    p.add_argument("--image", help="a busybox image that the server's engine already has")
    p.add_argument("--model-port", type=int, help="loopback port on which the server expects its model providers")
    p.add_argument("--only", type=words, default=[], help="comma list of groups, or words of a title")
    p.add_argument("--without", type=words, default=[], help="the same, to leave out")
    p.add_argument("--jobs", type=int, default=4, help="scenarios at a time")
    p.add_argument("--timeout", type=float, default=60, help="seconds for one scenario")
    p.add_argument("--no-fork", action="store_true", help="start the installed program anew for each command")
    p.add_argument("--list", action="store_true", help="print the scenarios and stop")
    p.add_argument("--verbose", action="store_true", help="show all that the commands of a failed scenario printed")
    o = p.parse_args()
    if o.list:
        return o
    if not o.url or not (o.api_key or "").startswith("ma-"):
        p.error("--url and --api-key ma-… are needed")
    url = urllib.parse.urlsplit(o.url.rstrip("/"))
    if url.scheme not in ("ws", "wss", "http", "https"):
        p.error("--url must start with ws://, wss://, http:// or https://")
    tls = "s" if url.scheme in ("wss", "https") else ""
    o.http = url._replace(scheme="http" + tls).geturl()
    o.ws = url._replace(scheme="ws" + tls).geturl()
    o.host, o.port = url.hostname, url.port or (443 if tls else 80)
    o.routes = (o.routes or url._replace(scheme="http" + tls, path="").geturl()).rstrip("/")
    return o


def seal(o):
    """Replaces the whole environment. The vendor's defaults are its cloud, and some are read at import."""
    check("meshagent" not in sys.modules, "a scenario must import `meshagent` inside its function")
    smtp_host, smtp_port = o.smtp or (o.host, o.port)
    os.environ.clear()
    os.environ.update(
        PATH=os.defpath,
        # Relative, because it is read at import: so each scenario's empty folder is its home.
        HOME=".",
        LANG="C.UTF-8",
        COLUMNS="2000",
        NO_COLOR="1",
        PYTHONUNBUFFERED="1",
        TYPER_STANDARD_TRACEBACK="1",
        BROWSER="true",
        MESHAGENT_API_KEY=o.api_key,
        MESHAGENT_API_URL=o.http,
        MESHAGENT_ROOM_URL=o.ws,
        MESHAGENT_HOST="127.0.0.1",
        MESHAGENT_MAIL_DOMAIN=smtp_host,
        MESAHGENT_APP_DOMAIN_SUFFIX="." + o.domain,  # The vendor's spelling.
        SMTP_HOSTNAME=smtp_host,
        SMTP_PORT=str(smtp_port),
        OPENAI_BASE_URL=o.http + "/openai/v1",
        ANTHROPIC_BASE_URL=o.http + "/anthropic",
        MESHAGENT_DISABLE_VERSION_CHECK="1",
        FASTMCP_CHECK_FOR_UPDATES="off",
        OTEL_SDK_DISABLED="true",
        DO_NOT_TRACK="1",
    )
    from meshagent.api.keys import parse_api_key

    o.project = os.environ["MESHAGENT_PROJECT_ID"] = parse_api_key(o.api_key).project_id


class Stage:
    """One scenario's room, folder, commands and participants; all are gone when it ends."""

    def __init__(self, options, launcher, web, model):
        self.options, self.launcher, self.web, self.model = options, launcher, web, model
        self.tag = uuid.uuid4().hex[:8]
        self.room = self.name("cli")
        self.folder = Path(self.tag).absolute()
        self.folder.mkdir()
        self.exits = contextlib.AsyncExitStack()
        self.commands, self.staying = [], []
        self.waiting = "the scenario's room is made"

    def name(self, base):
        """A name no other run has used."""
        return f"{base}-{self.tag}"

    def file(self, name, content):
        """Writes a file for commands to read; JSON serves as YAML."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return name

    def launch(self, line, *more, env=None, stdin=""):
        """`line` is split at spaces and `@` in it is `--room <ours>`; `more` are whole words, or JSON."""
        words = [w for word in line.split() for w in (("--room", self.room) if word == "@" else (word,))]
        words += [w if isinstance(w, str) else json.dumps(w) for w in more]
        variables = {k: v for k, v in {**os.environ, **(env or {})}.items() if v is not None}
        command = Command(self.launcher, words, variables, self.folder / f"command-{len(self.commands)}", stdin)
        self.commands.append(command)
        return command

    def start(self, *words, **how):
        """A command that must keep running, such as an agent."""
        self.staying.append(self.launch(*words, **how))
        return self.staying[-1]

    async def attempt(self, *words, **how):
        """Runs a command to its end, whatever its status."""
        command = self.launch(*words, **how)
        before, self.waiting = self.waiting, f"`{command.name}` ends ({self.waiting})"
        await command.wait()
        self.waiting = before
        return command

    async def cli(self, *words, **how):
        """Runs a command that must succeed."""
        command = await self.attempt(*words, **how)
        check(command.status == 0, f"`{command.name}` ended with {command.status}: {command.last_words}")
        return command

    async def refused(self, saying, *words, **how):
        """Runs a command that must fail, with these words."""
        command = await self.attempt(*words, **how)
        check(command.status != 0, f"`{command.name}` was accepted, wanted {saying!r}")
        check(saying in command.out + command.err, f"`{command.name}`: wanted {saying!r}, got {command.last_words}")

    async def until(self, truth, what):
        """Waits for a condition, plain or async; its name is the failure's text if it never holds."""
        self.waiting = what
        while True:
            result = truth()
            if result := (await result if inspect.isawaitable(result) else result):
                self.waiting = f"the step after: {what}"
                return result
            for command in self.staying:
                check(command.status is None, f"`{command.name}` ended early: {command.last_words}")
            await asyncio.sleep(0.1)

    async def rest(self, method, path, body=None):
        """A call below the project, to set a scenario up or to clear it away."""
        url = f"{self.options.http}/accounts/projects/{self.options.project}/{path}"
        async with self.web.request(method, url, json=body, headers=bearer(self.options.api_key)) as reply:
            return reply.status, await reply.text()

    def remove_later(self, path):
        self.exits.push_async_callback(self.rest, "DELETE", path)

    async def make_room(self):
        status, text = await self.rest("POST", "rooms", {"name": self.room, "if_not_exists": False})
        check(status < 300, f"the scenario's room was not made: {status} {text}")
        self.remove_later(f"rooms/{json.loads(text)['id']}")
        self.waiting = "the first steps"

    def token(self, who="alice", room=None, key=None):
        from meshagent.api import ApiScope, ParticipantToken

        token = ParticipantToken(name=who)
        token.add_room_grant(room or self.room)
        token.add_api_grant(ApiScope.full())
        return token.to_jwt(api_key=key or self.options.api_key)

    async def join(self, token=None, url=None, **handlers):
        """A participant by the SDK of the same release, who watches what the commands bring about."""
        from meshagent.api import RoomClient, WebSocketClientProtocol

        protocol = WebSocketClientProtocol(
            url=url or f"{self.options.ws}/rooms/{self.room}", token=token or self.token(), session=self.web
        )
        return await self.exits.enter_async_context(RoomClient(protocol=protocol, **handlers))

    async def taken(self, room, queue):
        """The next message of a queue."""
        return await self.until(lambda: room.queues.receive(name=queue, wait=False), f"a message is in queue {queue}")

    async def close(self):
        for command in self.commands:
            command.end()
        with contextlib.suppress(Exception):
            async with asyncio.timeout(15):
                await self.exits.aclose()


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def chosen(o):
    """A word that is a group's name means that group alone."""
    groups = {s.group for s in SCENARIOS}
    named = lambda s, words: any(w == s.group if w in groups else w in s.title for w in words)
    return [s for s in SCENARIOS if (not o.only or named(s, o.only)) and not named(s, o.without)]


async def run_one(s, stage):
    """Runs a scenario and prints its line; returns whether it passed."""
    start, problem = time.monotonic(), None
    try:
        async with asyncio.timeout(stage.options.timeout + s.idle):
            await stage.make_room()
            await s.run(stage)
    except TimeoutError:
        said = [f"; `{c.name}` said: {c.last_words}" for c in stage.commands if c.status is None and c.err]
        problem = f"timed out waiting until: {stage.waiting}" + "".join(said)
    except Exception as e:  # noqa: BLE001
        problem = f"{type(e).__name__}: {e}".replace("\n", " ")
    finally:
        await stage.close()
    if problem is None:
        print(f"ok   {s.group}: {s.title} ({(time.monotonic() - start) * 1000:.0f} ms)", flush=True)
        return True
    print(f"FAIL {s.group}: {s.title}: {problem[:700]}", flush=True)
    for command in stage.commands if stage.options.verbose else ():
        print(f"--- {command.name}\n{command.out}{command.err}", file=sys.stderr)
    return False


async def run_all(o, launcher):
    import aiohttp

    if not await listens(o.port, o.host):
        print(f"FAIL nothing listens at {o.http}\n0 passed, {len(chosen(o))} failed")
        return 1
    turns = asyncio.Semaphore(o.jobs)

    async def run(s):
        if missing := [n for n in s.needs if not getattr(o, n.replace("-", "_"))]:
            return print(f"skip {s.group}: {s.title} (needs --{missing[0]})", flush=True)
        async with contextlib.nullcontext() if s.idle else turns:
            return await run_one(s, Stage(o, launcher, web, model))

    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as web, Model(o.model_port) as model:
        results = await asyncio.gather(*map(run, chosen(o)))
    print(f"{results.count(True)} passed, {results.count(False)} failed", flush=True)
    return 1 if False in results or True not in results else 0


def main():
    o = options()
    if o.list:
        for s in chosen(o):
            print(f"{s.group}: {s.title}")
        return
    with tempfile.TemporaryDirectory(prefix="meshagent-cli-") as folder, contextlib.chdir(folder):
        warnings.simplefilter("ignore")
        seal(o)
        launcher = Launcher(fork=not o.no_fork)
        logging.disable(logging.CRITICAL)
        sys.exit(asyncio.run(run_all(o, launcher)))
