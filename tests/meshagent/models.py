"""Scenarios for the model proxy and LiveKit. `--url` names a gateway that has both; the variables name one without."""

import asyncio
import json
import os

import aiohttp
import jwt
from meshagent.api import ApiScope, ParticipantToken
from model_provider import COMPLETED, CREATED, KEY, Provider

import kit
from kit import Failed, check, equal, scenario

PLAIN_GATEWAY = os.environ["MESHAGENT_API_URL"]
LIVEKIT_SECRET = "secret-of-the-livekit-server-0123456789"


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


class Proxy:
    """A participant's view of the proxy, with a provider behind it."""

    @classmethod
    async def start(cls, stage, who="alice"):
        self = cls()
        self.stage, self.token = stage, stage.token(who)
        self.origin = stage.options.http.removesuffix("/meshagent")
        self.base = f"{stage.options.http}/rooms/{stage.options.room}"
        self.provider = await stage.exits.enter_async_context(Provider())
        self.http = await stage.exits.enter_async_context(aiohttp.ClientSession())
        return self

    def post(self, path="openai/v1/responses", *, token=None, base=None, **body):
        return self.http.post(f"{base or self.base}/{path}", json=body, headers=bearer(token or self.token))

    async def answers(self, status, words, **request):
        async with self.post(**request) as reply:
            text = await reply.text()
            check(reply.status == status and words in text and KEY not in text, f"{request}: {reply.status} {text}")
            return reply.headers

    async def stream(self, path, model):
        """Returns the data of all events. The provider sends the second only after the first has arrived here."""
        self.provider.proceed.clear()
        async with self.post(path, model=model, stream=True) as reply:
            first = await reply.content.readline()
            self.provider.proceed.set()
            lines = (first + await reply.content.read()).decode().splitlines()
        return [line.removeprefix("data: ") for line in lines if line.startswith("data: ")]

    def connect(self, path="responses", token=None):
        self.provider.proceed.set()
        return self.http.ws_connect(f"{self.base}/openai/v1/{path}", headers=bearer(token or self.token))

    async def counted(self, model, *wanted):
        """Waits until the owner reads these requests, incomplete requests, input and output tokens."""
        fields = ("requestCount", "incompleteCount", "inputTokens", "outputTokens")
        url = f"{self.origin}/v1/projects/default/modelUsage"
        while True:
            async with self.http.get(url, headers=bearer(self.stage.options.api_key), raise_for_status=True) as reply:
                days = [day for day in (await reply.json()).get("usages", []) if day["model"] == model]
            found = tuple(sum(int(day.get(field, 0)) for day in days) for field in fields)
            if found == wanted:
                return
            self.stage.waiting = f"{model} has {wanted}, not {found}"
            await asyncio.sleep(0.05)


async def ends_with(socket, words, code):
    event = await socket.receive_json()
    check(event["type"] == "error" and words in event["message"], f"the last event: {event}")
    equal((await socket.receive()).data, code, "the close code")


@scenario("models", "answers pass unbuffered, keys stay on their side, and tokens are counted")
async def _(stage):
    proxy = await Proxy.start(stage)
    for base in (proxy.base, stage.options.http, f"{proxy.origin}/models"):
        await proxy.answers(200, "output_tokens", base=base, model="plain")
    equal(await proxy.stream("v1/responses", "plain"), [json.dumps(CREATED), json.dumps(COMPLETED)], "the events")
    equal(await proxy.stream("openai/v1/chat/completions", "plain"), ['{"choices": [{}]}', "[DONE]"], "the chunks")
    equal(len(await proxy.stream("anthropic/v1/messages", "plain")), 3, "the number of events")
    for has_websockets, path in ((True, "responses"), (True, "realtime?model=plain"), (False, "responses")):
        proxy.provider.has_websockets = has_websockets
        async with proxy.connect(path) as socket:
            for _turn in range(2):
                await socket.send_json({"type": "response.create", "model": "plain"})
                equal([await socket.receive_json(), await socket.receive_json()], [CREATED, COMPLETED], path)
    check(all(KEY in str(seen) and proxy.token not in str(seen) for seen in proxy.provider.headers), "the credentials")
    await proxy.counted("openai/plain", 11, 0, 33, 22)
    await proxy.counted("anthropic/plain", 1, 0, 3, 2)


@scenario("models", "a provider that refuses, breaks off or is gone never looks like an answer")
async def _(stage):
    proxy = await Proxy.start(stage)
    await proxy.answers(502, "gateway.openai_key", model="401")
    headers = await proxy.answers(429, "refused", model="429")
    equal((headers["Retry-After"], headers.get("OpenAI-Organization")), ("7", None), "the headers")
    await proxy.answers(502, "broke off", model="cut")
    for model in ("cut", "short"):
        events = await proxy.stream("anthropic/v1/messages", model)
        equal([json.loads(event)["type"] for event in events], ["message_start", "error"], model)
    try:
        await proxy.stream("openai/v1/audio/speech", "cut")
        raise Failed("half of the audio looked complete")
    except aiohttp.ClientPayloadError:
        pass
    for has_websockets in (True, False):
        proxy.provider.has_websockets = has_websockets
        async with proxy.connect() as socket:
            await socket.send_json({"type": "response.create", "model": "cut"})
            equal(await socket.receive_json(), CREATED, "the first event")
            await ends_with(socket, "broke off", 1011)
    for site in proxy.provider.runner.sites:
        await site.stop()
    await proxy.answers(502, "gateway.openai_url", model="cut")
    await proxy.counted("openai/cut", 4, 4, 14, 0)
    await proxy.counted("anthropic/cut", 1, 1, 3, 0)


@scenario("models", "a token reaches only its models, and only until it is revoked")
async def _(stage):
    proxy = await Proxy.start(stage, "leaver")
    limited = stage.token("bob", scope=ApiScope(llm={"models": ["openai/small*"]}))
    await proxy.answers(401, "", token="wrong", model="small")
    await proxy.answers(403, "room grant", token=stage.token("bob", room="other"), model="small")
    await proxy.answers(403, "llm", token=stage.token("bob", scope=ApiScope(queues={})), model="small")
    await proxy.answers(403, "models=openai/large", token=limited, model="large")
    await proxy.answers(403, "models=openai/*", token=limited)
    await proxy.answers(400, "background", model="small", background=True)
    await proxy.answers(400, "256", model="x" * 257)
    await proxy.answers(404, "does not serve", path="openai/v1/files")
    headers = await proxy.answers(404, "is off", base=PLAIN_GATEWAY, model="small")
    check("gateway.openai_key" in headers["X-Meshagent-Error-Message"], "agents show the remedy")
    equal(proxy.provider.headers, [], "the requests that reached the provider")

    old = ParticipantToken(name="bob", version="0.31.4")
    old.add_room_grant(stage.options.room)
    old.add_api_grant(ApiScope(queues={}))
    for token in (limited, old.to_jwt(api_key=stage.options.api_key)):
        await proxy.answers(200, "usage", token=token, model="small")
    async with proxy.connect(token=limited) as socket:
        await socket.send_json({"type": "response.create", "model": "large"})
        await ends_with(socket, "models=openai/large", 1008)
    async with proxy.connect() as socket:
        url, owner = f"{proxy.origin}/v1/projects/default/participants:revoke", bearer(stage.options.api_key)
        await proxy.http.post(url, json={"participant": "leaver"}, headers=owner, raise_for_status=True)
        await ends_with(socket, "revoked", 1008)


@scenario("livekit", "participants meet in one LiveKit room for each breakout room that they may enter")
async def _(stage):
    async def meeting(room, name):
        info = await room.livekit.get_connection_info(breakout_room=name)
        claims = jwt.decode(info.token, LIVEKIT_SECRET, ["HS256"], issuer="conclave", options={"require": ["exp"]})
        equal((info.url, claims["sub"]), ("ws://127.0.0.1:8099", room.local_participant.id), "server and identity")
        return claims["video"]["room"]

    alice = await stage.join()
    bob = await stage.join("bob", scope=ApiScope(livekit={"breakout_rooms": ["tea"]}))
    carol = await stage.join("carol", room="other", url=f"{stage.options.ws}/rooms/other")
    tea = await meeting(alice, "tea")
    equal(await meeting(bob, "tea"), tea, "the shared meeting")
    check(tea not in (await meeting(alice, None), await meeting(carol, "tea")), "other meetings are apart")
    await stage.refused(meeting(bob, "coffee"), "another breakout room", 1001)
    await stage.refused(meeting(alice, "x" * 97), "a long name", 1002)
    plain = await stage.join(url=f"{PLAIN_GATEWAY.replace('http', 'ws', 1)}/rooms/{stage.options.room}")
    await stage.refused(meeting(plain, None), "a gateway without LiveKit", 1007)


kit.main()
