"""Scenarios for the toolkit `secrets`, for Python SDK 0.31."""

import asyncio
from urllib.parse import quote_plus

from aiohttp import web
from meshagent.api import ApiScope, RoomClient, WebSocketClientProtocol
from meshagent.api.helpers import websocket_room_url
from meshagent.api.oauth import ConnectorRef, OAuthClientConfig
from oauth_provider import REDIRECT, Provider

import kit
from kit import check, equal, scenario


async def join(stage, who, **api):
    """Connects a participant with these grants. Returns its secrets client, with `id` and the queue `asked` added."""
    token = stage.token(stage.name(who), scope=ApiScope.model_validate(api))
    protocol = WebSocketClientProtocol(url=websocket_room_url(room_name=stage.options.room), token=token)
    asked = asyncio.Queue()
    room = await stage.exits.enter_async_context(RoomClient(protocol=protocol, oauth_token_request_handler=asked.put))
    # RoomClient has no argument for this handler.
    room.secrets._secret_request_handler = asked.put
    room.secrets.id, room.secrets.asked = room.local_participant.id, asked
    return room.secrets


class Flow:
    """An agent that asks a user for tokens of a provider."""

    async def start(self, stage):
        self.provider = await Provider().start(stage.exits)
        self.agent, self.user = await join(stage, "agent", secrets={}), await join(stage, "user")
        return self

    def config(self, **changes):
        return OAuthClientConfig(**{"client_id": "app", "client_secret": "hush", **self.provider.endpoints, **changes})

    def request(self, **arguments):
        arguments.setdefault("oauth", self.config())
        return self.agent.request_oauth_token(from_participant_id=self.user.id, redirect_uri=REDIRECT, **arguments)

    async def authorized(self, **arguments):
        async def consent():
            self.shown = await self.user.asked.get()
            code = self.provider.authorize(self.shown.challenge)
            await self.user.provide_oauth_authorization(request_id=self.shown.request_id, code=code)

        return (await asyncio.gather(self.request(**arguments), consent()))[0]


@scenario("secrets", "a secret belongs to one name")
async def _(stage):
    alice, eve = await join(stage, "alice", secrets={}), await join(stage, "eve", secrets={})
    admin = await join(stage, "admin", secrets={}, admin={})
    for_alice = {"secret_id": "a/ü", "name": "door", "type": "text/plain", "for_identity": stage.name("alice")}
    await admin.set_secret(**for_alice, data=b"1\n\xff")
    await stage.refused(eve.set_secret(**for_alice, data=b"2"), "a secret for another name", 1001)
    await stage.refused(eve.get_secret(secret_id="a", delegated_to="../alice"), "a delegate with a slash", 1002)
    await eve.delete_secret(id="a/ü")
    equal((await eve.get_secret(secret_id="a/ü"), await eve.list_secrets()), (None, []), "what eve finds")
    found = await alice.get_secret(name="door", type="text/plain")
    equal((found.name, found.mime_type, found.data), ("door", "text/plain", b"1\n\xff"), "the secret")
    await alice.set_secret(name="door", delegated_to="bob", data=b"")
    equal([(s.name, s.delegated_to) for s in await alice.list_secrets()], [("door", None), ("door", "bob")], "the list")
    await alice.set_secret(secret_id="full", data=bytes(61440))
    for bad in ({"data": bytes(61441)}, {"secret_id": "x" * 241}, {"secret_id": None}, {"name": "x" * 5000}):
        await stage.refused(alice.set_secret(**{"secret_id": "a", "data": b"", **bad}), f"a bad {[*bad]}", 1002)


@scenario("secrets", "only the participant who is asked can answer, and the answer is kept")
async def _(stage):
    agent, bob, eve = await join(stage, "agent", secrets={}), await join(stage, "bob"), await join(stage, "eve")

    def ask(who):
        return asyncio.create_task(agent.request_secret(url="urn:door", type="text/plain", from_participant_id=who.id))

    async def is_asked(who):
        asking = ask(who)
        await who.reject_secret(request_id=(await who.asked.get()).request_id, error="never")
        equal(str(await stage.refused(asking, "a rejected request", 1001)), "never", "the reason")

    asking = ask(bob)
    request_id = (await bob.asked.get()).request_id
    await stage.refused(eve.provide_secret(request_id=request_id, data=b"forged"), "another's answer", 1003)
    await stage.refused(bob.provide_secret(request_id=request_id, data=bytes(70000)), "a large answer", 1002)
    await bob.provide_secret(request_id=request_id, data=b"key")
    equal([await asking, await ask(bob)], [b"key", b"key"], "the secret")
    await is_asked(eve)
    await agent.delete_requested_secret(url="urn:door", type="text/plain")
    await is_asked(bob)


@scenario("secrets", "a request without an answer fails")
async def _(stage):
    agent, bob = await join(stage, "agent", secrets={}), await join(stage, "bob")
    for who, timeout, code in ((bob.id, 1, 1009), (bob.id, -1, 1002), ("gone", 1, 1003), ("", 1, 1003)):
        asking = agent.request_secret(url="u", type="t", from_participant_id=who, timeout=timeout)
        await stage.refused(asking, f"a request to {who!r}", code)


@scenario("oauth", "a token is obtained with PKCE, reused, and given to its delegate alone")
async def _(stage):
    flow = await Flow().start(stage)
    worker, eve = await join(stage, "worker", secrets={}), await join(stage, "eve", secrets={})
    delegate = {"delegate_to": stage.name("worker")}
    equal([await flow.authorized(**delegate), await flow.request(**delegate)], ["access-1"] * 2, "tokens")
    check(flow.shown.challenge, "the user gets a challenge")
    offline = {"oauth": flow.config(), "delegated_by": stage.name("agent"), "delegated_to": stage.name("worker")}
    tokens = [await who.get_offline_oauth_token(**offline) for who in (flow.agent, worker, eve)]
    equal(tokens, ["access-1", "access-1", None], "offline tokens")
    equal(await flow.authorized(oauth=flow.config(scopes=["more"]), **delegate), "access-2", "a token with more scopes")
    flow.user = eve
    equal(await flow.authorized(**delegate), "access-3", "another user's token")


@scenario("oauth", "an expired token is refreshed once, until the provider revokes it")
async def _(stage):
    flow = await Flow().start(stage)
    provider = flow.provider

    def offline():
        return flow.agent.get_offline_oauth_token(oauth=flow.config())

    provider.lifetime = 0
    await flow.authorized()
    provider.refresh_tokens.clear()
    equal(await offline(), None, "a revoked token")
    await flow.authorized()
    provider.fault = lambda: web.Response(status=503)
    await stage.refused(offline(), "a provider that is down", 1008)
    provider.fault, provider.lifetime = None, 3600
    equal(await asyncio.gather(*(offline() for _ in range(5))), ["access-3"] * 5, "refreshed tokens")


@scenario("oauth", "a connector's settings are discovered or read from a secret")
async def _(stage):
    flow = await Flow().start(stage)
    connector = ConnectorRef(server_url=f"{flow.provider.url}/mcp")
    equal(await flow.authorized(oauth=None, connector=connector), "access-1", "the token")
    equal(
        (flow.shown.authorization_endpoint, flow.shown.scopes),
        (f"{flow.provider.url}/authorize?resource={quote_plus(connector.server_url)}", ["tools"]),
        "settings",
    )
    equal(await flow.agent.get_offline_oauth_token(connector=connector), "access-1", "the offline token")
    flow.provider.needs_basic = True
    await flow.agent.set_secret(secret_id="client", data=b"hush")
    oauth = flow.config(client_secret=None, no_pkce=True)
    token = await flow.authorized(oauth=oauth, connector=ConnectorRef(client_secret_id="client"))
    equal((token, flow.shown.challenge), ("access-2", None), "a token without PKCE")


@scenario("oauth", "only the metadata of the named issuer is used, or that of the host of a server that names none")
async def _(stage):
    flow = await Flow().start(stage)
    provider = flow.provider
    named, unnamed = (ConnectorRef(server_url=f"{provider.url}/{path}") for path in ("mcp", "old"))
    provider.issuers = {"/.well-known/oauth-authorization-server": ""}
    await stage.refused(flow.request(oauth=None, connector=named), "the metadata of the host")
    equal(await flow.authorized(oauth=None, connector=unnamed), "access-1", "the token from the host")
    provider.issuers["/.well-known/oauth-authorization-server/tenant"] = "/other"
    error = await stage.refused(flow.request(oauth=None, connector=named), "the metadata of another issuer")
    check("/other" in str(error), f"{error} names the issuer")
    provider.issuers["/.well-known/openid-configuration/tenant"] = "/tenant"
    equal(await flow.authorized(oauth=None, connector=named), "access-2", "the token from the issuer")


@scenario("oauth", "an MCP server's challenge is followed, and its tokens name it as their resource")
async def _(stage):
    flow = await Flow().start(stage)
    flow.provider.lifetime = 0
    connector = ConnectorRef(server_url=f"{flow.provider.url}/guarded")
    await flow.authorized(oauth=None, connector=connector)
    equal(await flow.agent.get_offline_oauth_token(connector=connector), "access-2", "the refreshed token")
    equal((flow.shown.scopes, flow.provider.resources), (["read", "write"], [connector.server_url] * 2), "requests")


@scenario("oauth", "a scope that was not granted and a refusal of any name need a new authorization")
async def _(stage):
    flow = await Flow().start(stage)
    flow.provider.lifetime, flow.provider.granted_scope = 0, "read"

    def offline(*scopes):
        return flow.agent.get_offline_oauth_token(oauth=flow.config(scopes=list(scopes)))

    await flow.authorized(oauth=flow.config(scopes=["read", "write"]))
    equal([await offline("write"), await offline("read")], [None, "access-2"], "tokens by scope")
    equal(await offline("write", "read"), "access-3", "the token of the same request")
    flow.provider.fault = lambda: web.json_response({"ok": False, "error": "ratelimited"})
    await stage.refused(offline(), "a provider that is busy", 1008)
    flow.provider.fault = lambda: web.json_response({"ok": False, "error": "invalid_refresh_token"})
    equal(await offline(), None, "a refused token")


@scenario("oauth", "a failing provider leaves no secret")
async def _(stage):
    flow = await Flow().start(stage)
    for words, fault in {
        "invalid_grant": lambda: web.json_response({"error": "invalid_grant"}, status=400),
        "no usable JSON": lambda: web.Response(text="<html>"),
        "307": lambda: web.Response(status=307, headers={"Location": "/token"}),
        "49152": lambda: web.json_response({"access_token": "x" * 100_000}),
    }.items():
        flow.provider.fault = fault
        error = await stage.refused(flow.authorized(), words)
        check(words in str(error), f"{error} names {words}")
    equal(await flow.agent.list_secrets(), [], "secrets")


@scenario("oauth", "settings that are incomplete or outside the grant are refused")
async def _(stage):
    flow = await Flow().start(stage)
    for oauth in (None, flow.config(token_endpoint=None), flow.config(authorization_endpoint="javascript:alert(1)")):
        await stage.refused(flow.request(oauth=oauth), "bad settings", 1002)
    grant = {"request_oauth_token": [{"endpoint": f"{flow.provider.url}/*", "client_id": "app"}]}
    flow.agent = await join(stage, "narrow", secrets=grant)
    for request in (flow.request, flow.agent.get_offline_oauth_token):
        await stage.refused(request(oauth=flow.config(client_id="other")), "another client", 1001)
    equal(await flow.authorized(), "access-1", "the token")


kit.main()
