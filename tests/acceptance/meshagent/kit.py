"""What the scenarios stand on: options, participants, waiting, and the run itself."""

import argparse
import asyncio
import contextlib
import logging
import os
import sys
import time
import urllib.parse
import uuid

SCENARIOS = []


class Failed(Exception):
    """A scenario's expectation did not hold."""


class Skipped(Exception):
    """The scenario needs an option that was not given."""


def scenario(group, title):
    """Registers an async function of one Stage as a scenario."""

    def register(run):
        SCENARIOS.append((group, title, run))
        return run

    return register


def check(truth, what):
    if not truth:
        raise Failed(what)


def equal(got, wanted, what):
    if got != wanted:
        raise Failed(f"{what}: got {got!r:.300}, wanted {wanted!r:.300}")


def options():
    """Reads the command line and the variables that a user of the SDK sets."""
    env = os.environ.get
    p = argparse.ArgumentParser(description="Drives the stock MeshAgent SDK against a server.")
    p.add_argument(
        "--url", default=env("MESHAGENT_ROOM_URL") or env("MESHAGENT_API_URL"), help="ws:// or http:// address of the server"
    )
    p.add_argument("--room", default=env("MESHAGENT_ROOM", "acceptance"))
    p.add_argument("--token", default=env("MESHAGENT_TOKEN"), help="participant token, shared by all participants")
    p.add_argument(
        "--api-key",
        default=env("MESHAGENT_API_KEY"),
        help="ma-… key: signs a token for each participant, opens the REST scenarios",
    )
    p.add_argument("--only", default="", help="comma list of groups, or words of a title")
    p.add_argument("--timeout", type=float, default=20, help="seconds for one scenario")
    p.add_argument("--list", action="store_true", help="print the scenarios and stop")
    p.add_argument("--verbose", action="store_true", help="show the SDK's own log")
    o = p.parse_args()
    if o.list:
        return o
    if not o.url or not (o.token or o.api_key):
        p.error("--url and --token (or --api-key) are needed")
    url = urllib.parse.urlsplit(o.url.rstrip("/"))
    if url.scheme not in ("ws", "wss", "http", "https"):
        p.error("--url must start with ws://, wss://, http:// or https://")
    tls = "s" if url.scheme in ("wss", "https") else ""
    o.http = url._replace(scheme="http" + tls).geturl()
    o.ws = url._replace(scheme="ws" + tls).geturl()
    # Set before the SDK is imported: some of its defaults are read at import.
    os.environ.update(MESHAGENT_API_URL=o.http, MESHAGENT_ROOM_URL=o.ws, MESHAGENT_ROOM=o.room)
    os.environ.pop("MESHAGENT_PROFILE_API_URL", None)
    if o.token:
        os.environ["MESHAGENT_TOKEN"] = o.token
    return o


class Relay:
    """A TCP relay in front of the server whose connections can be cut without a goodbye."""

    def __init__(self, host, port):
        self.target, self.pairs, self.refuse = (host, port), set(), False

    async def start(self):
        self.server = await asyncio.start_server(self.accept, "127.0.0.1", 0)
        return self.server.sockets[0].getsockname()[1]

    async def accept(self, reader, writer):
        if self.refuse:
            writer.transport.abort()
            return
        far_reader, far_writer = await asyncio.open_connection(*self.target)
        pair = (writer, far_writer)
        self.pairs.add(pair)

        async def copy(source, sink):
            with contextlib.suppress(OSError):
                while data := await source.read(65536):
                    sink.write(data)
                    await sink.drain()
            sink.close()

        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
        self.pairs.discard(pair)

    def cut(self):
        for pair in self.pairs:
            for writer in pair:
                writer.transport.abort()

    def stop(self):
        self.server.close()
        self.cut()


class Stage:
    """One scenario's participants and names; all are gone when it ends."""

    def __init__(self, options, exits):
        self.options, self.exits = options, exits
        self.tag = uuid.uuid4().hex[:8]
        self.waiting = "the first reply"

    def name(self, base):
        """A name no other run has used."""
        return f"{base}-{self.tag}"

    def token(self, who, role=None, scope=None, room=None):
        """The shared token, or one signed for `who` where an API key allows it."""
        from meshagent.api import ApiScope, ParticipantToken

        if not self.options.api_key:
            if scope is not None or room is not None:
                raise Skipped("needs --api-key")
            return self.options.token
        token = ParticipantToken(name=who)
        token.add_room_grant(room or self.options.room)
        if role:
            token.add_role_grant(role)
        token.add_api_grant(ApiScope.full() if scope is None else scope)
        return token.to_jwt(api_key=self.options.api_key)

    async def join(self, who="alice", *, messaging=False, url=None, **token):
        """Connects a participant; it leaves when the scenario ends."""
        from meshagent.api import RoomClient, WebSocketClientProtocol
        from meshagent.api.helpers import websocket_room_url

        self.waiting = f"{who} connects"
        protocol = WebSocketClientProtocol(
            url=url or websocket_room_url(room_name=self.options.room),
            token=self.token(who, **token),
        )
        room = await self.exits.enter_async_context(RoomClient(protocol_factory=protocol.create_factory()))
        if messaging:
            await room.messaging.enable()
            await self.until(lambda: room.messaging.online, f"{who}'s messaging comes online")
        return room

    async def pair(self):
        """Two participants that see each other."""
        alice = await self.join("alice", messaging=True)
        bob = await self.join("bob", messaging=True)
        await self.sees(alice, bob)
        await self.sees(bob, alice)
        return alice, bob

    async def sees(self, one, other):
        """`other` as `one` sees it."""
        find = lambda: one.messaging.get_participant(other.local_participant.id)
        await self.until(find, "a participant becomes visible to another")
        return find()

    async def until(self, truth, what):
        """Waits for a condition; its name is the failure's text if it never holds."""
        self.waiting = what
        while not (result := truth()):
            await asyncio.sleep(0.01)
        return result

    async def refused(self, awaitable, what, *codes):
        """Expects the SDK's own exception, with one of these codes if any are given."""
        from meshagent.api import RoomException

        self.waiting = f"an error for {what}"
        try:
            await awaitable
        except RoomException as e:
            check(not codes or e.code in codes, f"{what}: code {e.code}, wanted one of {codes} ({e})")
            return e
        raise Failed(f"{what} was accepted")

    async def relay(self):
        """A relay to the server and the room's address through it."""
        url = urllib.parse.urlsplit(self.options.ws)
        if url.scheme != "ws":
            raise Skipped("needs a plain ws:// address")
        relay = Relay(url.hostname, url.port or 80)
        port = await relay.start()
        self.exits.callback(relay.stop)
        return relay, f"ws://127.0.0.1:{port}{url.path}/rooms/{self.options.room}"


def wanted(group, title, only):
    return not only or any(w == group or w in title for w in only)


async def answers(address):
    """Whether anything listens there: the SDK itself would try for ever."""
    url = urllib.parse.urlsplit(address)
    port = url.port or (443 if url.scheme == "https" else 80)
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(url.hostname, port), 5)
        writer.close()
        return True
    except (OSError, TimeoutError):
        return False


async def run_one(options, run):
    """Runs a scenario; returns the text of its failure, or None."""
    stage = None
    try:
        async with asyncio.timeout(options.timeout):
            async with contextlib.AsyncExitStack() as exits:
                stage = Stage(options, exits)
                await run(stage)
    except Skipped:
        raise
    except TimeoutError:
        return f"timed out waiting until: {stage.waiting}"
    except Exception as e:  # noqa: BLE001 (any error fails only its scenario)
        return f"{type(e).__name__}: {e}".replace("\n", " ")[:500]


async def run_all(options):
    only = [w.strip() for w in options.only.split(",") if w.strip()]
    chosen = [s for s in SCENARIOS if wanted(s[0], s[1], only)]
    if not await answers(options.http):
        print(f"FAIL nothing listens at {options.http}\n0 passed, {len(chosen)} failed")
        return 1
    passed = failed = 0
    for group, title, run in chosen:
        start = time.monotonic()
        try:
            problem = await run_one(options, run)
        except Skipped as e:
            print(f"skip {group}: {title} ({e})", flush=True)
            continue
        if problem is None:
            passed += 1
            print(f"ok   {group}: {title} ({(time.monotonic() - start) * 1000:.0f} ms)", flush=True)
        else:
            failed += 1
            print(f"FAIL {group}: {title}: {problem}", flush=True)
    print(f"{passed} passed, {failed} failed", flush=True)
    return 1 if failed or not passed else 0


def main():
    o = options()
    if o.list:
        for group, title, _ in SCENARIOS:
            print(f"{group}: {title}")
        return
    logging.basicConfig(level=logging.INFO if o.verbose else logging.CRITICAL)
    if not o.verbose:
        logging.disable(logging.CRITICAL)
    sys.exit(asyncio.run(run_all(o)))
