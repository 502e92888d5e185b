"""A model provider on loopback. The name of the requested model chooses how it behaves."""

import asyncio
import json

from aiohttp import web

PORT = 8099
KEY = "key-of-the-operator"
USAGE = {"input_tokens": 3, "output_tokens": 2}
CREATED = {"type": "response.created", "response": {"usage": None}}
COMPLETED = {"type": "response.completed", "response": {"usage": USAGE}}


def events_for(path, body):
    if path == "/v1/messages":
        return [
            {"type": "message_start", "message": {"usage": {"input_tokens": 3}}},
            {"type": "message_delta", "usage": {"output_tokens": 2}},
            {"type": "message_stop"},
        ]
    if path == "/v1/chat/completions":
        usage = [{"choices": [], "usage": {"prompt_tokens": 3, "completion_tokens": 2}}]
        return [{"choices": [{}]}, *(usage if body.get("stream_options", {}).get("include_usage") else []), "[DONE]"]
    return [CREATED, COMPLETED]


class Provider:
    def __init__(self):
        self.headers = []
        self.has_websockets = True
        # A stream waits for this after its first event.
        self.proceed = asyncio.Event()

    async def post(self, request):
        self.headers.append(request.headers)
        body = await request.json()
        if body["model"].isdigit():
            headers = {"Retry-After": "7", "OpenAI-Organization": "operator"}
            return web.json_response({"error": f"refused {KEY}"}, status=int(body["model"]), headers=headers)
        if body.get("stream"):
            events = events_for(request.path, body)
            parts = [f"data: {event if event == '[DONE]' else json.dumps(event)}\n\n" for event in events]
        else:
            parts = ['{"usage": ', json.dumps(USAGE) + "}"]
        media_type = "text/event-stream" if body.get("stream") else "application/json"
        response = web.StreamResponse(headers={"Content-Type": "audio/mpeg" if "audio" in request.path else media_type})
        await response.prepare(request)
        await response.write(parts[0].encode())
        if body.get("stream"):
            await self.proceed.wait()
        rest = "".join(parts[1:])
        await response.write((rest[:9] if body["model"] in ("cut", "short") else rest).encode())
        if body["model"] == "cut":
            request.transport.close()
        return response

    async def socket(self, request):
        if not self.has_websockets:
            raise web.HTTPNotFound()
        self.headers.append(request.headers)
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        async for message in socket:
            await socket.send_json(CREATED)
            if message.json().get("model") == "cut":
                request.transport.close()
                break
            await socket.send_json(COMPLETED)
        return socket

    async def __aenter__(self):
        app = web.Application()
        app.router.add_get("/v1/{path:.*}", self.socket)
        app.router.add_post("/v1/{path:.*}", self.post)
        self.runner = web.AppRunner(app, shutdown_timeout=0.1)
        await self.runner.setup()
        await web.TCPSite(self.runner, "127.0.0.1", PORT).start()
        return self

    async def __aexit__(self, *_):
        await self.runner.cleanup()
